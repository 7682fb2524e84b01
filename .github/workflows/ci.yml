# Runs the gate for every pull request and every change to main (docs/internals/testing.md).
name: CI

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions: {}

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  gate:
    strategy:
      fail-fast: false
      matrix:
        part: [lints, tests 1/3, tests 2/3, tests 3/3]
    uses: ./.github/workflows/in-debian.yml
    permissions:
      contents: read
    with:
      command: .ci/run ${{ matrix.part }}
      # The partitions of the tests compile the same crates.
      cache: ${{ matrix.part == 'lints' && 'lints' || 'tests' }}

  desktop:
    uses: ./.github/workflows/desktop.yml
    permissions:
      contents: read
