language: python3
welcome_message: |
  `bramble up` deploys the function, without Docker on this computer.
  It has Python's standard library. For packages from requirements.txt, use a template from OpenFaaS's store.
