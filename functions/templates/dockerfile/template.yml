language: dockerfile
welcome_message: |
  `bramble up` builds the image on the bramble and deploys it, without Docker on this computer.
