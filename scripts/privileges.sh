# shellcheck shell=bash
# For scripts that need root for a part of their work, or that may be started through sudo.

# Succeeds if sudo works. On a terminal, it may ask for a password. BRAMBLE_NO_SUDO=1 declines.
can_use_sudo() {
  [ -z "${BRAMBLE_NO_SUDO-}" ] && command -v sudo >/dev/null || return 1
  sudo -n true 2>/dev/null || { [ -t 0 ] && sudo -v; }
}

# sudo drops the user's rustup from the PATH. It must precede Debian's cargo, which an earlier run may have installed for ARM.
find_rust() {
  local home
  if [ -n "${SUDO_USER-}" ] && home=$(getent passwd "$SUDO_USER" | cut -d : -f 6) && [ -x "$home/.cargo/bin/cargo" ]; then
    export PATH=$home/.cargo/bin:$PATH RUSTUP_HOME=$home/.rustup
  fi
  command -v cargo >/dev/null || { echo "Rust is not installed; see https://rustup.rs" >&2; exit 1; }
}

# Returns target/ to the user behind sudo, who also builds there. The files of the tests' Docker Engine keep their owners.
restore_owner() {
  [ -z "${SUDO_UID-}" ] || find target -path target/test-bench -prune -o -uid 0 -exec chown -h "$SUDO_UID:${SUDO_GID-}" {} + || true
}
