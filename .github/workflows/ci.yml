# Runs the CI tier on the platform that the project is developed on. The container has no Docker
# daemon, so the Docker tests are skipped. This workflow has not run on a hosted service yet.
name: CI
on: [push, pull_request]
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 60 # The budget is 25 minutes, without the installation of packages.
    container:
      image: debian:12
      options: --init # The tests need an init process that reaps orphans.
    steps:
      - uses: actions/checkout@v4
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            build/log
            build/dev/tests/chaos-failures
