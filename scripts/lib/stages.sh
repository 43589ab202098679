# Records which stages of a long run have passed, so that an interrupted run continues. Source it after common.sh.
# shellcheck shell=bash

# Prints the commit of the checkout and a checksum of its uncommitted changes. Without Git, no two runs match.
state_of_sources() {
  git rev-parse HEAD 2>/dev/null || { now; return; }
  { git diff --binary HEAD; git ls-files -z --others --exclude-standard | xargs -0 -r sha256sum --; } | sha256sum
}

# Keeps the record in FOLDER, which is emptied if it was written for another STATE.
#   open_record FOLDER STATE
open_record() {
  record=$1
  [ "$(cat "$record/state" 2>/dev/null)" = "$2" ] || rm -rf "$record"
  mkdir -p "$record"
  echo "$2" >"$record/state"
}

# Runs a command unless the record says that it has passed. It relies on `set -e`, so do not call it in a condition.
#   once NAME command...
once() {
  if [ -e "$record/$1.passed" ]; then
    say "stage $1 has already passed on these sources; remove $record to repeat it"
    return 0
  fi
  say "stage $1"
  "${@:2}"
  touch "$record/$1.passed"
}

# Prints the names of the tests that passed according to this output of ctest, separated by "|".
passed_tests() {
  sed -nE 's|^ *[0-9]+/[0-9]+ +Test +#[0-9]+: ([^ ]+) \.* +Passed +[0-9.]+ sec$|\1|p' "$1" | paste -sd '|'
}
