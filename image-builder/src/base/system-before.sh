#!/bin/sh
# Runs before the packages are installed in the system whose root is $1.
set -eu

# Empty host keys stop ssh from generating them, which takes minutes under emulation and would give every card the same ones.
mkdir -p "$1/etc/ssh"
touch "$1/etc/ssh/ssh_host_rsa_key" "$1/etc/ssh/ssh_host_ecdsa_key" "$1/etc/ssh/ssh_host_ed25519_key"
# Preconfiguring packages takes a minute under emulation.
rm "$1/etc/apt/apt.conf.d/70debconf"
