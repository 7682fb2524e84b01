#!/bin/sh
# Runs after the packages are installed in the system whose root is $1.
set -eu

rm -f "$1"/etc/ssh/ssh_host_* "$1/etc/hostname" "$1/etc/resolv.conf" "$1"/var/log/*.log "$1"/var/log/apt/*
rm -f "$1/etc/apt/apt.conf.d/99mmdebstrap"
# The package has copied the firmware to /boot/firmware.
rm -r "$1/usr/lib/raspi-firmware"
# Both system slots share /var, so each keeps its own list of packages.
mkdir -p "$1/usr/lib/sysimage"
mv "$1/var/lib/dpkg" "$1/usr/lib/sysimage/dpkg"
ln -s ../../usr/lib/sysimage/dpkg "$1/var/lib/dpkg"
