language: node
welcome_message: |
  Run `bramble up` to deploy the function. You do not need Docker on this computer.
  This template supports `fetch` and common Node.js modules. For npm packages, use node22 from the OpenFaaS store.
