#!/bin/busybox sh
# shellcheck shell=dash
# The initramfs's program: mounts the system slot that root= names, and starts systemd. If it fails, it says why on the screen and
# the card. The kernel then panics and reboots, which also ends a trial boot.
/bin/busybox mount -t proc -o nosuid,nodev,noexec proc /proc
mount -t sysfs -o nosuid,nodev,noexec sysfs /sys
mount -t devtmpfs -o nosuid,mode=755 devtmpfs /dev
mount -t tmpfs -o nosuid,nodev,mode=755,size=20% tmpfs /run

# overwrite NAME FILE: rewrites a file on the boot partition in place. One that is missing or has another size is left to the system.
overwrite() {
  [ "$(stat -c %s "/card/$1" 2>/dev/null)" = "$(stat -c %s "$2")" ] && mount -o remount,rw /card || return
  dd if="$2" of="/card/$1" bs=32k conv=notrunc,fsync status=none
  mount -o remount,ro /card
}

# show STAGE TEXT: shows the stage on the LED, and the screen's part of /status/TEXT.
show() {
  sh /stage-light "$1"
  sed '/^----$/,$d' "/status/$2"
}

# record STAGE: writes the stage to the card, unless a boot has already got that far (image-builder/appliance/src/status/card.rs).
record() { grep -qs "^Stage [$1-9] " /card/bramble-status.txt || overwrite bramble-status.txt "/status/$1"; }

# report FAILURE: nothing has run yet that could have logged a name or a secret.
report() {
  echo "Bramble's report on the last failure"
  sed '1d; /^Next step/,$d' "/status/$1"
  echo "Linux $(uname -r) on $(tr -d '\0' </proc/device-tree/model)"
  grep -oE '(root|bramble.system)=[^ ]*' /proc/cmdline
  for file in system/linux,revision chosen/bootloader/build-timestamp; do
    echo "$file: $(od -An -tx1 "/proc/device-tree/$file" | tr -d ' ')"
  done
  printf '\nDisks:\n%s\n\nDevices that are waiting for another driver:\n' "$(cat /proc/partitions)"
  mount -t debugfs debugfs /sys/kernel/debug && cat /sys/kernel/debug/devices_deferred
  printf "\nThe end of the kernel's log:\n"
  dmesg | grep -v 'command line' | tail -n 200
}

# fail FAILURE: shows /status/FAILURE, and writes it to the card with a report unless it is already there.
fail() {
  show 2 "$1"
  if ! cmp -s "/status/$1" /card/bramble-status.txt; then
    report "$1" 2>/dev/null | cat - /status/report | head -c "$(stat -c %s /status/report)" >/report
    overwrite bramble-report.txt /report
    overwrite bramble-status.txt "/status/$1"
  fi
  sleep 30
  exit 1
}

# A driver may refuse to load on a board that does not need it.
for module in /modules/*; do insmod "$module"; done
show 2 2

read -r options </proc/cmdline
root=$(echo " $options" | sed -n 's/.* root=PARTUUID=\([^ ]*\).*/\1/p' | tr A-F a-f)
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

# mount_card PARTITION: mounts the boot partition, if that is one.
mount_card() { mount -t vfat -o ro "/dev/$1" /card 2>/dev/null && { [ -e /card/config.txt ] || ! umount /card; }; }

started=$(cut -d . -f 1 /proc/uptime) seconds=0
# shellcheck disable=SC2086 # A list of prefixes.
until find_disk $preferred || { [ "$seconds" -gt 10 ] && find_disk mmcblk nvme sd vd; }; do
  if [ "$seconds" -ge 120 ]; then
    for prefix in $preferred; do
      for first in "/sys/block/$prefix"*/"$prefix"*1; do mount_card "${first##*/}" && break 2; done
    done
    fail missing
  fi
  sleep 0.1
  seconds=$(($(cut -d . -f 1 /proc/uptime) - started))
done
mount_card "${partitions}1"
record 2
mount -t squashfs -o ro "/dev/$partitions$slot" /root || fail damaged
chroot /root /usr/lib/systemd/systemd --version >/dev/null || fail damaged
show 3 3
record 3
umount /card 2>/dev/null

# The system finds its other partitions through these links, so it never mixes two disks.
mkdir -p /run/udev/rules.d
for link in 1:boot 2:system-a 3:system-b 4:data; do
  echo "SUBSYSTEM==\"block\", KERNEL==\"$partitions${link%:*}\", SYMLINK+=\"bramble/${link#*:}\""
done >/run/udev/rules.d/60-bramble-disk.rules

for folder in dev run sys proc; do mount -o move /$folder /root/$folder; done
exec /bin/busybox switch_root /root /sbin/init
