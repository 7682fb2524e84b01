# shellcheck shell=bash
# Without an emulator: the overlays apply, the initramfs has the drivers that each board needs, and no module lacks a dependency.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

part_boards() { "$here/check-boards" "$image"; }
