# shellcheck shell=bash
# Shared by .ci/run and scripts/test: runs the phases of a test run, and prints their results. Source it in the repository's root.

results=$PWD/target/test-results
failed=0
# The outermost script owns the results, and the scripts that it calls add to them.
export BRAMBLE_PHASES_OWNER=${BRAMBLE_PHASES_OWNER-$$}
if [ "$BRAMBLE_PHASES_OWNER" = $$ ]; then
  rm -rf "$results"
  mkdir -p "$results"
  touch "$results"/{phases,left-out}
fi

# Copies its input, but replaces nextest's line for each test that passes with a count every fifteen seconds.
show_progress() {
  local line part='' count='' shown=$SECONDS status passed='^ +PASS [^(]*[(] *([0-9]+)/([0-9]+)[)]'
  while :; do
    status=0
    IFS= read -r -t 15 line || status=$?
    part+=$line
    if [ "$status" = 0 ]; then
      if [[ $part =~ $passed ]]; then
        count="${BASH_REMATCH[1]} of ${BASH_REMATCH[2]}"
        [ "${BASH_REMATCH[1]}" != "${BASH_REMATCH[2]}" ] || count=
      else
        printf '%s\n' "$part"
      fi
      part=
    # A status above 128 is a timeout, and any other is the end of the input.
    elif [ "$status" -le 128 ]; then
      printf %s "$part"
      return
    fi
    if [ -n "$count" ] && [ $((SECONDS - shown)) -ge 15 ]; then
      echo "    $count tests have finished"
      shown=$SECONDS
    fi
  done
}

# phase NAME COMMAND…: runs the command and records its result. A failure does not stop the caller.
phase() {
  local name=$1 start=$SECONDS outcome=ok
  shift
  echo "── $name"
  CARGO_TERM_COLOR=never "$@" 2>&1 | tee "$results/$name.log" | show_progress || outcome=FAILED
  echo "$name $outcome $((SECONDS - start))" >>"$results/phases"
}

# beside NAME COMMAND…: runs a phase in the background. `collect` waits for it, and prints its output.
background=()
beside() {
  background+=("$1")
  phase "$@" >/dev/null &
}
collect() {
  local name
  wait
  for name in "${background[@]}"; do
    echo "── $name"
    show_progress <"$results/$name.log"
  done
  background=()
}

# Exits. The outermost script prints the summary, and fails if any phase has failed.
finish() {
  [ "$BRAMBLE_PHASES_OWNER" = $$ ] || exit 0
  ! grep -q ' FAILED ' "$results/phases" || failed=1
  # Checks outside nextest also say "not run:" if this machine cannot do them.
  grep -ahoE '^not run: .*' "$results"/{check,doc-tests}.log 2>/dev/null | sed 's/^not run: /a check\t/' >>"$results/left-out" || true
  find "$results" -name '*.xml' -print0 | sort -z | xargs -0 awk -v failed="$failed" -v is_gate="${BRAMBLE_GATE-}" -v seconds="$SECONDS" \
    -f scripts/test-summary.awk "$results/phases" "$results/left-out" || exit 1
  exit 0
}
