language: python3-http
welcome_message: |
  Run `bramble up` to deploy the function. You do not need Docker on this computer.
  This template includes Python's standard library. To install packages from requirements.txt, use python3-http from the OpenFaaS store.
