# Builds the sdist and the wheels of a release, and keeps them as artifacts. It publishes nothing.
# This workflow has been checked by actionlint, but it has not yet been run.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  sdist:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - run: pipx run build --sdist
      - run: pipx run twine check --strict dist/*
      - uses: actions/upload-artifact@v4
        with:
          name: sdist
          path: dist/*.tar.gz

  wheels:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container: debian:12
    timeout-minutes: 120
    steps:
      - run: apt-get update && apt-get install -y bzip2 ca-certificates cmake dpkg-dev git ninja-build pkgconf python3-dev python3-venv
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install the CUDA toolkit
        if: runner.arch == 'X64'
        run: |
          apt-get install -y curl
          curl -fsSLO https://developer.download.nvidia.com/compute/cuda/repos/debian12/x86_64/cuda-keyring_1.1-1_all.deb
          dpkg -i cuda-keyring_1.1-1_all.deb
          apt-get update && apt-get install -y cuda-nvcc-13-0 cuda-cudart-dev-13-0 cuda-documentation-13-0 libcublas-dev-13-0
          echo /usr/local/cuda/bin >>"$GITHUB_PATH"
          echo CONCERTO_CUDA=ON >>"$GITHUB_ENV"
      - run: scripts/build-wheel dist
      - run: python3 -m venv trial && trial/bin/pip install dist/*.whl && trial/bin/python python/tests/first_steps.py
      - uses: actions/upload-artifact@v4
        with:
          name: wheel-${{ matrix.runner }}
          path: dist/*.whl
