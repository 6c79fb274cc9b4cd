#!/usr/bin/env bash
# Holds the recipes of docs/pipelines.md against the schemas of GitHub and GitLab, each with the lines that the page adds.
set -euo pipefail
cd "$(dirname "$0")/.."
linters=$(tools/get.sh python-linters)
work=$(mktemp --directory)
trap 'rm -r "$work"' EXIT

# The page's blocks of YAML, in their order.
blocks='gitlab github github-steps gitlab-posts gitlab-rules'
awk -v work="$work" -v blocks="$blocks" '
    BEGIN { expected = split(blocks, names) }
    /^```/ { file = /yaml/ ? work "/" names[++found] ".part" : ""; next }
    file { print >file }
    END { if (found != expected) { print "expected these blocks of YAML: " blocks; exit 1 } }
' docs/pipelines.md

cat "$work"/{github,github-steps}.part >"$work/github.yaml"
sed "/tminus abort/r $work/gitlab-posts.part" "$work"/{gitlab,gitlab-rules}.part >"$work/gitlab.yaml"
"$linters/python" -m check_jsonschema --builtin-schema github-workflows "$work/github.yaml"
"$linters/python" -m check_jsonschema --builtin-schema gitlab-ci --regex-variant nonunicode "$work/gitlab.yaml"
