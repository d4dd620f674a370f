name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - name: Compare the tag with the version
        run: |
          version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml | head -n 1)
          [ "$GITHUB_REF_NAME" = "v$version" ] || { echo "the tag must be v$version" >&2; exit 1; }

  check:
    needs: version
    uses: ./.github/workflows/check.yml

  advisories:
    needs: version
    uses: ./.github/workflows/advisories.yml

  release:
    needs: [check, advisories]
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      image: rust:1.100-bookworm
      # podman builds the container image.
      options: --privileged
    steps:
      - uses: actions/checkout@v7
      - uses: azure/setup-helm@v5
      - run: git config --global --add safe.directory "$PWD"
      - run: tools/release
      - uses: actions/upload-artifact@v7
        with:
          name: downloads
          path: target/downloads
