# Searches for new bugs every night. The tiers of tests always use the same seeds, so that they
# fail only because of a change. This workflow uses seeds that no earlier run has used.
name: nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  properties:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    env:
      PROPERTY_SEED: ${{ github.run_number }}000
    steps:
      # Some tests compare with the released versions in the git history.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm
      # A test that lacks a program is skipped, which fails a run in CI.
      - run: .ci/install helm
      - run: .ci/install pglite
      - run: sudo .ci/install prometheus
      - run: npm ci
      - name: Run the property tests with PROPERTY_SEED=${{ env.PROPERTY_SEED }}
        run: npx vitest run --project quick --project full

  fault-plans:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        kind:
          - sim
          - sim-storage
          - sim-beyond
          - sim-membership
          - sim-mixed
          - sim-shaped
          - sim-life
          - sim-groups
          - sim-held
          - sim-combined
          - sim-fabric
          - sim-timers
          - sim-mistakes
          - sim-kafka
          - sim-streams
          - sim-consumers
          - sim-zones
          - sim-backup
          - sim-journal
          - sim-quotas
    env:
      KIND: ${{ matrix.kind }}
      # Each run has its own range of 100,000 seeds.
      FIRST_SEED: ${{ github.run_number }}00000
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm
      - run: npm ci
      - run: npx quorate chaos sim --kind "$KIND" --first-seed "$FIRST_SEED" --minutes 30
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failing-plans-${{ matrix.kind }}
          path: failing-plan-*.json
          if-no-files-found: ignore

  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm
      - run: npm ci
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq kcat
      - run: npx quorate chaos run --soak --seed "$GITHUB_RUN_NUMBER" --report soak.html
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: soak-report
          path: soak.html
          if-no-files-found: ignore

  long:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache-dependency-path: cluster-tests/kafka/suites/go.sum
      - uses: actions/setup-python@v6
        with:
          python-version: '3.15'
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: npm ci
      - run: sudo .ci/install packages
      - run: .ci/install kafka
      - run: .ci/install applications
      - run: .ci/install nats
      - run: .ci/install runtimes
      - run: .ci/install generators
      - run: .ci/install helm
      - run: .ci/install site
      - run: .ci/install frameworks
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/install python
      - run: .ci/install stores
      - run: sudo env "PATH=$PATH" .ci/install containers
      # The tests create cgroups and network namespaces, which needs root. They build the image from npm's cache.
      - name: Run the long tier as root
        run: |
          sudo git config --system --add safe.directory '*'
          sudo env "PATH=$PATH" CI=true "npm_config_cache=$HOME/.npm" npm run test:long
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failing-plans-long
          path: failing-plan-*.json
          if-no-files-found: ignore

  kafka-suites:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache-dependency-path: cluster-tests/kafka/suites/go.sum
      - run: npm ci
      - run: sudo .ci/install packages
      - run: .ci/install kafka
      # The suites run in a network namespace, which needs root.
      - run: sudo env "PATH=$PATH" npm run kafka-suites -- --kafka
      - run: sudo env "PATH=$PATH" npm run kafka-suites
      - run: sudo chmod -R a+rX /tmp/quorate-kafka-suites-*
        if: failure()
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: kafka-suites-logs
          path: /tmp/quorate-kafka-suites-*/**/*.log
          if-no-files-found: ignore
