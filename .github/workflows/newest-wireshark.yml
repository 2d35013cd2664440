# Arch has a new version of Wireshark within days, so this shows early whether the plugin works with it.
# No release depends on this workflow.
name: Newest Wireshark
on:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  arch:
    runs-on: ubuntu-24.04
    container: "archlinux:latest"
    steps:
      - run: pacman --sync --refresh --sysupgrade --noconfirm git
      - uses: actions/checkout@v7
      - run: ./install.sh --test --long
