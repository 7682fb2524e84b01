# Runs the tests that are too slow for the gate, or whose results can change without a commit (docs/internals/testing.md).
name: Scheduled tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions: {}

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        command:
          - scripts/test long
          - scripts/test-all seeds
          - SEEDS=2000 scripts/test-all simulation
          - scripts/test-all versions
          - scripts/test-all desktop
          - scripts/tool cargo-deny --locked check advisories
          - >-
            make image IMAGE=arm64 && scripts/test-needs emulators &&
            scripts/boot-test target/images/bramble-arm64.img boards start journeys buses
    uses: ./.github/workflows/in-debian.yml
    permissions:
      contents: read
    with:
      command: ${{ matrix.command }}

  # A release supplies finished programs, so only this job uses the Dockerfile's compiler and default base images.
  dockerfile:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false

      - run: docker build --tag bramble-demo .
      - run: scripts/demo-image-try bramble-demo
