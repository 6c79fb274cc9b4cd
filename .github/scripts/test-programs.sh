#!/usr/bin/env bash
# Runs the black-box tests on the programs that are about to be published. They use musl, and those of all other tests glibc.
#
# usage: .github/scripts/test-programs.sh SCHEDULER AGENT K6
set -euo pipefail
(($# == 3)) || { echo "usage: .github/scripts/test-programs.sh SCHEDULER AGENT K6" >&2 && exit 2; }
directory=$(mktemp --directory)
trap 'rm -r "$directory"' EXIT
# For the tests that give up root's rights.
chmod o+x "$directory"
mkdir "$directory/programs"
install "$1" "$directory/programs/tminus"
install "$2" "$directory/programs/tminus-agent"
install "$3" "$directory/k6"

CI=true K6=$directory/k6 "$(dirname "$0")/as-root.sh" make test-programs TMINUS_PROGRAMS="$directory/programs"
