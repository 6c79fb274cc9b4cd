#!/bin/sh
# An image's entrypoint with a step after k6.
k6 "$@" || exit
eval "${STEP-}"
