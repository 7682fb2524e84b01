# Builds and tries the command on macOS and Windows. A release publishes the archives that this workflow uploads.
name: macOS and Windows

on:
  workflow_call:

permissions: {}

defaults:
  run:
    shell: bash

jobs:
  client:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {system: macos, runner: macos-15, targets: aarch64-apple-darwin x86_64-apple-darwin}
          - {system: windows, runner: windows-2025, targets: x86_64-pc-windows-msvc}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    permissions:
      contents: read
    env:
      RUSTUP_TOOLCHAIN: 1.100.1
      # Without this, the program would need the Visual C++ runtime.
      CARGO_TARGET_X86_64_PC_WINDOWS_MSVC_RUSTFLAGS: -C target-feature=+crt-static
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
          # Cargo cannot fetch from a shallow clone.
          fetch-depth: 0

      - name: Run cargo install
        env:
          TARGETS: ${{ matrix.targets }}
        run: |
          repository=$PWD
          [ "$RUNNER_OS" != Windows ] || repository=/$(cygpath --mixed "$PWD")
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --no-self-update --profile minimal --target "${TARGETS// /,}"
          cd "$RUNNER_TEMP"
          for target in $TARGETS; do
            cargo install --locked --git "file://$repository" --target "$target" --root "$GITHUB_WORKSPACE/target/$target" bramble
          done

      - name: Pack and try the program
        run: |
          version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
          mkdir target/archives
          cd target
          if [ "$RUNNER_OS" = Windows ]; then
            name=bramble-$version-windows-x86_64
            mkdir "$name"
            cp ../LICENSE-* x86_64-pc-windows-msvc/bin/bramble.exe "$name"
            7z a "archives/$name.zip" "$name"
          else
            name=bramble-$version-macos
            mkdir "$name"
            cp ../LICENSE-* "$name"
            lipo -create -output "$name/bramble" ./*-apple-darwin/bin/bramble
            codesign --force --sign - "$name/bramble"
            tar -czf "archives/$name.tar.gz" "$name"
          fi
          ../scripts/try-client "$PWD/$name/bramble"

      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: client-${{ matrix.system }}
          path: target/archives/*
          if-no-files-found: error
          retention-days: 7
