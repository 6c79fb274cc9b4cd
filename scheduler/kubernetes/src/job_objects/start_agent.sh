# shellcheck shell=sh
# Puts tminus-agent before a script. Before 0.11, one agent cannot run behind another, and the script may start one.
case $(tminus-agent --version 2>/dev/null) in
    '' | *' 0.'?.* | *' 0.10.'*) ;;
    *' 0.11.'* | *' 0.12.'*) exec tminus-agent -- "$@" ;;
    *) TMINUS_DROPPED_VARIABLES=$(tminus-agent dropped-variables) exec tminus-agent -- "$@" ;;
esac
for word; do
    case $word in *.sh) ;; *) continue ;; esac
    [ -f "$word" ] || word=$(command -v "$word") || continue
    while read -r line || [ -n "$line" ]; do
        case ${line%%#*} in *'tminus-agent clock'* | echo*) ;; *tminus-agent*) exec "$@" ;; esac
    done <"$word"
done
# Without this variable, an agent that another script starts gets past the first one.
exec tminus-agent -- /bin/sh -c 'unset TMINUS_AGENT_OPTIONS; exec "$@"' sh "$@"
