name: Test result or bug
description: Report how Bramble ran on your Pis, whether or not it worked.
body:
  - type: markdown
    attributes:
      value: >-
        Do not attach `bramble.toml`, backups, passwords or pupils' names. Report vulnerabilities privately, as
        `SECURITY.md` describes.
  - type: textarea
    id: result
    attributes:
      label: What happened?
      description: >-
        Say what you did and what you expected. If you followed "First test on real Pis" in the manual, name any step
        that went differently, and give the times of the first start and the race.
    validations:
      required: true
  - type: textarea
    id: self-test
    attributes:
      label: Self-test report
      description: >-
        In the portal, select **Check this Pi** under a Pi's **Details**, or run `bramble doctor --output report.txt`.
        The report names your Pis, but contains no secrets. If the Pi did not start, paste `bramble-report.txt` from its
        card, and describe the lights and the screen. If no Pi is involved, write "none".
      render: text
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Version and installation
      placeholder: 1.2.3, from bramble-arm64.img.xz
    validations:
      required: true
  - type: textarea
    id: hardware
    attributes:
      label: Hardware
      description: List the boards, cards, power supplies and network. For the demo, name your computer's system.
