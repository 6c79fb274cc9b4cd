#!/usr/bin/env bash
# Builds the Dockerfile in a directory, and gives the image to the node of tests/cluster.sh. It can use k6:1 and tminus-k6:1.
#
# usage: tests/bake.sh NAME:TAG DIRECTORY
set -euo pipefail
buildah=(buildah --root /run/images --storage-driver overlay)
archive=$(mktemp)
trap 'rm "$archive"' EXIT
"${buildah[@]}" bud --isolation chroot --pull-never --tag "$1" "$2"
"${buildah[@]}" push --disable-compression "$1" "docker-archive:$archive:$1"
ctr --namespace k8s.io images import "$archive"
