name: Packages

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
  packages:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, architecture: x86_64, platform: amd64 }
          - { runner: ubuntu-24.04-arm, architecture: aarch64, platform: arm64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: sudo apt-get update && sudo apt-get install -y bash-static busybox-static ca-certificates maven openjdk-17-jdk-headless
      - run: cargo xtask package
      - run: python3 tests/packages/smoke.py target/packages/dohle
      - name: Write the checksums
        working-directory: target/packages
        run: |
          # An artifact keeps neither modes nor links.
          tar --remove-files -cf ../${{ matrix.platform }}.tar container
          sha256sum -- * > ../SHA256SUMS
          mv ../SHA256SUMS .
      - uses: actions/upload-artifact@v4
        with:
          name: dohle-${{ github.ref_name }}-linux-${{ matrix.architecture }}
          path: target/packages
      - uses: actions/upload-artifact@v4
        with:
          name: context-${{ matrix.platform }}
          path: target/${{ matrix.platform }}.tar
          retention-days: 1

  image:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          pattern: context-*
          merge-multiple: true
      - name: Build one image for both architectures
        run: |
          for platform in amd64 arm64; do tar --one-top-level -xpf $platform.tar; done
          packaging/container/multi-platform.sh "dohle:${GITHUB_REF_NAME#v}" dohle-image.tar amd64=amd64/container arm64=arm64/container
          sha256sum dohle-image.tar > SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: dohle-${{ github.ref_name }}-image
          path: |
            dohle-image.tar
            SHA256SUMS
