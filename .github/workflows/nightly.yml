# Runs all suites each night. The suite `deep` tries new seeds each time, so it can fail although nothing has changed. The end of the log has
# the command that repeats each failed test.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # Some tests run earlier releases.
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: .ci/run --all

  # The two commands of README.md.
  laptops:
    strategy:
      fail-fast: false
      matrix:
        os: [windows-latest, macos-latest]
        command: [start, test]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci
      # After its last step, the demo reads commands.
      - run: echo /quit | npm ${{ matrix.command }}
        shell: bash
