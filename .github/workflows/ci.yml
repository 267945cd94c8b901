# Runs make ci for each push, and make ci-long each night. The runner has no Apache Kafka, so the tests that need it are skipped.
name: ci
on:
  push:
    branches: ["**"]
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # The set-up installs Debian's packages. The chaos tests need the right to create namespaces and to mount.
    container:
      image: debian:12
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates curl git libicu72 make procps
      - uses: actions/checkout@v5
        with:
          # The upgrade test builds an old commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-dotnet@v5
        with:
          global-json-file: global.json
      # Debian 12 has Node.js 18, which is too old for the console's tests.
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Test
        env:
          TARGET: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 'ci-long' || 'ci' }}
        run: |
          git config --global --add safe.directory "$PWD"
          make "$TARGET"
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: results
          path: |
            artifacts/test-results
            artifacts/chaos/**/*.log
            artifacts/chaos/**/history.jsonl
