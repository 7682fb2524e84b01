# Summarises a test run for scripts/phases.sh: the slowest modules, the tests that were left out or failed, the phases and one total. It
# reads the files `phases` and `left-out`, then nextest's JUnit reports, and exits with 1 if the run has failed.

function duration(s) { return sprintf("%d:%02d", s / 60, s % 60) }

function unescape(text) {
  gsub(/&apos;/, "'", text)
  gsub(/&quot;/, "\"", text)
  gsub(/&lt;/, "<", text)
  gsub(/&gt;/, ">", text)
  gsub(/&amp;/, "\\&", text)
  return text
}

function attribute(name) {
  match($0, " " name "=\"[^\"]*\"")
  return substr($0, RSTART + length(name) + 3, RLENGTH - length(name) - 4)
}

FILENAME ~ /\/phases$/ { if ($1 == "tests") has_tests = 1; phases = phases sprintf("%-16s %-7s %6s\n", $1, $2, duration($3)); next }

FILENAME ~ /\/left-out$/ { sub(/\t/, ": "); left_out[++left_out_count] = $0; next }

/^ *<testcase / {
  test = attribute("classname") " " attribute("name")
  is_counted_as_passed = 1
  passed++
  # Modules are grouped two levels deep.
  depth = split(attribute("name"), path, "::")
  module = attribute("classname") (depth > 1 ? " " path[1] : "") (depth > 2 && path[2] != "tests" ? "::" path[2] : "")
  time[module] += attribute("time")
  size[module]++
}

/^ *<(failure|error)[ >]/ && is_counted_as_passed {
  is_counted_as_passed = 0
  passed--
  failures++
  reasons = reasons "  " test " (" attribute("type") ")\n"
  reason_lines = 6
}

# A property's smallest case is long, and has already been printed.
/^minimal failing input/ { reason_lines = 0 }

# The start of each failure's message is repeated, because the end of the output is often all that CI shows.
reason_lines {
  reason_lines = /<\/(failure|error)>|\/>$/ ? 0 : reason_lines - 1
  line = $0
  gsub(/ *<[^>]*>/, "", line)
  reasons = reasons "    " substr(unescape(line), 1, 300) "\n"
}

# A test that cannot run on this machine prints the reason, and nextest sees it pass.
/^not run: / && is_counted_as_passed {
  is_counted_as_passed = 0
  passed--
  sub(/^not run/, "")
  left_out[++left_out_count] = test unescape($0)
}

END {
  for (rank = 1; rank <= 10; rank++) {
    slowest = ""
    for (module in time) if (slowest == "" || time[module] > time[slowest]) slowest = module
    if (slowest == "") break
    if (rank == 1) print "\nSlowest modules, by the sum of their tests' times:"
    printf "%8s  %s (%d)\n", duration(time[slowest]), slowest, size[slowest]
    delete time[slowest]
  }
  if (left_out_count) print "\nLeft out, because this machine lacks something that they need:"
  for (i = 1; i <= left_out_count; i++) print "  " left_out[i]
  if (failures) {
    printf "\nFailed:\n%s", reasons
    failed = 1
  }
  if (has_tests && !passed && !failures && !left_out_count) {
    print "No test was selected."
    failed = 1
  }
  if (left_out_count && is_gate) {
    print "The gate fails, because every test must run."
    failed = 1
  }
  printf "\n%sbramble: %s, %d passed, %d failed, %d left out, in %s (logs: target/test-results)\n",
    phases, failed ? "FAILED" : "ok", passed, failures, left_out_count, duration(seconds)
  exit failed
}
