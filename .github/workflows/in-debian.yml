# Runs a command in a fresh checkout on Debian 12. The other workflows call this one.
name: In Debian

on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true
      cache:
        description: The name under which tools and compiled dependencies are kept between runs, if they are
        type: string
        default: ""

permissions: {}

jobs:
  run:
    runs-on: ubuntu-24.04
    # GitHub stops a job after six hours.
    timeout-minutes: 355
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
          # The mixed-version tests build earlier commits.
          fetch-depth: 0

      # A runner guarantees only 14 GB.
      - name: Free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup

      # The container cannot load modules. Network rules need this one, and tests without root need user namespaces.
      - name: Prepare the kernel
        run: |
          sudo modprobe br_netfilter
          sudo sysctl --ignore kernel.apparmor_restrict_unprivileged_userns=0

      - if: inputs.cache
        uses: actions/cache@9255dc7a253b0ccc959486e2bca901246202afeb # v5.0.1
        with:
          path: ${{ runner.temp }}/cache
          key: ${{ inputs.cache }}-${{ hashFiles('Cargo.*', 'scripts/tool', '.config/package-lock.json', '.github/workflows/in-debian.yml') }}
          restore-keys: ${{ inputs.cache }}-

      # The tests start their own Docker Engines, which need privileges, the host's cgroups, and a /tmp that is not an overlay.
      - name: Run ${{ inputs.command }}
        env:
          COMMAND: ${{ inputs.command }}
        run: |
          docker run --rm --init --privileged --cgroupns host --shm-size 2g \
            --volume "$PWD:/bramble" --volume /tmp --workdir /bramble \
            --volume "$RUNNER_TEMP/cache/build:/cache" --env BRAMBLE_BUILD_CACHE=/cache \
            --volume "$RUNNER_TEMP/cache/registry:/usr/local/cargo/registry" \
            --env CI --env COMMAND rust:1.100.1-bookworm bash -ec '
              git config --global --add safe.directory "*"
              rustup component add clippy rustfmt
              # scripts/tool gets its pinned programs through micromamba, and Debian has no Node.js 26.
              curl -fsSL -o /usr/local/bin/micromamba \
                https://github.com/mamba-org/micromamba-releases/releases/download/2.9.0-0/micromamba-linux-64
              chmod +x /usr/local/bin/micromamba
              micromamba create --quiet --yes --prefix /opt/node --override-channels --channel conda-forge nodejs=26
              ln -s /opt/node/bin/{node,npm} /usr/local/bin
              eval "$COMMAND"'

      # The container wrote these files as root.
      - if: always()
        run: sudo chmod -R a+rX "$RUNNER_TEMP/cache" target/test-results || true

      - if: failure()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: results-${{ job.check_run_id }}
          path: target/test-results
          if-no-files-found: ignore
          retention-days: 14
