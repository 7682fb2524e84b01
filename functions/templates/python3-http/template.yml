language: python3-http
welcome_message: |
  `bramble up` deploys the function, without Docker on this computer.
  It has Python's standard library. For packages from requirements.txt, use the template of this name from OpenFaaS's store.
