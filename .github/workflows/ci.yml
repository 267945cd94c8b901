# Runs make ci for each push, without the tests that need Apache Kafka. Each night it fetches Kafka, and runs make ci-long and
# make release-test.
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
env:
  PRESENT_KAFKA: 4.4.0
  FORMER_KAFKA: 4.3.1
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON(github.event_name == 'push' && '["ci"]' || '["ci-long", "release-test"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # The set-up installs Debian's packages. The chaos tests need the right to create namespaces and to mount.
    container:
      image: debian:12
      options: --privileged --init
      # Podman cannot put its layers on those of Docker.
      volumes: [/var/lib/containers]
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
      - uses: actions/cache@v4
        if: matrix.target != 'ci'
        with:
          path: artifacts/kafka
          key: kafka-${{ env.PRESENT_KAFKA }}-${{ env.FORMER_KAFKA }}
      - name: Fetch Apache Kafka
        if: matrix.target != 'ci'
        run: |
          present=$(tests/setup/fetch-kafka "$PRESENT_KAFKA")
          former=$(tests/setup/fetch-kafka "$FORMER_KAFKA")
          printf '%s\n' "KAFKA_HOME=$present" "FORMER_KAFKA_HOME=$former" >>"$GITHUB_ENV"
      - name: Test
        env:
          TARGET: ${{ matrix.target }}
        run: |
          git config --global --add safe.directory "$PWD"
          make "$TARGET"
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: results-${{ matrix.target }}
          path: |
            artifacts/test-results
            artifacts/chaos/**/*.log
            artifacts/chaos/**/history.jsonl
