# The gate: `deno task ok` for each push and pull request.
name: ok
on:
  push:
    branches: ["**"]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ok-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ok:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # The gate runs without root, so it cannot install these programs itself.
      - run: sudo apt-get update -qq && sudo apt-get install -qq -y netcat-openbsd bsdutils curl jq python3 pyflakes3 mypy
      - run: .ci/run
