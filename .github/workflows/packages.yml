name: Packages

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: sudo apt-get update && sudo apt-get install -y bash-static busybox-static valgrind
      - run: cargo xtask package
      - name: Build the image, and write the checksums
        working-directory: target/packages
        shell: bash
        run: |
          docker build -t "dohle:${GITHUB_REF_NAME#v}" container
          docker save "dohle:${GITHUB_REF_NAME#v}" | gzip > dohle-image.tar.gz
          mkdir ../upload
          cp dohle dohle.debug ./*.deb ./*.tar.gz ../upload
          cd ../upload
          sha256sum dohle* > SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: dohle-${{ github.ref_name }}-linux-x86_64
          path: target/upload
