#!/usr/bin/env bash
# Writes one image for several architectures as an OCI archive, with Podman. Each CONTEXT is the folder `container` that `cargo xtask package`
# has made on that architecture. Nothing is emulated.
set -euo pipefail
if [ $# -lt 3 ]; then
    echo "usage: multi-platform.sh NAME:TAG ARCHIVE amd64=CONTEXT arm64=CONTEXT" >&2
    exit 2
fi
name=$1 archive=$2 list=localhost/dohle-platforms-$$

podman manifest create "$list"
trap 'podman manifest rm "$list"' EXIT
for platform in "${@:3}"; do
    podman build --format docker --platform "linux/${platform%%=*}" --manifest "$list" "${platform#*=}"
done
podman manifest push --all "$list" "oci-archive:$archive:$name"
