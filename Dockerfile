# The demo in one unprivileged container (docs/getting-started/container.md).
ARG RUST_IMAGE=rust:1.100.1-bookworm
ARG BASE_IMAGE=debian:trixie-slim

FROM $RUST_IMAGE AS build
WORKDIR /source
COPY . .
# scripts/demo-image supplies programs that are already built.
RUN [ -d programs ] || { make build && cd target/debug && install -Ds -t /source/programs bramble functions fwatchdog; }

FROM $BASE_IMAGE
# The processor to emulate when building for another architecture.
ARG QEMU_CPU
COPY image-builder/src/base/kit-packages.txt /tmp/
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive xargs -a /tmp/kit-packages.txt \
        apt-get install -y --no-install-recommends ca-certificates passwd python3 python3-pip tini tzdata \
    && apt-get clean && rm -rf /var/lib/apt/lists/* /tmp/kit-packages.txt \
    && useradd --create-home --uid 1000 bramble && install -d -o bramble -g bramble /data
COPY LICENSE-APACHE LICENSE-MIT /usr/share/doc/bramble/
COPY --from=build /source/programs/ /usr/local/bin/
USER 1000
WORKDIR /home/bramble
# tini reaps the processes that an unplugged Pi leaves behind. The Pis need port 8080 for their functions.
ENTRYPOINT ["tini", "--", "bramble", "demo", "--listen", "0.0.0.0:8000", "--data", "/data"]
