#!/usr/bin/env bash
# Builds both images for this machine, as image-PROGRAM-ARCH.tar, and copies their programs to tminus-PROGRAM-linux-ARCH.
# The programs are linked statically, so they run anywhere.
#
# usage: .github/scripts/build-linux.sh ARCH
set -euo pipefail
cd "$(dirname "$0")/../.."

architecture=${1:?usage: .github/scripts/build-linux.sh ARCH}
for program in agent scheduler; do
    docker build --file "docker/$program.Dockerfile" --tag "tminus-$program:$architecture" .
done
for program in agent scheduler; do
    image=tminus-$program:$architecture
    docker save --output "image-$program-$architecture.tar" "$image"
    container=$(docker create "$image")
    docker cp --follow-link "$container:/usr/local/bin/tminus-$program" "tminus-$program-linux-$architecture"
done
# Only for test-programs.sh. It is not published.
docker cp "$(docker create "tminus-agent:$architecture"):/usr/bin/k6" "k6-linux-$architecture"
