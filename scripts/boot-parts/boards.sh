# shellcheck shell=bash
# Without an emulator: the overlays apply, and the initramfs has the drivers that each board needs to find its root.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

part_boards() { "$here/check-boards" "$image"; }
