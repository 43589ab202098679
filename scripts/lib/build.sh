# Runs a CMake build and shows its progress. Source it after common.sh.
# shellcheck shell=bash

# The second test finds the driver under WSL.
has_gpu_driver() { [ -e /proc/driver/nvidia/version ] || nvidia-smi -L >/dev/null 2>&1; }

minutes_and_seconds() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

# Prints the steps that are done, and the time that the others need at the same rate. Steps differ greatly in length, so
# there is no estimate until a quarter of them are done.
#   describe_progress FINISHED TOTAL SECONDS
describe_progress() {
  local finished=$1 total=$2 seconds=$3
  [ "$total" -eq 0 ] || printf '%d of %d steps, ' "$finished" "$total"
  printf '%s elapsed' "$(minutes_and_seconds "$seconds")"
  if [ $((4 * finished)) -ge "$total" ] && [ "$finished" -lt "$total" ]; then
    printf ', about %d min left' $((seconds * (total - finished) / finished / 60 + 1))
  fi
}

# Copies the output of Ninja to the file LOG, and prints how many steps are done. A terminal gets one line that is
# rewritten, anything else a line every 20 seconds.
show_build_progress() {
  local log=$1 begin=$SECONDS shown=$SECONDS line status finished=0 total=0 progress
  while true; do
    status=0
    IFS= read -r -t 1 line || status=$?
    printf '%s' "$line" >>"$log"
    [ "$status" -ne 0 ] || echo >>"$log"
    [ "$status" -eq 0 ] || [ "$status" -gt 128 ] || break  # A status above 128 is a second without a line.
    [[ ! $line =~ ^\[([0-9]+)/([0-9]+)\] ]] || finished=${BASH_REMATCH[1]} total=${BASH_REMATCH[2]}
    progress="   $(describe_progress "$finished" "$total" $((SECONDS - begin)))"
    if [ -t 1 ]; then
      printf '\r%s\033[K' "$progress"
    elif [ $((SECONDS - shown)) -ge 20 ]; then
      echo "$progress"
      shown=$SECONDS
    fi
  done
  [ ! -t 1 ] || echo
}

# Builds in FOLDER and appends the output to LOG. If the build fails, it prints the errors and exits.
#   build_with_progress FOLDER LOG [option of cmake --build ...]
build_with_progress() {
  local folder=$1 log=$2
  shift 2
  NINJA_STATUS='[%f/%t] ' cmake --build "$folder" --parallel "$(processors)" "$@" 2>&1 | show_build_progress "$log" &&
    return 0
  grep -vE '^\[[0-9]+/[0-9]+\] ' "$log" | tail -n 60 >&2
  die "the build failed; its whole output is in $log"
}
