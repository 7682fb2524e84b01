# shellcheck shell=bash
# Booting from USB, and the Pi 5's kernel from NVMe, each with a second Bramble card plugged in.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

# boots_from NAME BOARD MODE DISK QEMU_ARGUMENT…: boots NAME as BOARD, with a firmware that reports the boot mode MODE, and checks
# that it uses only DISK. The other card has the original disk id, and the kernel finds it first.
boots_from() {
  local name=$1 board=$2 mode=$3 disk=$4 folder=$work/$1 mounted
  shift 4
  flash "$name" --bramble "$name" --first-visit-code "$code"
  cp --sparse=always "$image" "$folder/other.img"
  # Windows changes the disk id like this when it sees both cards.
  printf other | dd of="$folder/card.img" bs=1 seek=440 count=4 conv=notrunc status=none
  "$qemu" -M "virt,gic-version=2,dumpdtb=$folder/virt.tree" -cpu "$cpu" -smp 2 -m 1G -nodefaults -display none 2>/dev/null
  fdtput -p -t u "$folder/virt.tree" /chosen/bootloader boot-mode "$mode"
  power_on_as "$name" "$board" -dtb "$folder/virt.tree" \
    -drive "file=$folder/other.img,if=none,id=other,format=raw" -device virtio-blk-device,drive=other "$@"
  comes_up "$name"
  mounted=$(on "$name" 'df --output=source /boot/firmware / /var | tail -n +2' | paste -sd ' ')
  [ "$mounted" = "/dev/${disk}1 /dev/${disk}2 /dev/${disk}4" ] || fail "it mounted $mounted instead of the partitions of $disk"
  echo "Linux $(on "$name" uname -r) mounted $mounted"
}

part_disks() {
  cut_power one
  boots_from usb pi4 4 sda -device qemu-xhci -device usb-storage,drive=card
  cut_power usb

  local cpu=cortex-a76
  boots_from pi5 pi5 6 nvme0n1p -device nvme,serial=bramble,drive=card
  until_it "$patience" "the first visit" first_visit pi5
  deploy pi5 figlet
  until_it "$patience" "a response from figlet" invoke pi5 figlet
  until_it "$patience" "the end of the boot" settled pi5
  is_as_it_should pi5
  cut_power pi5
}
