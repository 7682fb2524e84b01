# shellcheck shell=bash
# Only when named, and as root: plain Debian in the same emulator, to compare boot times.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

# Builds Debian with Docker and ssh on a writable root, from the layers in the image builder's cache (CACHE).
build_plain_debian() {
  local folder=$1 root=$1/root cache=${CACHE:-$here/../target/image-cache} layer
  compgen -G "$cache/system-arm64-*.tar" >/dev/null || fail "$cache has no arm64 system; run make image, or set CACHE"
  extract_packages "$root" initramfs-tools zstd
  # The system layer has a link in its place.
  rm -rf "$root/var/lib/dpkg"
  for layer in system kernel-main; do
    tar -xf "$(find "$cache" -name "$layer-arm64-*.tar" -printf '%T@ %p\n' | sort -n | tail -1 | cut -d ' ' -f 2-)" -C "$root"
  done
  echo MODULES=list >"$root/etc/initramfs-tools/conf.d/modules"
  printf '%s\n' ext4 virtio_mmio virtio_blk >"$root/etc/initramfs-tools/modules"
  echo "/dev/vda / ext4 defaults 0 1" >"$root/etc/fstab"
  QEMU_CPU=$cpu "$here/dist-emulate" chroot "$root" mkinitramfs -o /initrd "$(cat "$root/usr/lib/kernels/main/version")"
  mv "$root/initrd" "$folder/initrd"
  mv "$root/usr/lib/kernels/main/vmlinuz" "$folder/kernel"
  echo "root=/dev/vda rw net.ifnames=0 quiet" >"$folder/cmdline"
  echo plain >"$root/etc/hostname"
  printf '[Match]\nName=eth0\n[Network]\nDHCP=yes\n' >"$root/etc/systemd/network/eth0.network"
  ssh-keygen -A -f "$root" >/dev/null
  install -D -m 600 "$work/key.pub" "$root/root/.ssh/authorized_keys"
  systemctl --root="$root" enable -q systemd-networkd ssh docker
  mke2fs -q -t ext4 -d "$root" "$folder/card.img" 4G
  rm -r "$root"
}

part_plain() {
  local began
  cut_power one
  prepare plain
  build_plain_debian "$work/plain"
  run_virt plain -device virtio-blk-device,drive=card 2>>"$work/plain/qemu.log" &
  # shellcheck disable=SC2034 # scripts/emulated-pi reads it.
  pid["plain"]=$!
  began=$SECONDS
  until_it "$patience" "ssh" is_open plain
  echo "plain Debian: ssh after $((SECONDS - began)) s"
  until_it "$patience" "Docker" has_docker plain
  echo "plain Debian: Docker after $((SECONDS - began)) s"
  until_it "$patience" "the end of the boot" settled plain
  on plain 'systemd-analyze time; free -m'
  cut_power plain
}
