name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  release:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      image: rust:1.95-bookworm
      # podman builds the container image.
      options: --privileged
    steps:
      - uses: actions/checkout@v5
      - uses: azure/setup-helm@v4
      - run: git config --global --add safe.directory "$PWD"
      - run: tools/release
      - uses: actions/upload-artifact@v4
        with:
          name: downloads
          path: target/downloads
