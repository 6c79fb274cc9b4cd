#!/usr/bin/env bash
# Runs all checks and tests. For a tag, which begins a release, that includes compatibility with every earlier release.
set -euo pipefail
cd "$(dirname "$0")/../.."

if [[ ${GITHUB_REF_TYPE-} == tag ]]; then
    RELEASES=$(tools/get.sh list-releases)
    export RELEASES
fi
.github/scripts/as-root.sh bash .ci/run
