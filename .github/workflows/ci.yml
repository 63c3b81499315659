# Each change passes the gate, and the package's tests on the newest Elixir. The weekly jobs run the long checks, and
# find what new releases of the libraries or of macOS have broken, and what the libraries' main branches will break.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  LANG: C.UTF-8

jobs:
  parts:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - id: list
        run: echo "names=$(node -p 'JSON.stringify(["rest", ...require("./tests/e2e/run").subjects()])')" >> "$GITHUB_OUTPUT"

  # Each folder of tests/e2e has a machine, and so has the rest of the gate.
  gate:
    needs: parts
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    env:
      PART: ${{ matrix.part }}
    container:
      image: debian:12
      # Tests wait until orphaned processes are gone, which needs an init. Chromium needs the shared memory.
      options: --init --shm-size 1g
    steps:
      # Without git, the checkout would be no clone. The checks read earlier commits.
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v6
        with: {fetch-depth: 0, persist-credentials: false}
      - run: .ci/run "$PART"

  # The gate has Debian's Elixir, which is older than Phoenix 1.8 allows.
  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: erlef/setup-beam@v1
        with: {otp-version: "> 0", elixir-version: "> 0"}
      - run: sh rel/setup.sh test
      - run: mix test
      - run: make e2e T="generated_app compat_project manual_exposed"

  more:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: debian:12
      # Some steps make network namespaces, build an image, or boot systemd.
      options: --init --shm-size 1g --privileged
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
      - uses: actions/checkout@v6
        with: {fetch-depth: 0, persist-credentials: false}
      - run: git config --global --add safe.directory "$PWD"
      # The job `libraries` runs the steps that need Hex.
      - run: HEX_OFFLINE=1 make test-more

  libraries:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      # 0: the releases of PhoenixGenApi, ToonEx and LiveDashboard that the manual names
      matrix: {newest: ["0", "1"]}
    env:
      NEWEST: ${{ matrix.newest }}
      CHROMIUM: /usr/bin/google-chrome
    services:
      postgres:
        image: postgres:15
        env: {POSTGRES_PASSWORD: postgres}
        ports: ["5432:5432"]
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0, persist-credentials: false}
      # PhoenixGenApi needs a newer Elixir than Debian 12 has.
      - uses: erlef/setup-beam@v1
        with: {otp-version: "28", elixir-version: "1.19"}
      - run: sh rel/setup.sh test
      # The guide to a typed API begins with Phoenix's generators.
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends esbuild postgresql-client
      - run: mix archive.install hex phx_new --force
        working-directory: ${{ runner.temp }}
      - run: make docs
      - run: make phoenix

  # Unreleased code may be at fault itself, so this job reports a failure as a warning.
  main-branches:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    continue-on-error: true
    env:
      DEPS_DIR: /tmp/main-branches
      CHROMIUM: /usr/bin/google-chrome
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: erlef/setup-beam@v1
        with: {otp-version: "28", elixir-version: "1.19"}
      - run: sh rel/setup.sh test
      - name: Get the main branches
        run: |
          for repository in phoenixframework/{phoenix,phoenix_live_view,phoenix_pubsub} elixir-plug/{plug,plug_crypto} \
            phoenixframework/{websock,websock_adapter} mtrudel/{bandit,thousand_island}; do
            folder="$DEPS_DIR/${repository#*/}"
            git clone --quiet --depth 1 "https://github.com/$repository" "$folder"
            echo "- $repository $(git -C "$folder" log -1 --format='%h of %cs')" >> "$GITHUB_STEP_SUMMARY"
          done
      - id: tests
        continue-on-error: true
        run: make phoenix PHOENIX=main GET_DEPS='mix deps.get'
      - if: steps.tests.outcome == 'failure'
        run: echo "::warning::make phoenix fails with the libraries' main branches" | tee -a "$GITHUB_STEP_SUMMARY"

  macos:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: macos-15
    timeout-minutes: 45
    env:
      LANG: en_US.UTF-8
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - run: brew install elixir pkgconf libwebsockets libuv jansson libnghttp2 openssl@3 libyaml
      - name: Run the self-test in a new project
        working-directory: ${{ runner.temp }}
        run: |
          mix new trial
          cd trial
          perl -pi -e 's/deps: deps\(\)/deps: [{:beamgate, path: "$ENV{GITHUB_WORKSPACE}"} | deps()]/' mix.exs
          mix compile
          mix beamgate.self_test
