# The compiler and the libraries for building and testing Concerto on any Linux with glibc 2.28 or later, without root.
# scripts/quickstart and scripts/test create this environment if they cannot use apt. See docs/installing.md.
name: concerto
channels:
  - conda-forge
dependencies:
  # Tools.
  - gxx=16
  - binutils
  - sysroot_linux-64=2.28  # On Arm, this has no effect, and conda follows the machine's glibc.
  - cmake>=4.4
  - make
  - ninja
  - pkg-config
  - python=3.12
  - pip
  # Libraries, which packaging/wheel/make-toolchain installs too. Those with a changing API stay at the tested series.
  - bzip2
  - cli11=2
  - fmt=12
  - libboost-headers=1.91
  - libcurl
  - libhwy=1.4
  - liblzma-devel
  - libpq
  - libsqlite
  - libutf8proc
  - libzip
  - nlohmann_json=3
  - openssl=3
  - simdjson=4
  - spdlog=1.17
  - tomlplusplus=3
  - xxhash
  - zlib
  - zstd
  # Tests and benchmarks.
  - benchmark
  - ccache
  - curl
  - git
  - gmock
  - gtest
  - help2man
  - libboost-devel
  - lld
  - pyyaml
