# Runs make ci for each pull request and each push to main, without the tests that require Apache Kafka, RabbitMQ or Qpid JMS.
# The nightly run installs them, and adds the long tests, the release steps, the comparisons, the frameworks, and the chart on kind.
name: ci
on:
  push:
    branches: [main]
  pull_request:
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
        target: ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request') && '["ci"]' || '["ci-long", "release-test", "compare", "compare-amqp", "frameworks"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # The setup installs Debian's packages. The chaos tests need the right to create namespaces and to mount.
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
      - uses: actions/setup-node@v5
        with:
          node-version: 26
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
          tests/setup/fetch-kafka "$PRESENT_KAFKA"
          tests/setup/fetch-kafka "$FORMER_KAFKA"
      - name: Install RabbitMQ, MinIO, Java and the clients
        if: matrix.target != 'ci'
        run: for tools in rabbitmq minio-server all; do src/packaging/install "$tools"; done
      - name: Fetch the JMS clients
        if: matrix.target == 'ci-long'
        run: apt-get install -y --no-install-recommends maven && mvn --batch-mode -f docs/examples/amqp10
      - name: Fetch the RocketMQ clients
        if: matrix.target == 'ci-long'
        run: mvn --batch-mode -f docs/examples/rocketmq
      - name: Test
        env:
          TARGET: ${{ matrix.target }}
          # For release-test. Other jobs run ci-long and the chart tests.
          STEPS: release image-test packages-test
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
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() && matrix.target == 'release-test' }}
        with:
          name: images
          path: artifacts/image/*-image-amd64.tar.xz
          retention-days: 1
  chart:
    needs: test
    if: ${{ !cancelled() && github.event_name != 'push' && github.event_name != 'pull_request' }}
    # Without a container, because kind needs the Docker of the machine. The runner has both.
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-dotnet@v5
        with:
          global-json-file: global.json
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/download-artifact@v4
        with:
          name: images
          path: artifacts/image
      - name: Install the same helm as the other jobs
        run: micromamba create -y -q -p "$PWD/artifacts/helm" -c conda-forge kubernetes-helm kubernetes-client
      - run: tests/setup/on-kind
