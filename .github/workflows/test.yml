# Runs the quick and the full tier of tests. The release workflow calls this one before it publishes anything.
name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      # Node 20 is the oldest version that can run `npm ci`, which installs the Node 26 that the tests use.
      - uses: actions/setup-node@v5
        with:
          node-version: 20
          cache: npm
      - run: npm ci
      - run: npm test

  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    steps:
      # The upgrade tests take the released versions from the git history.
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
          cache-dependency-path: |
            .ci/install
            cluster-tests/stock-clients/go/go.sum
      - uses: actions/setup-python@v6
        with:
          python-version: '3.15'
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: .ci/install nats
      - run: .ci/install pglite
      - run: .ci/install runtimes
      - run: sudo .ci/install prometheus
      - run: sudo .ci/install packages
      - run: .ci/install schemathesis
      - run: .ci/install helm
      - run: npm ci
      - run: .ci/install kafka
      - run: .ci/install ruff
      - run: .ci/install python
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/install stores
      - run: .ci/lint
      # The tests of full disks mount a small file system, which needs root.
      - name: Run the full tier as root
        run: |
          sudo git config --system --add safe.directory '*'
          sudo env "PATH=$PATH" CI=true npm run test:full
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failing-plans
          path: failing-plan-*.json
          if-no-files-found: ignore
