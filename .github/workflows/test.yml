# Each job is a step of .ci/run. tests/test_shards.py checks that none is missing.
name: test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  run:
    strategy:
      fail-fast: false
      matrix:
        step: [user, pip, checks, root, components, clusters, compose, journey]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0, persist-credentials: false}  # the journey starts from the previous release
      - uses: ./.github/actions/prepare
      - run: sudo .ci/run ${{ matrix.step }} --record-times=build/results/times.jsonl --junitxml=build/results/junit.xml
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: ${{ matrix.step }}
          path: build/results
          if-no-files-found: ignore
