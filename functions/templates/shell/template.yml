language: shell
welcome_message: |
  Run `bramble up` to deploy the function. You do not need Docker on this computer.
