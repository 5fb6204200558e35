name: Checks

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: checks-${{ github.ref }}
  cancel-in-progress: true

jobs:
  stages:
    runs-on: ubuntu-24.04
    # The stages need root on Debian 12, and start container engines, whose folders can't be on an overlay file system.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --cgroupns host --volume /tmp --volume /var/lib/containers
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/run

  build:
    uses: ./.github/workflows/build.yml
