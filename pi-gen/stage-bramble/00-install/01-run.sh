#!/bin/bash -e
# files/ is put together by scripts/pi-gen-stage: system/ from image-builder/appliance/files, programs/ from `make dist`.
cp -r --no-preserve=mode,ownership files/system/. "${ROOTFS_DIR}/"

install -d "${ROOTFS_DIR}/usr/lib/bramble/builtin"
install -m 755 files/programs/bramble "${ROOTFS_DIR}/usr/lib/bramble/bramble"
install -m 755 files/programs/bramble-firstboot "${ROOTFS_DIR}/usr/bin/bramble-firstboot"
install -m 755 files/programs/builtin/fwatchdog "${ROOTFS_DIR}/usr/lib/bramble/builtin/fwatchdog"
install -m 755 files/programs/builtin/functions "${ROOTFS_DIR}/usr/lib/bramble/builtin/functions"
ln -sfn ../lib/bramble/bramble "${ROOTFS_DIR}/usr/bin/bramble"
install -m 644 files/programs/update.pub "${ROOTFS_DIR}/usr/lib/bramble/update.pub"
install -m 644 files/bramble.toml "${ROOTFS_DIR}/boot/firmware/bramble.toml"

# pi-gen installs updates after the last stage, and finds no server by the link that systemd-resolved made, for nothing runs yet:
# so it gets this computer's, as before. Then it writes an /etc/resolv.conf of its own, with a name server of the Internet: names
# ending in .local would not be found, and none at all where there is no Internet. Each start puts the resolver's in its place.
cp --remove-destination /etc/resolv.conf "${ROOTFS_DIR}/etc/resolv.conf"
install -d "${ROOTFS_DIR}/etc/tmpfiles.d"
echo 'L+ /etc/resolv.conf - - - - /run/systemd/resolve/stub-resolv.conf' >"${ROOTFS_DIR}/etc/tmpfiles.d/bramble-resolver.conf"

# Without a country pi-gen notes that Wi-Fi is off, and each start would make it so again.
rm -f "${ROOTFS_DIR}"/var/lib/systemd/rfkill/*:wlan

# ENABLE_CLOUD_INIT=0 leaves it installed, and it would start.
install -d "${ROOTFS_DIR}/etc/cloud"
: >"${ROOTFS_DIR}/etc/cloud/cloud-init.disabled"

# Raspberry Pi OS has its own say about swap, and else writes a part of it to the card. As much as in zram-generator.conf, which its
# size goes before.
install -d "${ROOTFS_DIR}/etc/rpi/swap.conf.d"
printf '[Main]\nMechanism=zram\n[Zram]\nRamMultiplier=0.5\n' >"${ROOTFS_DIR}/etc/rpi/swap.conf.d/50-bramble.conf"

# The first partition is read-only, so that a power cut cannot damage it. It is writable while apt installs a kernel or firmware,
# except in pi-gen's chroot, which manages the mount itself.
sed -i -E 's|^(\S+\s+/boot/firmware\s+vfat\s+)\S+|\1ro,noatime,umask=0077,nofail|' "${ROOTFS_DIR}/etc/fstab"
grep -qE '/boot/firmware\s+vfat\s+ro,' "${ROOTFS_DIR}/etc/fstab" || { echo "/etc/fstab has no line for /boot/firmware" >&2; exit 1; }
install -D -m 644 /dev/stdin "${ROOTFS_DIR}/etc/apt/apt.conf.d/50bramble-firmware" <<'TEXT'
DPkg::Pre-Invoke { "if [ -d /run/systemd/system ] && ! ischroot && mountpoint -q /boot/firmware; then mount -o remount,rw /boot/firmware; fi"; };
DPkg::Post-Invoke { "if [ -d /run/systemd/system ] && ! ischroot && mountpoint -q /boot/firmware; then mount -o remount,ro /boot/firmware || true; fi"; };
TEXT

# One line. The memory cgroup is off in Raspberry Pi's kernels, systemd opens ways for ssh by itself, and a Pi that does not find its
# root would wait for somebody at a keyboard.
cmdline="${ROOTFS_DIR}/boot/firmware/cmdline.txt"
grep -q cgroup_enable=memory "${cmdline}" || sed -i '1s/$/ cgroup_enable=memory systemd.ssh_auto=no panic=10/' "${cmdline}"
config="${ROOTFS_DIR}/boot/firmware/config.txt"
# With less than 32 MB, libcamera finds no ribbon cable camera on the Pi 4 and older.
grep -qx 'gpu_mem=32' "${config}" || printf '\n[all]\ngpu_mem=32\n' >>"${config}"
grep -q '^kernel=kernel8.img' "${config}" || cat >>"${config}" <<'TEXT'

# Pages of 4 KiB, which most function images expect. By itself the firmware would load the initramfs of the other kernel.
[pi5]
kernel=kernel8.img
auto_initramfs=0
initramfs initramfs8 followkernel
[all]
TEXT
