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
        cuda: ["12.9", "13.0"]
    runs-on: ${{ matrix.runner }}
    container: debian:12
    timeout-minutes: 240
    steps:
      - run: apt-get update && apt-get install -y bzip2 ca-certificates dpkg-dev git ninja-build pkgconf python3-dev python3-venv
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install the CUDA toolkit
        run: |
          micromamba create --yes --override-channels --channel conda-forge --prefix /opt/cuda \
            cuda-version=${{ matrix.cuda }} cuda-nvcc-impl cuda-cudart-dev libcublas-dev
          echo CUDACXX=/opt/cuda/bin/nvcc >>"$GITHUB_ENV"
          echo CONCERTO_CUDA=ON >>"$GITHUB_ENV"
      - run: scripts/build-wheel dist
      - name: Test the wheel and its extra gpu
        run: |
          python3 -m venv trial && trial/bin/pip install "$(echo dist/*.whl)[gpu]"
          trial/bin/python python/tests/first_steps.py
          trial/bin/python python/tests/first_steps.py --gpu-libraries
      - uses: actions/upload-artifact@v4
        with:
          name: wheel-${{ matrix.runner }}-cuda${{ matrix.cuda }}
          path: dist/*.whl
