language: node
welcome_message: |
  Run `bramble up` to deploy the function. You do not need Docker on this computer.
  This template supports JavaScript and `fetch`. For Node.js modules and npm, use node22 from the OpenFaaS store.
