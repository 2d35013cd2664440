# Runs the project's own scripts on the machines of a public forge, and the official Wireshark for Windows and macOS with the plugin.
# A tag starting with v makes a release, if the jobs with fixed versions pass. The others depend on what Debian unstable, Arch, wireshark.org,
# Homebrew and the database of advisories have that day, so they do not block it.
name: Test and release
on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
permissions:
  contents: read

jobs:
  # A pull request gets only this job, `ubuntu`, `licenses` and `advisories`. The others take hours.
  pull-request:
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    container: {image: "rust:1.100-bookworm", options: --privileged} # as for `linux`
    steps:
      - uses: actions/checkout@v7
      - uses: astral-sh/setup-uv@v10.4.2
      - run: uv python install && dirname "$(uv python find)" >> "$GITHUB_PATH"
      - run: rustup component add clippy rustfmt
      - run: .ci/run

  # All tests. This also writes what the plugin and kraftshark print on Linux, with which Windows and macOS are compared.
  linux:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    # The tests of cost have numbers only for this Rust and for Debian 12's Wireshark (tests/instructions.txt).
    container: {image: "rust:1.100-bookworm", options: --privileged}
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
      - uses: astral-sh/setup-uv@v10.4.2
      - run: uv python install && dirname "$(uv python find)" >> "$GITHUB_PATH" # the version in .python-version
      - uses: actions/setup-java@v6
        with: {distribution: temurin, java-version: "25"}
      - run: rustup component add clippy rustfmt rust-src && rustup target add aarch64-unknown-linux-gnu
      - run: .ci/run lint test gui spark bench sweeps fuzz no-plugin installed 4.0 4.4 arm64 windows
        env: {KRAFT_CHROOTS: target/chroots}
      - uses: actions/upload-artifact@v7
        with: {name: texts-stable, path: target/chroots/texts}

  # Wireshark 4.2, with the two commands of the README.
  ubuntu:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install 1.100 && rustup default 1.100
      - run: ./install.sh
      - run: ./install.sh --test --long

  # deny.toml has the rules of these two jobs.
  licenses:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - uses: EmbarkStudios/cargo-deny-action@v2
        with: {rust-version: "1.100", arguments: --locked, command: check licenses}

  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - uses: EmbarkStudios/cargo-deny-action@v2
        with: {rust-version: "1.100", arguments: --locked, command: check advisories}

  unstable:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    container: {image: "rust:1.100-bookworm", options: --privileged}
    steps:
      - run: apt-get update # the chroot gets its mirror from these lists
      - uses: actions/checkout@v7
      - run: .ci/matrix 4.6
        env: {KRAFT_CHROOTS: target/chroots}
      - uses: actions/upload-artifact@v7
        with: {name: texts-unstable, path: target/chroots/texts, if-no-files-found: error}

  # Wireshark 5.0, which Debian does not have yet.
  arch:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    container: "archlinux:latest"
    steps:
      - run: pacman --sync --refresh --sysupgrade --noconfirm git python
      - uses: actions/checkout@v7
      - run: ./install.sh
      - run: ./install.sh --test --long
      - run: python3 .ci/compare.py write target/texts/5.0 && python3 .ci/compare.py write-reports target/texts/5.0
      - uses: actions/upload-artifact@v7
        with: {name: texts-arch, path: target/texts, if-no-files-found: error}

  # All archives are built from these headers.
  headers:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - run: packaging/headers target/headers
      - uses: actions/upload-artifact@v7
        with: {name: headers, path: target/headers}

  # The archive is built with an old glibc, so that it runs on most systems.
  linux-archive:
    needs: headers
    runs-on: ubuntu-24.04
    container: "rust:1.100-bookworm"
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: headers, path: target/headers}
      - run: rustup component add llvm-tools
      - run: packaging/release linux target/headers/*
      - uses: actions/upload-artifact@v7
        with: {name: files-linux, path: target/release-files}

  windows-archive:
    needs: headers
    runs-on: ubuntu-24.04
    container: "rust:1.100-trixie"
    steps:
      - run: rustup component add rust-src
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: headers, path: target/headers}
      - run: packaging/release windows target/headers/4.4 target/headers/4.6 target/headers/5.0
      - uses: actions/upload-artifact@v7
        with: {name: files-windows, path: target/release-files}

  static:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    container: "rust:1.100-trixie"
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends gcc-aarch64-linux-gnu libc6-dev-arm64-cross
      - run: rustup component add llvm-tools && rustup target add aarch64-unknown-linux-gnu
      - uses: actions/checkout@v7
      - run: packaging/static aarch64
      - run: KRAFT_PROFILE=target/static/files/kraftshark.profdata packaging/static
      - uses: actions/upload-artifact@v7
        with: {name: files-static, path: target/static/files}

  windows:
    needs: [linux, unstable, arch, windows-archive]
    if: ${{ !cancelled() && needs.linux.result == 'success' && needs.windows-archive.result == 'success' }}
    runs-on: windows-2022
    strategy:
      fail-fast: false
      matrix: {wireshark: ["4.4", "4.6", "5.0"]}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: files-windows, path: target/files}
      - uses: actions/download-artifact@v8
        with: {path: target/texts, pattern: "texts-*", merge-multiple: true}
      # The version must be the one on Linux, and only Wireshark's own archive has every release.
      - run: |
          $version = Get-Content target/texts/${{ matrix.wireshark }}/version
          Invoke-WebRequest "https://www.wireshark.org/download/win64/all-versions/Wireshark-$version-x64.exe" -OutFile target/setup.exe
          exit (Start-Process target/setup.exe -ArgumentList /S -Wait -PassThru).ExitCode
      - run: unzip target/files/*.zip -d target
        shell: bash
      - run: echo. | target\wireshark-kraft-windows\install.cmd
        shell: cmd
      - run: python .ci/compare.py check target/texts/${{ matrix.wireshark }} "C:/Program Files/Wireshark/tshark.exe"
        env: {PYTHONUTF8: 1}
      # Finds the command as a new terminal does: by the PATH that the installer has saved.
      - run: |
          $env:PATH += ';' + [Environment]::GetEnvironmentVariable('Path', 'User')
          python .ci/compare.py check-reports target/texts/${{ matrix.wireshark }}
        env: {PYTHONUTF8: 1}

  # The archive is uploaded before the steps that depend on the day's versions of Wireshark in Homebrew and Arch.
  macos:
    needs: [headers, linux, arch]
    if: ${{ !cancelled() && needs.headers.result == 'success' && needs.linux.result == 'success' }}
    runs-on: ${{ matrix.machine }}
    strategy:
      fail-fast: false
      matrix: {machine: [macos-15, macos-15-intel]}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: headers, path: target/headers}
      - uses: actions/download-artifact@v8
        with: {path: target/texts, pattern: "texts-*", merge-multiple: true}
      - run: rustup toolchain install 1.100 && rustup default 1.100
      - run: brew install pkgconf glib
      - run: packaging/macos/build target/headers/*
      - run: unzip target/release-files/*.zip -d target
      - run: python3 .ci/compare.py check-reports target/texts/4.4 target/wireshark-kraft-macos/kraftshark
      - uses: actions/upload-artifact@v7
        with: {name: "files-${{ matrix.machine }}", path: target/release-files}
      - run: brew install --cask wireshark-app
      - run: sh target/wireshark-kraft-macos/install.sh
      - run: python3 .ci/compare.py check target/texts/5.0 /Applications/Wireshark.app/Contents/MacOS/tshark

  release:
    # It waits for macos, whose files it includes if they exist.
    needs: [linux, ubuntu, licenses, linux-archive, windows-archive, static, macos]
    if: >-
      !cancelled() && startsWith(github.ref, 'refs/tags/') && needs.linux.result == 'success' && needs.ubuntu.result == 'success'
      && needs.linux-archive.result == 'success' && needs.windows-archive.result == 'success' && needs.static.result == 'success'
      && needs.licenses.result == 'success'
    runs-on: ubuntu-24.04
    permissions: {contents: write}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {path: files, pattern: "files*", merge-multiple: true}
      - run: cd files && sha256sum -- *kraft* > SHA256SUMS
      - run: git fetch --tags --force # the tag's message has the release notes
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-from-tag files/*
        env: {GH_TOKEN: "${{ github.token }}"}
