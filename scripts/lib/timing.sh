# Reports where the time of a test run goes. Source it after common.sh.
# shellcheck shell=bash

# Runs a command and returns its status. If CONCERTO_STAGE_TIMES names a file, it appends "SECONDS NAME" to it.
#   stage NAME command...
stage() {
  local name=$1 begin=$SECONDS status
  shift
  # Outside a condition, a failure ends the script here, as it would without this function.
  "$@"
  status=$?
  [ -z "${CONCERTO_STAGE_TIMES:-}" ] || echo "$((SECONDS - begin)) $name" >>"$CONCERTO_STAGE_TIMES"
  return "$status"
}

print_stage_times() {
  say "time of each stage (minutes:seconds)"
  awk '{ seconds = $1; $1 = ""; printf "  %3d:%02d %s\n", seconds / 60, seconds % 60, $0 }' "$CONCERTO_STAGE_TIMES"
}

# Prints the ten tests that took longest in the last run in these folders of build.
print_slowest_tests() {
  local folder log
  say "the ten slowest tests"
  for folder in "$@"; do
    log=build/$folder/Testing/Temporary/LastTest.log
    [ ! -e "$log" ] || awk -v folder="$folder" '
      /^[0-9]+\/[0-9]+ Test: / { name = $3 }
      /^Test time = / { printf "  %6.1f s  %s (%s)\n", $4, name, folder }' "$log"
  done | sort -rn | sed -n 1,10p
}
