#!/usr/bin/env bash
# Runs a command as root, which the test clusters need, with the programs and the variables of this user.
# The checkout belongs to this user again afterwards, so that later steps can write to it, and the cache can read it.
#
# usage: .github/scripts/as-root.sh COMMAND [ARG]…
set -euo pipefail
cd "$(dirname "$0")/../.."

trap 'sudo chown --recursive "$(id --user):$(id --group)" .' EXIT
# Some tests give up root's right to enter other users' directories, and still need the programs in this checkout.
chmod o+x "$HOME"
# sudo sets its own PATH and HOME. GitHub's machines have a conda that is not on the PATH.
sudo --preserve-env env "PATH=$PATH${CONDA:+:$CONDA/condabin}" "HOME=$HOME" "$@"
