# shellcheck shell=bash
# The journeys of tests/tests/e2e/journeys, on two Pis with a cable between them.
# shellcheck disable=SC2154 # scripts/boot-test sets these variables.

# These options replace those of power_on_cabled. With one core each, both Pis fit on a two-core computer.
journey_hardware=(-m 1G -smp 1)

# Halves the speed of the Pis' clocks, by doubling the stated frequency of their 62.5 MHz timer. An emulated core is much slower than a
# Pi's, so in real time, heartbeats can use so much of it that Docker times out. With even slower clocks, the portal would miss its pings.
slow_down_clocks() {
  local tree=$work/slow-clock.dtb
  "$qemu" -M "virt,gic-version=2,dumpdtb=$tree" -cpu "$cpu" -nodefaults -display none "${journey_hardware[@]}"
  fdtput -t u "$tree" /timer clock-frequency 125000000
  journey_hardware+=(-dtb "$tree")
}

# journey_power_on NAME
journey_power_on() {
  if [ "$1" = near ]; then
    power_on_cabled near "$cable" $((cable + 1)) "${journey_hardware[@]}"
  else
    power_on_cabled far $((cable + 1)) "$cable" "${journey_hardware[@]}"
  fi
}

# run_journeys NAME: uses the portal of that Pi. JOURNEYS may name a test program that is already built.
run_journeys() {
  local command=(cargo test --locked --workspace --test e2e --)
  [ -z "${JOURNEYS-}" ] || command=("$JOURNEYS")
  BRAMBLE_JOURNEY_URL=http://127.0.0.1:${portal_port[$1]} BRAMBLE_JOURNEY_PASSWORD=$password \
    env -C "$here/.." "${command[@]}" --nocapture --test-threads 2 journeys::
}

part_journeys() {
  local cable=$((30000 + RANDOM % 2000)) name line action node leader has_passed=
  local -A pi_of
  "$here/test-needs" chromium-headless-shell:chromium-headless-shell chromedriver:chromium-driver python3:python3
  cut_power one
  # The journeys also run the `bramble` command. Build both now, because a compiler would starve the emulated Pis.
  if [ -z "${JOURNEYS-}" ]; then
    env -C "$here/.." cargo build --locked --workspace --bin bramble --test e2e
    # `cargo test` does not reuse all the crates that `cargo build` has compiled.
    env -C "$here/.." cargo test --locked --workspace --test e2e --no-run
  fi
  slow_down_clocks
  for name in near far; do
    flash "$name" --join-key "green otter paper violet" --first-visit-code "$code" --time-zone Asia/Tokyo
    journey_power_on "$name"
  done
  for name in near far; do
    comes_up "$name"
    until_it "$patience" "the end of the boot" settled "$name"
  done
  until_it "$patience" "the first visit" first_visit near
  until_it "$patience" "one bramble with two nodes" is_one near 2
  for name in near far; do
    pi_of[$(on "$name" hostname)]=$name
  done

  # An emulated Pi can stall for so long that the other one responds with 503.
  node=$(ask near GET /api/v1/nodes | jq -er '.[] | select(.leader).name')
  leader=${pi_of[$node]}
  tells "$leader" /api/v1/time-zone Asia/Tokyo || fail "the bramble does not use the cards' time zone"

  # The test prints its requests to switch the power, and waits for a line in return.
  rm -f "$work/replies"
  mkfifo "$work/replies"
  while IFS= read -r -u 3 line; do
    echo "$line"
    [[ $line != "test result: ok. 1 passed"* ]] || has_passed=1
    [[ $line == "power: "* ]] || continue
    read -r _ action node <<<"$line"
    if [ "$action" = cut ]; then cut_power "${pi_of[$node]}"; else journey_power_on "${pi_of[$node]}" 3<&-; fi
    echo >&4
  done 4<>"$work/replies" 3< <(run_journeys "$leader" <"$work/replies")
  if [ -z "$has_passed" ]; then
    for name in near far; do
      on "$name" 'hostname; docker ps --all; journalctl -b --no-pager -n 150' >&2 || true
    done
    fail "the journeys failed"
  fi

  for name in near far; do
    check_system "$name"
    cut_power "$name"
  done
}
