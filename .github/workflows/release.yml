# Builds and publishes a release for each version tag (docs/internals/releasing.md).
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions: {}

concurrency: release-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  gate:
    uses: ./.github/workflows/ci.yml
    permissions:
      contents: read

  test:
    strategy:
      matrix:
        command: [scripts/test long, scripts/test-all versions]
    uses: ./.github/workflows/in-debian.yml
    permissions:
      contents: read
    with:
      command: ${{ matrix.command }}

  # This job has the signing key, but cannot write to the repository.
  build:
    needs: [gate, test]
    runs-on: ubuntu-24.04
    # GitHub stops a job after six hours.
    timeout-minutes: 355
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false

      # A runner guarantees only 14 GB.
      - name: Free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup

      # Programs built on Debian 12 also run with its older C library. The container is privileged because building the
      # Debian system mounts file systems and registers an ARM emulator.
      - name: Run make release
        env:
          SIGNING_KEY: ${{ secrets.BRAMBLE_SIGNING_KEY }}
          RELEASE_TAG: ${{ github.ref_name }}
          RELEASE_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
        run: |
          if [ -z "$SIGNING_KEY" ]; then
            echo "::error::The repository secret BRAMBLE_SIGNING_KEY is not set; see docs/internals/releasing.md"
            exit 1
          fi
          # The key stays in memory, outside the workspace and the build's environment.
          key=$(mktemp --tmpdir=/dev/shm)
          trap 'rm -f "$key"' EXIT
          printf '%s\n' "$SIGNING_KEY" >"$key"
          unset SIGNING_KEY

          docker run --rm --privileged --volume "$PWD:/bramble" --workdir /bramble \
            --volume "$key:/run/update-key.pem:ro" --env BRAMBLE_SIGNING_KEY=/run/update-key.pem \
            --env RELEASE_TAG --env RELEASE_URL --env "SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)" \
            --env RELEASE_BOOT_TEST=1 rust:1.95.0-bookworm bash -ec '
              rustup target add aarch64-unknown-linux-gnu armv7-unknown-linux-gnueabihf
              make release'

      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: release
          path: target/releases/*/*
          if-no-files-found: error
          compression-level: 0
          retention-days: 1

  # This job can write to the repository, but has no key and runs none of the repository's code.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: release

      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          TAG: ${{ github.ref_name }}
          SOURCE: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}
        run: |
          cd "${TAG#v}"
          sha256sum --check --strict SHA256SUMS
          gh release create "$TAG" --verify-tag --title "Bramble ${TAG#v}" \
            --notes "See the [installation guide]($SOURCE/docs/getting-started/sd-card.md) and the [changelog]($SOURCE/CHANGELOG.md)." \
            ./*
