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
layout=$(mktemp -d)
trap 'rm -rf "$layout"; podman manifest rm "$list"' EXIT
for platform in "${@:3}"; do
    podman build --format docker --layers=false --platform "linux/${platform%%=*}" --manifest "$list" "${platform#*=}"
done

# Podman's own OCI archive would convert the images to a format without health checks. So the layout is written here, around Docker's format.
blobs=$layout/blobs/sha256
mkdir -p "$blobs"
podman manifest push --all --format v2s2 "$list" "dir:$blobs"
rm "$blobs/version"
for manifest in "$blobs"/*.manifest.json; do mv "$manifest" "${manifest%.manifest.json}"; done
digest=$(sha256sum <"$blobs/manifest.json" | cut -d' ' -f1)
mv "$blobs/manifest.json" "$blobs/$digest"
echo '{"imageLayoutVersion": "1.0.0"}' >"$layout/oci-layout"
cat >"$layout/index.json" <<INDEX
{"schemaVersion": 2, "manifests": [{"mediaType": "application/vnd.docker.distribution.manifest.list.v2+json",
  "digest": "sha256:$digest", "size": $(wc -c <"$blobs/$digest"),
  "annotations": {"io.containerd.image.name": "docker.io/library/$name", "org.opencontainers.image.ref.name": "$name"}}]}
INDEX
tar -C "$layout" -cf "$archive" oci-layout index.json blobs
