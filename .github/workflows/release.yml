# Builds and smoke-tests every target on its own system. A tag also drafts a release with the files of the
# targets that passed, and names the others. Only x86-64 Linux is required.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: x86_64-unknown-linux-gnu, runner: ubuntu-24.04 }
          - { target: aarch64-unknown-linux-gnu, runner: ubuntu-24.04-arm }
          - { target: x86_64-apple-darwin, runner: macos-15-intel }
          - { target: aarch64-apple-darwin, runner: macos-15 }
          - { target: x86_64-pc-windows-msvc, runner: windows-2022 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    steps:
      - name: Keep line ends and the links to licences
        if: runner.os == 'Windows'
        run: |
          git config --global core.autocrlf false
          git config --global core.symlinks true
          git config --global core.longpaths true
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.12"
      - name: Install Rust
        run: |
          version="$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)"
          rustup toolchain install "$version" --profile minimal --no-self-update
          rustup default "$version"
      - name: Install build tools
        if: runner.os == 'Linux'
        run: scripts/bootstrap.sh --without-rocksdb
      - name: Test files, locks and the local socket
        run: cargo test --locked -p engram-platform --features async
      - name: Build the wheels and the archive
        run: scripts/dist.sh ${{ matrix.target }}
      - name: Install the wheels and run the README's examples
        run: python scripts/test_wheels.py target/dist
      - uses: actions/upload-artifact@v5
        with:
          name: ${{ matrix.target }}
          path: target/dist
          if-no-files-found: error

  draft:
    if: ${{ !cancelled() && github.ref_type == 'tag' }}
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v6
        with:
          path: built
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          mkdir dist && cd dist
          # One by one, because every target brings the client's wheel.
          find ../built -type f -exec cp {} . ';'
          has() { compgen -G "engram-*-$1.*" >/dev/null; }
          if ! has x86_64-linux; then
            echo "::error::The build for x86_64-linux failed, so there is no release."
            exit 1
          fi
          notes="See CHANGELOG.md."
          for system in aarch64-linux x86_64-darwin aarch64-darwin x86_64-windows; do
            has "$system" || notes+=" There are no files for $system, whose build or test failed."
          done
          sha256sum engram* >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "$notes" ./*
