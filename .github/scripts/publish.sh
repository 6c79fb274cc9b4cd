#!/usr/bin/env bash
# Creates the release on GitHub, with the files of pack.sh. Needs GH_TOKEN.
#
# usage: .github/scripts/publish.sh TAG
set -euo pipefail
cd "$(dirname "$0")/../.."

tag=${1:?usage: .github/scripts/publish.sh TAG}
notes=$(.github/scripts/release-notes.sh "$tag")
gh release create "$tag" --verify-tag --notes-file - tminus-*-{linux,darwin}-* tminus.yaml SHA256SUMS <<<"$notes"
