language: shell
welcome_message: |
  `bramble up` deploys the function, without Docker on this computer.
