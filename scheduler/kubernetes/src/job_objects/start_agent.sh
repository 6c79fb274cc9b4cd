# shellcheck shell=sh
# Puts tminus-agent before a script.
if command -v tminus-agent >/dev/null; then
    TMINUS_DROPPED_VARIABLES=$(tminus-agent dropped-variables) exec tminus-agent -- "$@"
fi
# The script may start an agent that is not on the PATH.
for word; do
    case $word in *.sh) ;; *) continue ;; esac
    [ -f "$word" ] || word=$(command -v "$word") || continue
    while read -r line || [ -n "$line" ]; do
        case ${line%%#*} in *'tminus-agent clock'* | echo*) ;; *tminus-agent*) exec "$@" ;; esac
    done <"$word"
done
# This fails, and says what is missing.
exec tminus-agent -- "$@"
