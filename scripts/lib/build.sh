# Runs a CMake build and shows its progress. Source it after common.sh, and call it from the root of the checkout.
# shellcheck shell=bash

# The second test finds the driver under WSL.
has_gpu_driver() { [ -e /proc/driver/nvidia/version ] || nvidia-smi -L >/dev/null 2>&1; }

require_system_libraries() {
  ! uses_conda || die "$1 needs the packages of apt; use a checkout without build/environment, outside conda"
}

# Prints the value that a CMake variable has in a build folder, or nothing.
#   configured FOLDER NAME
configured() { sed -n "s/^$2:[A-Z]*=//p" "$1/CMakeCache.txt" 2>/dev/null || true; }

# Configures FOLDER and starts its log. The scripts share compiled objects, because all of them configure in this way.
#   configure FOLDER PRESET [OPTION...]
configure() {
  command -v cmake >/dev/null || die "cmake is missing; run scripts/install-dependencies"
  [ "$2 $(configured "$1" CONCERTO_QUICK_BUILD)" != "quickstart OFF" ] ||
    say "this replaces the fully optimized build in $1; scripts/test --preset release would keep it"
  mkdir -p "$1"
  cmake --preset "$2" --no-warn-unused-cli -DCMAKE_{CXX,CUDA}_COMPILER_LAUNCHER="$PWD/scripts/lib/cached_compiler" "${@:3}" \
    >"$1/build.log" 2>&1 || { sed -n '/^CMake Error/,$p; /not found$/p' "$1/build.log" >&2; die "cmake failed; see $1/build.log"; }
  sed -n 's/^-- \(Building without\|Parquet and S3\)/   \1/p' "$1/build.log"
}

minutes_and_seconds() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

# Prints how long the rest of the work takes at the rate so far, once a sixth of it is done.
#   time_left FINISHED TOTAL SECONDS
time_left() {
  local finished=$1 total=$2 seconds=$3
  if [ $((6 * finished)) -ge "$total" ] && [ "$finished" -lt "$total" ]; then
    printf ', about %d min left' $((seconds * (total - finished) / finished / 60 + 1))
  fi
}

# Copies the output of Ninja to the file LOG, and prints how many steps are done. A terminal gets one line that is
# rewritten, anything else a line every 20 seconds. WEIGHTS is empty, or the output of build_weights.py.
#   show_build_progress LOG WEIGHTS
show_build_progress() {
  local log=$1 begin=$SECONDS shown=$SECONDS line status steps='' progress finished=0 total=0 weight object
  local -A weight_of=()
  while read -r weight object && [ -n "$object" ]; do weight_of[$object]=$weight total=$((total + weight)); done <<<"$2"
  while true; do
    status=0
    IFS= read -r -t 1 line || status=$?
    printf '%s' "$line" >>"$log"
    [ "$status" -ne 0 ] || echo >>"$log"
    [ "$status" -eq 0 ] || [ "$status" -gt 128 ] || break  # A status above 128 is a second without a line.
    [[ ! $line =~ ^\[([0-9]+)/([0-9]+)\] ]] || steps="${BASH_REMATCH[1]} of ${BASH_REMATCH[2]} steps, "
    [[ $line != \[*.o ]] || finished=$((finished + ${weight_of[${line##* }]:-0}))
    progress="   $steps$(minutes_and_seconds $((SECONDS - begin))) elapsed"
    progress+=$(time_left "$finished" "$total" $((SECONDS - begin)))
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
#   build_with_progress FOLDER LOG [--target TARGET...]
build_with_progress() {
  local folder=$1 log=$2 weights=''
  shift 2
  # Only a first build is known to compile every object.
  [ -s "$folder/.ninja_deps" ] || weights=$(scripts/lib/build_weights.py "$folder" "${@:2}")
  NINJA_STATUS='[%f/%t] ' cmake --build "$folder" --parallel "$(processors)" "$@" 2>&1 |
    show_build_progress "$log" "$weights" && return 0
  grep -vE '^\[[0-9]+/[0-9]+\] ' "$log" | tail -n 60 >&2
  die "the build failed; its whole output is in $log"
}
