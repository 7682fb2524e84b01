language: python3
welcome_message: |
  Run `bramble up` to deploy the function. You do not need Docker on this computer.
  This template includes Python's standard library. To install packages from requirements.txt, use a template from the OpenFaaS store.
