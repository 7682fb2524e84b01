language: dockerfile
welcome_message: |
  Run `bramble up` to build the image on the bramble and deploy it. You do not need Docker on this computer.
