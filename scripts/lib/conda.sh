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
  run_pip install --quiet --upgrade --target "$folder/client" 'py-rattler==0.30.*' ||
    die "this needs pip, or one of conda, mamba and micromamba"
  PYTHONPATH=$folder/client python3 - "$folder" <<'END'
import asyncio, os, sys, rattler
records = asyncio.run(rattler.solve(["conda-forge"], ["micromamba"], virtual_packages=rattler.VirtualPackage.detect()))
asyncio.run(rattler.install(records, sys.argv[1], show_progress=False))
os._exit(0)  # The threads of rattler can abort the process while Python shuts down.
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

# Whether the compiler and CMake in use are recent enough. CMakeLists.txt and cmake/dependencies.cmake ask for the same.
has_toolchain() {
  local gcc cmake
  gcc=$("${CXX:-g++}" -dumpversion 2>/dev/null) && cmake=$(cmake --version 2>/dev/null | sed -n '1s/.* //p') &&
    [ "${gcc%%.*}" -ge 16 ] && printf '%s\n' 4.4 "$cmake" | sort --version-sort --check=quiet
}

# Fills FOLDER such that programs linked with -LFOLDER use an older libstdc++ at run time, and get the newer functions of
# this compiler statically. A second copy of the locale facets would crash, so code that needs one must fail to link.
#   link_to_older_runtime FOLDER COMPILER_PREFIX OLDER_LIBRARY
link_to_older_runtime() {
  cp "$("$2-g++" -print-file-name=libstdc++.a)" "$1"
  "$2-ar" d "$1/libstdc++.a" {,cxx11-}{,w}locale-inst.o
  echo "INPUT($3 -l:libstdc++.a)" >"$1/libstdc++.so"
  # The compiler would write the path of its own libraries into every program.
  sed -i "s|%{!static:-rpath [^}]*}||" "$("$2-g++" -print-file-name=specs)"
}

# Installs GCC and CMake in build/toolchain, for use with the system's C library and the packages of apt.
install_toolchain() {
  local folder name driver multiarch flags
  folder=$(concerto_root)/build/toolchain
  [ -z "${CXX:-}" ] || die "CXX is $CXX, but Concerto needs GCC 16 and CMake 4.4; unset CXX to have both installed"
  provide_conda_program
  say "installing GCC 16 and CMake from conda-forge in build/toolchain, because this system's are older"
  rm -rf "$folder"
  run_conda create "$folder/gcc" "gxx_impl_linux-$(uname -m | sed s/x86_64/64/)=16"
  run_conda create "$folder/cmake" 'cmake>=4.4'
  mkdir "$folder/bin" "$folder/link"
  driver=$folder/gcc/bin/$(uname -m)-conda-linux-gnu
  multiarch=$(uname -m)-linux-gnu

  # Programs use the system's libstdc++, because Python may load it before them. They then also run without this folder.
  link_to_older_runtime "$folder/link" "$driver" "/usr/lib/$multiarch/libstdc++.so.6"
  flags=(--sysroot=/ "-B/usr/lib/$multiarch" -idirafter "/usr/include/$multiarch" "-L$folder/link"
    "-Wl,--exclude-libs,libstdc++.a")
  for name in cc c++ gcc g++; do
    printf '#!/usr/bin/env bash\nexec %s"$@"\n' "$(printf '%q ' "$driver-$name" "${flags[@]}")" >"$folder/bin/$name"
    chmod +x "$folder/bin/$name"
  done
  ln -s "$folder"/cmake/bin/{cmake,cpack,ctest} "$folder/bin"
  rm -f "$folder"/../*/CMakeCache.txt  # They name the compiler that was found before.
  say "to use them outside the scripts, run: export PATH=\"$folder/bin:\$PATH\" CXX=g++"
}

# Whether there is an nvcc, and a compiler that it accepts.
has_usable_nvcc() {
  has_nvcc && "$(concerto_root)/scripts/lib/cuda_host_compiler" "${CUDACXX:-nvcc}" "${CUDAHOSTCXX:-${CXX:-g++}}" &>/dev/null
}

# With a conda environment in use, installs nvcc, cuBLAS and NCCL, unless there is an nvcc that accepts one of the
# compilers. Most drivers can run CUDA 12. Its nvcc needs an older g++, so these two go to build/cuda.
install_cuda_in_environment() {
  if ! uses_conda || has_usable_nvcc; then return 0; fi
  local root
  root=$(concerto_root)
  say "installing the CUDA toolkit from conda-forge in build/cuda (a download of about 1 GB)"
  run_conda create "$root/build/cuda" cuda-version=12.9 cuda-nvcc libcublas-dev gxx=14 sysroot_linux-64=2.28
  run_conda install "$CONDA_PREFIX" cuda-version=12.9 cuda-cudart-dev libcublas nccl  # Programs find them here.
  export CUDACXX=$root/build/cuda/bin/nvcc
}

# Installs a program for link_tool.
#   create_conda_tool FOLDER PACKAGE
create_conda_tool() (run_conda create "$1" "$2" 2>/dev/null)
