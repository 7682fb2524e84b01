# shellcheck shell=bash
# Signs and packs update files. Sourced by dist-update and dist-system-update; lib/update/src/lib.rs describes the format.

# pack_update FOLDER HEADER LEVEL OUT PATH…: packs the files PATH… from FOLDER into OUT at gzip's compression LEVEL, with a
# manifest that starts with HEADER and is signed with the key in the file BRAMBLE_SIGNING_KEY.
pack_update() {
  local folder=$1 header=$2 level=$3 out=$4
  shift 4
  { echo "$header" && (cd "$folder" && sha256sum "$@"); } >"$folder/manifest" || return
  openssl pkeyutl -sign -rawin -inkey "$BRAMBLE_SIGNING_KEY" -in "$folder/manifest" -out "$folder/signature" || return
  # Nodes accept only the files themselves, so the format must not add extended headers.
  tar --create --use-compress-program="gzip -n -$level" --format=ustar --directory "$folder" --owner=0 --group=0 \
    --numeric-owner --mtime="@${SOURCE_DATE_EPOCH:-0}" manifest signature "$@" >"$out.new" || return
  mv "$out.new" "$out"
}
