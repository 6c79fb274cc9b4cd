#!/usr/bin/env bash
# Pushes the images of build-linux.sh to $REGISTRY, each under one tag for both architectures. Needs REGISTRY_USER and
# REGISTRY_PASSWORD. Writes `agent=DIGEST` and `scheduler=DIGEST` to $GITHUB_OUTPUT.
#
# usage: .github/scripts/push-images.sh TAG
set -euo pipefail
cd "$(dirname "$0")/../.."

tag=${1:?usage: .github/scripts/push-images.sh TAG}
printenv REGISTRY_PASSWORD | docker login "${REGISTRY%%/*}" --username "$REGISTRY_USER" --password-stdin
for program in agent scheduler; do
    image=$REGISTRY/tminus-$program:$tag
    for architecture in amd64 arm64; do
        docker load --input "image-$program-$architecture.tar"
        docker tag "tminus-$program:$architecture" "$image-$architecture"
        if [[ $program == scheduler ]]; then
            # `run` also needs the agent for the nodes of the other architecture.
            [[ $architecture == amd64 ]] && other=arm64 || other=amd64
            printf '%s\n' "FROM $image-$architecture" \
                "COPY --chmod=755 tminus-agent-linux-$other /usr/local/bin/tminus-agent-$other" |
                docker build --platform "linux/$architecture" --tag "$image-$architecture" --file - .
        fi
        docker push "$image-$architecture"
    done
    docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
    digest=$(docker buildx imagetools inspect "$image" --format '{{json .Manifest}}' | jq --raw-output .digest)
    echo "$program=$digest" >>"$GITHUB_OUTPUT"
done
