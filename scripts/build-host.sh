# shellcheck shell=bash
# Prepares this computer to build card images. Sourced by scripts/image and scripts/release, which set `command` to their make target.

source scripts/privileges.sh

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

# Checks for, or installs, everything that `build_image` needs.
prepare_for_images() {
  [ -z "${BRAMBLE_IMAGE-}" ] || [ -x "$BRAMBLE_IMAGE" ] || die "BRAMBLE_IMAGE=$BRAMBLE_IMAGE is not a program; set it to the path of bramble-image"
  scripts/test-needs cc:gcc /usr/include/stdio.h:libc6-dev mmdebstrap:mmdebstrap arch-test:arch-test qemu-aarch64-static:qemu-user-static \
    /usr/share/keyrings/debian-archive-keyring.gpg:debian-archive-keyring mke2fs:e2fsprogs mkfs.vfat:dosfstools mcopy:mtools \
    dtc:device-tree-compiler xz:xz-utils mksquashfs:squashfs-tools depmod:kmod zstd:zstd openssl:openssl python3:python3
}

# build_image IMAGE FOLDER [FLAG…]: builds FOLDER/bramble-IMAGE.img.xz from the programs in DIST.
build_image() {
  local options
  read -r -a options <<<"${OPTIONS-}"
  [ -n "${BRAMBLE_IMAGE-}" ] || cargo build --locked --release -p image-builder
  mkdir -p "$2"
  SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)} \
    scripts/dist-emulate "${BRAMBLE_IMAGE:-target/release/bramble-image}" build --arch "$1" --out "$2/bramble-$1.img.xz" \
    ${DIST:+--dist "$DIST"} "${@:3}" "${options[@]}"
}

# boot_image IMAGE FILE: boots the image in an emulator, and calls a function.
boot_image() {
  local part=start
  [ "$1" = arm64 ] || part=pi2
  scripts/test-needs emulators
  scripts/boot-test "$2" "$part"
}
