#!/bin/busybox sh
# shellcheck shell=dash
# The initramfs's only program: mounts the system slot that root= names, and starts systemd. If it fails, the kernel panics and
# reboots, which also ends a trial boot.
/bin/busybox mount -t proc -o nosuid,nodev,noexec proc /proc
mount -t sysfs -o nosuid,nodev,noexec sysfs /sys
mount -t devtmpfs -o nosuid,mode=755 devtmpfs /dev
mount -t tmpfs -o nosuid,nodev,mode=755,size=20% tmpfs /run

fail() {
  echo "bramble: $*" >&2
  exit 1
}

# A driver may refuse to load on a board that does not need it.
for module in /modules/*; do insmod "$module"; done

read -r options </proc/cmdline
case " $options" in
  *" root=PARTUUID="*) root=${options##*root=PARTUUID=} ;;
  *) fail "cmdline.txt has no root=PARTUUID= option" ;;
esac
root=$(echo "${root%% *}" | tr A-F a-f)
disk_id=${root%-*} slot=${root#*-0}

# All Bramble cards have the same disk id, so the disk that the firmware booted from must be preferred to one that is merely
# plugged in. Older boards do not report it, but they always try the SD card first.
case $(od -An -tx1 -j3 /proc/device-tree/chosen/bootloader/boot-mode 2>/dev/null) in
  " 04" | " 05") preferred=sd ;;
  " 06") preferred=nvme ;;
  *) preferred="mmcblk vd" ;;
esac

# has_id DEVICE OFFSET
has_id() { [ "$(od -An -tx4 -j"$2" -N4 "/dev/$1" 2>/dev/null)" = " $disk_id" ]; }

# find_disk PREFIX…: sets `partitions` to the common start of the partition names on the first matching disk.
find_disk() {
  local prefix last
  for prefix; do
    for last in "/sys/block/$prefix"*/"$prefix"*4; do
      [ -e "$last" ] || continue
      partitions=${last##*/} partitions=${partitions%4}
      # Windows may change the id of a disk when another one has the same. The first partition's volume id is a copy of it.
      has_id "$(basename "${last%/*}")" 440 || has_id "${partitions}1" 67 || continue
      [ -b "/dev/$partitions$slot" ] && return 0
    done
  done
  return 1
}

tenths=0
# shellcheck disable=SC2086 # A list of prefixes.
until find_disk $preferred || { [ $tenths -gt 100 ] && find_disk mmcblk nvme sd vd; }; do
  [ $tenths -lt 1200 ] || fail "cannot find the card or disk with the system; flash it again, or check its cable"
  tenths=$((tenths + 1))
  sleep 0.1
done
mount -t squashfs -o ro "/dev/$partitions$slot" /root || fail "the system in /dev/$partitions$slot is damaged; flash the card again"

# The system finds its other partitions through these links, so it never mixes two disks.
mkdir -p /run/udev/rules.d
for link in 1:boot 2:system-a 3:system-b 4:data; do
  echo "SUBSYSTEM==\"block\", KERNEL==\"$partitions${link%:*}\", SYMLINK+=\"bramble/${link#*:}\""
done >/run/udev/rules.d/60-bramble-disk.rules

for folder in dev run sys proc; do mount -o move /$folder /root/$folder; done
exec /bin/busybox switch_root /root /sbin/init
