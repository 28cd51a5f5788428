# Makes a release when a tag vVERSION is pushed. Started by hand, it tests and builds, and publishes nothing.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions: {}
defaults:
  run:
    shell: bash

jobs:
  long:
    uses: ./.github/workflows/long.yml
    permissions:
      contents: read

  # Each binary is built and tried on its own system. On Linux, Deno would not sign the one for Intel Macs.
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { system: linux-x64, runner: ubuntu-24.04 }
          - { system: linux-arm64, runner: ubuntu-24.04-arm }
          - { system: macos-x64, runner: macos-15-intel }
          - { system: macos-arm64, runner: macos-15 }
          - { system: windows-x64, runner: windows-2025 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # Before Deno 2.9.4, a binary for Windows may not start.
      - id: deno
        run: echo "version=$(.ci/deno_version)" >>"$GITHUB_OUTPUT"
      - uses: denoland/setup-deno@v2
        with:
          deno-version: ${{ steps.deno.outputs.version }}
      - name: Refuse a tag that differs from the version
        if: github.event_name == 'push'
        run: |
          version=$(jq -j .version package.json)
          [ "$GITHUB_REF_NAME" = "v$version" ] || { echo "the tag must be v$version, as in package.json"; exit 1; }
      - run: deno task compile --target ${{ matrix.system }}
      - run: deno task smoke dist/quartet-*-${{ matrix.system }}*
      - if: matrix.system == 'linux-x64'
        run: deno task package
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.system }}
          # One job also uploads the notices, the playground and the two tarballs.
          path: ${{ matrix.system == 'linux-x64' && 'dist/*.*' || format('dist/quartet-*-{0}*', matrix.system) }}
          if-no-files-found: error

  publish:
    needs: [long, build]
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: sha256sum -- * >"$RUNNER_TEMP/SHA256SUMS"
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes ./* "$RUNNER_TEMP/SHA256SUMS"
        env:
          GH_TOKEN: ${{ github.token }}
