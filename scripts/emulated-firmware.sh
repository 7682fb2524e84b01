# shellcheck shell=bash
# Imitates the Pi's firmware, which QEMU does not run: at every boot, it chooses the kernel by the card's config.txt.
# Sourced by scripts/emulated-pi.

# card_file FOLDER PATH OUT: copies a file from the first partition of the card in FOLDER.
card_file() { mcopy -n -i "$1/card.img@@4194304" "::/$2" "$3"; }

# setting FILE BOARD NAME: prints the last value in FILE that applies to BOARD, a section name such as pi4.
setting() {
  awk -F '[= ]' -v board="[$2]" -v name="$3" '
    /^\[/ { skip = $0 != board && $0 != "[all]" }
    !skip && $1 == name { value = $2 }
    END { print value }' "$1"
}

# load_boot_files FOLDER BOARD CONFIG: copies the kernel, initramfs, command line and device trees that CONFIG selects to FOLDER.
load_boot_files() {
  local folder=$1 board=$2 config=$1/config.txt prefix
  card_file "$folder" "$3" "$config" || return
  prefix=$(setting "$config" "$board" os_prefix)
  card_file "$folder" "$prefix$(setting "$config" "$board" kernel)" "$folder/kernel" &&
    card_file "$folder" "$prefix$(setting "$config" "$board" initramfs)" "$folder/initrd" &&
    card_file "$folder" "$prefix*.dtb" "$folder/" &&
    card_file "$folder" "$prefix$(setting "$config" "$board" cmdline)" - | sed -E 's/console=[^ ]+//g' >"$folder/cmdline"
}

# run_firmware FOLDER BOARD COMMAND…: runs COMMAND, an emulator that exits instead of rebooting, until the Pi powers off.
# A request for a trial boot applies once, unless FOLDER/ignore-tryboot exists. FOLDER/boots lists the file read at each boot.
run_firmware() {
  local folder=$1 board=$2 config=config.txt
  shift 2
  while :; do
    echo "$config" >>"$folder/boots"
    load_boot_files "$folder" "$board" "$config" || return
    [ ! -e "$folder/console.log" ] || cat "$folder/console.log" >>"$folder/earlier-consoles.log"
    "$@" || return
    ! grep -qa 'reboot: Power down' "$folder/console.log" || return 0
    config=config.txt
    if grep -qa "Restarting system with command '0 tryboot'" "$folder/console.log" && [ ! -e "$folder/ignore-tryboot" ]; then
      config=tryboot.txt
    fi
  done
}
