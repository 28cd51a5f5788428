# The long run: each night, by hand, and before a release.
name: long
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read

jobs:
  long:
    runs-on: ubuntu-24.04
    timeout-minutes: 320
    steps:
      - uses: actions/checkout@v7
        with:
          # The tests of upgrades build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # Root may install programs, mount small disks and make network namespaces.
      - run: sudo env "PATH=$PATH" sh -c 'git config --global safe.directory "$PWD" && .ci/long'
