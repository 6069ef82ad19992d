# Runs the CI tier on the platform that the project is developed on, and the default tier on current
# systems. The containers have no Docker daemon, so the Docker tests are skipped. This workflow has
# not run on a hosted service yet.
name: CI
on: [push, pull_request]
permissions:
  contents: read
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {image: "debian:12", command: .ci/run}
          - {image: "debian:13", command: tools/test.sh}
          - {image: "ubuntu:26.04", command: tools/test.sh}
    runs-on: ubuntu-latest
    timeout-minutes: 60 # The budget is 25 minutes, without the installation of packages.
    container:
      image: ${{ matrix.image }}
      options: --init # The tests need an init process that reaps orphans.
    steps:
      - uses: actions/checkout@v4
      - run: ${{ matrix.command }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: |
            build/log
            build/dev/tests/chaos-failures
