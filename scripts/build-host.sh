# shellcheck shell=bash
# Prepares this computer to build card images. Sourced by scripts/image and scripts/release, which set `command` to their make target.

die() {
  echo "make ${command:?}: $*" >&2
  exit 1
}

# programs_for IMAGE: prints the architecture of scripts/dist whose programs go into this image.
programs_for() {
  case $1 in
    arm64) echo arm64 ;;
    armhf) echo armv7 ;;
    *) die "unknown IMAGE=$1; use arm64 or armhf" ;;
  esac
}

require_root() {
  [ "$(id -u)" = 0 ] || die "the files on a card must belong to root; run sudo make $command"
}

# sudo drops the user's rustup from the PATH. It must precede Debian's cargo, which an earlier run may have installed for ARM.
find_rust() {
  local home
  if [ -n "${SUDO_USER-}" ] && home=$(getent passwd "$SUDO_USER" | cut -d : -f 6) && [ -x "$home/.cargo/bin/cargo" ]; then
    export PATH=$home/.cargo/bin:$PATH RUSTUP_HOME=$home/.rustup
  fi
  command -v cargo >/dev/null || die "Rust is not installed; see https://rustup.rs"
}

# install_packages PACKAGE…: installs those that are missing, or lists them if it cannot.
install_packages() {
  local package missing=()
  for package in "$@"; do
    dpkg -s "$package" >/dev/null 2>&1 || missing+=("$package")
  done
  [ ${#missing[@]} -gt 0 ] || return 0
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    die "install these Debian packages or their equivalents: ${missing[*]}"
  fi
  echo "Installing ${missing[*]} …"
  apt-get update -qq || true
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
}

# Checks for, or installs, everything that `build_image` needs.
prepare_for_images() {
  [ -z "${BRAMBLE_IMAGE-}" ] || [ -x "$BRAMBLE_IMAGE" ] || die "BRAMBLE_IMAGE=$BRAMBLE_IMAGE is not a program; set it to the path of bramble-image"
  install_packages gcc libc6-dev mmdebstrap arch-test qemu-user-static e2fsprogs dosfstools mtools device-tree-compiler xz-utils \
    squashfs-tools kmod zstd openssl
}

# build_image IMAGE FOLDER [FLAG…]: builds FOLDER/bramble-IMAGE.img.xz from the programs in DIST.
build_image() {
  local options
  read -r -a options <<<"${OPTIONS-}"
  [ -n "${BRAMBLE_IMAGE-}" ] || cargo build --locked --release -p image-builder
  mkdir -p "$2"
  scripts/dist-emulate "${BRAMBLE_IMAGE:-target/release/bramble-image}" build --arch "$1" --out "$2/bramble-$1.img.xz" \
    ${DIST:+--dist "$DIST"} "${@:3}" "${options[@]}"
}

# Returns target/ to the user behind sudo, who also builds there. The files of the tests' Docker Engine keep their owners.
restore_owner() {
  [ -z "${SUDO_UID-}" ] || find target -path target/test-bench -prune -o -uid 0 -exec chown -h "$SUDO_UID:${SUDO_GID-}" {} + || true
}
