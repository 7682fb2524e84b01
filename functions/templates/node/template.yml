language: node
welcome_message: |
  `bramble up` deploys the function, without Docker on this computer.
  It has JavaScript and `fetch`, but not the modules of Node.js. For those and for npm, use node22 from OpenFaaS's store.
