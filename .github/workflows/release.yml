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

env:
  # The Imager manifest and the README's links both follow from this address.
  RELEASE_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}

jobs:
  # Finds the likely mistakes before hours of tests.
  prepare:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false

      - name: Check the key and the tag
        env:
          HAS_KEY: ${{ secrets.BRAMBLE_SIGNING_KEY != '' }}
        run: |
          if [ "$HAS_KEY" != true ]; then
            echo "::error::The repository secret BRAMBLE_SIGNING_KEY is not set; see docs/internals/releasing.md"
            exit 1
          fi
          if ! grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml; then
            echo "::error::The tag $GITHUB_REF_NAME does not match the version in Cargo.toml; change one of them"
            exit 1
          fi

  gate:
    needs: prepare
    uses: ./.github/workflows/ci.yml
    permissions:
      contents: read

  test:
    needs: prepare
    strategy:
      matrix:
        command: [scripts/test long, scripts/test-all versions, scripts/test-all container]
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

      # The gate has built and tried the command on macOS and Windows.
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          pattern: client-*
          merge-multiple: true
          path: target/clients

      # Programs built on Debian 12 also run with its older C library. The container is privileged because building the
      # Debian system mounts file systems and registers an ARM emulator, and the demo's image needs a Docker Engine.
      - name: Run make release
        env:
          SIGNING_KEY: ${{ secrets.BRAMBLE_SIGNING_KEY }}
          RELEASE_TAG: ${{ github.ref_name }}
        run: |
          # The key stays in memory, outside the workspace and the build's environment.
          key=$(mktemp --tmpdir=/dev/shm)
          trap 'rm -f "$key"' EXIT
          printf '%s\n' "$SIGNING_KEY" >"$key"
          unset SIGNING_KEY

          docker run --rm --init --privileged --cgroupns host --volume "$PWD:/bramble" --workdir /bramble \
            --volume "$key:/run/update-key.pem:ro" --env BRAMBLE_SIGNING_KEY=/run/update-key.pem \
            --env RELEASE_TAG --env RELEASE_URL --env "SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)" \
            --env CLIENTS=target/clients --env RELEASE_BOOT_TEST=1 rust:1.100.1-bookworm bash -ec '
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
            --notes "[Install on SD cards]($SOURCE/docs/getting-started/sd-card.md), [try the demo]($SOURCE/docs/getting-started/container.md) or read the [changelog]($SOURCE/CHANGELOG.md)." \
            ./*

  # The README gets its links only once anyone can download the files.
  link:
    needs: publish
    if: ${{ !github.event.repository.private }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          ref: ${{ github.event.repository.default_branch }}

      - name: Link the downloads in the README
        run: |
          scripts/link-downloads
          if git diff --quiet; then exit; fi
          git -c user.name='github-actions[bot]' -c user.email='41898282+github-actions[bot]@users.noreply.github.com' \
            commit README.md -m "docs: link the downloads of $GITHUB_REF_NAME" -m "The release is now published."
          if ! git push; then
            echo "::error::The release is published, but the README is not updated. Run RELEASE_URL=$RELEASE_URL scripts/link-downloads, and commit the result."
            exit 1
          fi
