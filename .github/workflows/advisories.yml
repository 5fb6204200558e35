# Advisories appear without any commit, so this checks the locked crates every day.
name: Advisories

on:
  schedule:
    - cron: "23 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  crates:
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - run: cargo install --locked cargo-deny@0.22.3
      - run: cargo deny --locked check advisories
