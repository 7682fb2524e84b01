# shellcheck shell=bash
# Shared by .ci/run and scripts/test: runs the phases of a test run, and prints their results. Source it in the repository's root.

# Incremental compilation and debug information make a first build slower and gigabytes larger.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL-0} CARGO_PROFILE_DEV_DEBUG=${CARGO_PROFILE_DEV_DEBUG-false}

results=$PWD/target/test-results
failed=0
# The outermost script owns the results, and the scripts that it calls add to them.
export BRAMBLE_PHASES_OWNER=${BRAMBLE_PHASES_OWNER-$$}
if [ "$BRAMBLE_PHASES_OWNER" = $$ ]; then
  rm -rf "$results"
  mkdir -p "$results"
  : >"$results/phases"
fi

# Prints the numbers of passed and failed tests in the output of nextest or `cargo test`.
count_tests() {
  awk '
    /^ +Summary \[.* tests? run: / {
      for (i = 2; i <= NF; i++) {
        if ($i == "run:") run = $(i - 2)
        if ($i ~ /^passed,?$/) ok = $(i - 1)
      }
      passed += ok
      failed += run - ok
    }
    /^test result: / { passed += $4; failed += $6 }
    END { print passed + 0, failed + 0 }' "$1"
}

# phase NAME COMMAND…: runs the command and records its result. A failure does not stop the caller.
phase() {
  local name=$1 start=$SECONDS outcome=ok
  shift
  echo "── $name"
  CARGO_TERM_COLOR=never "$@" 2>&1 | tee "$results/$name.log" || outcome=FAILED
  echo "$name $outcome $((SECONDS - start)) $(count_tests "$results/$name.log")" >>"$results/phases"
}

# Exits. The outermost script prints the summary, and fails if any phase has failed.
finish() {
  [ "$BRAMBLE_PHASES_OWNER" = $$ ] || exit 0
  ! grep -q ' FAILED ' "$results/phases" || failed=1
  echo
  # A test that cannot run on this machine prints the reason and passes, except in the gate.
  if grep -rahoE --include='*.log' --include='*.xml' '^not run: [^<]*' "$results" | sort -u | grep . && [ -n "${BRAMBLE_GATE-}" ]; then
    echo "The gate fails, because every test must run."
    failed=1
  fi
  awk -v seconds="$SECONDS" -v verdict="$([ "$failed" = 0 ] && echo ok || echo FAILED)" '
    function duration(s) { return sprintf("%d:%02d", s / 60, s % 60) }
    {
      printf "%-16s %-7s %6s%s\n", $1, $2, duration($3), $4 + $5 ? "   " $4 " passed, " $5 " failed" : ""
      passed += $4
      failed += $5
    }
    END { printf "bramble: %s, %d passed, %d failed, in %s (logs: target/test-results)\n", verdict, passed, failed, duration(seconds) }
  ' "$results/phases"
  exit "$failed"
}
