# Functions that the scripts in this folder's parent share: messages, timing, and finding the checkout. Sourced, never
# run. It installs nothing and builds nothing.
# shellcheck shell=bash

# The top of the checkout, from wherever a script is called.
concerto_root() { (cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd); }

# A line that says what a script does now.
say() { printf '== %s\n' "$*"; }

# The last line of a script that cannot go on.
die() { printf '%s: %s\n' "$(basename "$0")" "$*" >&2; exit 1; }

# A wrong option or argument: exit status 2, as the program does.
usage_error() { printf '%s: %s (see --help)\n' "$(basename "$0")" "$*" >&2; exit 2; }

# The comment that opens the calling script is its help text.
print_help() { sed -n '2,/^[^#]/{/^#/s/^# \{0,1\}//p}' "$0"; }

# Processors this process may use.
processors() { nproc 2>/dev/null || echo 1; }

# Seconds since the epoch with milliseconds, and the difference of two such as "12.3".
now() { date +%s.%3N; }
elapsed_since() { awk -v begin="$1" -v end="$(now)" 'BEGIN { printf "%.1f", end - begin }'; }

# Runs pip, which may be only Debian's python3-pip-whl.
run_pip() {
  local wheels=(/usr/share/python-wheels/pip-*.whl)
  if python3 -m pip --version >/dev/null 2>&1; then python3 -m pip "$@"; else python3 "${wheels[-1]}/pip" "$@"; fi
}

has_nvcc() { command -v "${CUDACXX:-nvcc}" >/dev/null; }

# Prints the version of nvcc, such as 12.9, or nothing if there is none.
nvcc_release() { "${CUDACXX:-nvcc}" --version 2>/dev/null | sed -nE 's/.*release ([0-9.]+).*/\1/p' || true; }

# Whether the active conda environment is one of environment.yml.
uses_conda() { [ -n "${CONDA_PREFIX:-}" ] && [ -x "$CONDA_PREFIX/bin/g++" ] && [ -d "$CONDA_PREFIX/include/hwy" ]; }

# All scripts use the compiler and the tools that scripts/install-dependencies has put into the folder build.
activate_environment() {
  local installed
  installed=$(concerto_root)/build
  [ ! -e "$installed/toolchain/bin/cmake" ] || export PATH=$installed/toolchain/bin:$PATH CXX=${CXX:-c++}
  [ ! -e "$installed/cuda/bin/nvcc" ] || export CUDACXX=${CUDACXX:-$installed/cuda/bin/nvcc}
  [ ! -e "$installed/environment/environment.yml" ] ||
    export CONDA_PREFIX=$installed/environment PATH=$installed/environment/bin:$PATH
  ! uses_conda || export CXX=$CONDA_PREFIX/bin/g++
}
activate_environment
