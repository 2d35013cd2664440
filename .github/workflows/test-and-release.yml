# Runs the project's own scripts on the machines of a public forge, and the official Wireshark for Windows and macOS with the plugin.
# A tag starting with v makes a release, if the jobs with fixed versions pass. The others depend on what Debian unstable, Chocolatey
# and Homebrew offer that day, so they do not block it.
name: Test and release
on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
permissions:
  contents: read

jobs:
  # A pull request gets only this job and `ubuntu`. The others take hours.
  pull-request:
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    container: {image: "rust:1.95-bookworm", options: --privileged} # as for `linux`
    steps:
      - uses: actions/checkout@v4
      - run: rustup component add clippy rustfmt
      - run: .ci/run

  # All tests. This also writes what the plugin and kraftshark print on Linux, with which Windows and macOS are compared.
  linux:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    # The tests of cost have numbers only for this Rust and for Debian 12's Wireshark (tests/instructions.txt).
    container: {image: "rust:1.95-bookworm", options: --privileged}
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: rustup component add clippy rustfmt
      - run: .ci/run lint test gui spark sweeps fuzz no-plugin installed 4.0 4.4 windows
        env: {KRAFT_CHROOTS: target/chroots}
      - uses: actions/upload-artifact@v4
        with: {name: texts-stable, path: target/chroots/texts}

  # Wireshark 4.2, with the two commands of the README.
  ubuntu:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - run: ./install.sh
      - run: ./install.sh --test

  unstable:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    container: {image: "debian:12", options: --privileged}
    steps:
      - run: apt-get update && apt-get install --yes git ca-certificates
      - uses: actions/checkout@v4
      - run: .ci/matrix 4.6
        env: {KRAFT_CHROOTS: target/chroots}
      - uses: actions/upload-artifact@v4
        with: {name: texts-unstable, path: target/chroots/texts, if-no-files-found: error}

  # What a release has for Linux and Windows. It only has Wireshark 4.6 if its tests have passed.
  files:
    needs: unstable
    if: ${{ !cancelled() && github.event_name == 'push' }}
    runs-on: ubuntu-24.04
    container: {image: "debian:12", options: --privileged}
    steps:
      - run: apt-get update && apt-get install --yes git ca-certificates
      - uses: actions/checkout@v4
      - run: packaging/release target/files 4.0 4.4 ${{ needs.unstable.result == 'success' && '4.6' || '' }}
      - uses: actions/upload-artifact@v4
        with: {name: files, path: target/files}

  windows:
    needs: [linux, unstable, files]
    if: ${{ !cancelled() && needs.linux.result == 'success' && needs.files.result == 'success' }}
    runs-on: windows-2022
    strategy:
      fail-fast: false
      matrix: {wireshark: ["4.4", "4.6"]}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: {name: files, path: target/files}
      - uses: actions/download-artifact@v4
        with: {path: target/texts, pattern: "texts-*", merge-multiple: true}
      - run: choco install wireshark --yes --no-progress --version (Get-Content target/texts/${{ matrix.wireshark }}/version)
      - run: unzip target/files/*.zip -d target
        shell: bash
      - run: echo. | target\wireshark-kraft\install.cmd
        shell: cmd
      - run: python .ci/compare.py check target/texts/${{ matrix.wireshark }} "C:/Program Files/Wireshark/tshark.exe"
        env: {PYTHONUTF8: 1}
      # Finds the command as a new terminal does: by the PATH that the installer has saved.
      - run: |
          $env:PATH += ';' + [Environment]::GetEnvironmentVariable('Path', 'User')
          python .ci/compare.py check-reports target/texts/${{ matrix.wireshark }}
        env: {PYTHONUTF8: 1}

  # Homebrew's package wireshark has the headers, and cannot be installed together with the official program.
  macos:
    needs: unstable
    runs-on: ${{ matrix.machine }}
    strategy:
      fail-fast: false
      matrix: {machine: [macos-15, macos-15-intel]}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: {name: texts-unstable, path: target/texts}
      - run: brew install pkgconf wireshark
      - run: packaging/macos/build
      - run: brew uninstall wireshark && brew install --cask wireshark-app
      - run: unzip target/macos/*.zip -d target && sh target/wireshark-kraft/install.sh
      - run: python3 .ci/compare.py check target/texts/4.6 /Applications/Wireshark.app/Contents/MacOS/tshark
      - run: python3 .ci/compare.py check-reports target/texts/4.6 ~/.local/bin/kraftshark
      - uses: actions/upload-artifact@v4
        with: {name: "files-${{ matrix.machine }}", path: target/macos/*.zip}

  release:
    # It waits for macos, whose files it includes if they exist.
    needs: [linux, ubuntu, files, macos]
    if: >-
      !cancelled() && startsWith(github.ref, 'refs/tags/')
      && needs.linux.result == 'success' && needs.ubuntu.result == 'success' && needs.files.result == 'success'
    runs-on: ubuntu-24.04
    permissions: {contents: write}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: {path: files, pattern: "files*", merge-multiple: true}
      - run: cd files && sha256sum -- *kraft* > SHA256SUMS
      - run: git fetch --tags --force # the tag's message has the release notes
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-from-tag files/*
        env: {GH_TOKEN: "${{ github.token }}"}
