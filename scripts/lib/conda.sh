# Creates the environment of environment.yml in build/environment. Source it after common.sh, which activates it.
# shellcheck shell=bash

# Prints the first of micromamba, mamba and conda that is installed. A shell that has one of them only as a function
# names its program in a variable.
conda_program() {
  local name
  for name in micromamba "${MAMBA_EXE:-mamba}" "${CONDA_EXE:-conda}"; do
    type -P "$name" && return 0
  done
  return 1
}

# Puts micromamba on the PATH if there is no such program. It is installed in build/micromamba by py-rattler, a client
# for conda-forge that pip can install.
provide_conda_program() {
  local folder
  folder=$(concerto_root)/build/micromamba
  export PATH=$PATH:$folder/bin
  ! conda_program >/dev/null || return 0
  say "installing micromamba in build/micromamba"
  python3 -m pip install --quiet --upgrade --target "$folder/client" 'py-rattler==0.30.*' ||
    die "this needs pip, or one of conda, mamba and micromamba"
  PYTHONPATH=$folder/client python3 - "$folder" <<'END'
import asyncio, sys, rattler
records = asyncio.run(rattler.solve(["conda-forge"], ["micromamba"], virtual_packages=rattler.VirtualPackage.detect()))
asyncio.run(rattler.install(records, sys.argv[1], show_progress=False))
END
}

# Runs the conda program without questions and without the user's other channels, and shows its output only if it fails.
#   run_conda create | install PREFIX PACKAGE...
run_conda() {
  local program output
  program=$(conda_program) || die "this needs conda, mamba or micromamba; put one of them on the PATH"
  output=$("$program" "$1" --yes --prefix "$2" --override-channels --channel conda-forge "${@:3}" 2>&1 </dev/null) &&
    return 0
  tail -n 20 <<<"$output" >&2
  die "$(basename "$program") could not install the dependencies"
}

# has_packages PREFIX PACKAGE...
has_packages() {
  local package records
  for package in "${@:2}"; do
    records=("$1/conda-meta/${package%%[=<>]*}"-[0-9]*.json)
    [ -e "${records[0]}" ] || return 1
  done
}

install_environment() {
  local root prefix packages
  root=$(concerto_root)
  prefix=$root/build/environment
  mapfile -t packages < <(sed -nE '/^dependencies:/,$s/^  - ([^ ]+).*/\1/p' "$root/environment.yml")
  if cmp -s "$root/environment.yml" "$prefix/environment.yml" && has_packages "$prefix" "${packages[@]}"; then
    say "the dependencies are in build/environment"
  elif [ -e "$prefix/environment.yml" ]; then
    say "updating build/environment, because it differs from environment.yml"
    run_conda install "$prefix" "${packages[@]}"
    cp "$root/environment.yml" "$prefix"
  elif uses_conda; then
    say "the dependencies are in the active environment $CONDA_PREFIX"
  else
    conda_program >/dev/null || die "this needs conda, mamba or micromamba; put one of them on the PATH"
    say "installing the compiler and the libraries from conda-forge in build/environment (a download of about 400 MB)"
    rm -rf "$prefix"
    run_conda create "$prefix" "${packages[@]}"
    rm -f "$root"/build/*/CMakeCache.txt  # They name the libraries that were found before.
    cp "$root/environment.yml" "$prefix"
    activate_environment
  fi
}

# Adds nvcc, cuBLAS and NCCL to the environment in use, unless there is an nvcc that accepts its compiler. Most drivers
# can run CUDA 12.
install_cuda_in_environment() {
  uses_conda || return 0
  [[ ! $(nvcc_release) =~ ^(12\.[4-9]|1[3-9]) ]] || return 0
  say "installing the CUDA toolkit from conda-forge in $CONDA_PREFIX (a download of about 1 GB)"
  run_conda install "$CONDA_PREFIX" cuda-version=12.9 cuda-nvcc libcublas-dev nccl
  export CUDACXX=$CONDA_PREFIX/bin/nvcc
}

# Installs a program for link_tool.
#   create_conda_tool FOLDER PACKAGE
create_conda_tool() (run_conda create "$1" "$2" 2>/dev/null)
