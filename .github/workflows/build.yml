# Builds and packs the programs on a native runner for each platform, installs them, and runs the demo.
name: Build

on:
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { processor: x86_64, runner: ubuntu-24.04 }
          - { processor: aarch64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    # The release's image takes its libraries from this system.
    container: rust:1.100-bookworm
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - name: Install the tools
        run: |
          git config --global --add safe.directory "$PWD"
          apt-get update
          apt-get install --yes python3-venv tzdata
          python3 -m venv /opt/tools
          /opt/tools/bin/pip install --requirement deploy/requirements.txt
          echo /opt/tools/bin >>"$GITHUB_PATH"
      - run: deploy/release --build ${{ matrix.processor }}
      - run: .ci/smoke dist
      - uses: actions/upload-artifact@v6
        with:
          name: linux-${{ matrix.processor }}
          path: dist/tombolo*

  macos:
    runs-on: macos-15
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.12"
      - run: rustup default 1.100
      - run: deploy/release
      - run: .ci/smoke dist
      - uses: actions/upload-artifact@v6
        with:
          name: macos-aarch64
          path: dist/tombolo*
