# Runs the gate for every pull request and every change to main (docs/internals/testing.md).
name: CI

on:
  pull_request:
  push:
    branches: [main]

permissions: {}

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  gate:
    uses: ./.github/workflows/in-debian.yml
    permissions:
      contents: read
    with:
      command: .ci/run
