# bash completion of beamgate; installed as /usr/share/bash-completion/completions/beamgate

# The services of the gateway that runs here, or the functions of one; nothing when there is none.
_beamgate_names() {
    ${COMP_WORDS[0]} ctl flows ${1:+"$1"} 2>/dev/null | awk -v column="${1:+2}" 'NR > 1 { print $(column ? column : 1) }' | sort -u | tr '\n' ' '
}

_beamgate_ctl() {
    local commands=" health top stats flows types call-flow cluster nodes links services failed missing limits counters global-counters clients groups pools applications sockets channels cordon uncordon breakers sticky call trace config pull reload disconnect drain undrain workers upgrade log-level "
    local i command= service=
    for ((i = 2; i < COMP_CWORD; i++)); do
        case ${COMP_WORDS[i]} in
        -s | --socket) ((i++)) ;;
        -*) ;;
        *)
            [ "$command" ] && service=${COMP_WORDS[i]} && break
            command=${COMP_WORDS[i]}
            ;;
        esac
    done
    local words="--help --json"
    case $command in
    "") words="$commands -s --socket --json --help" ;;
    call-flow) words+=" --version $(_beamgate_names "$service")" ;;
    top) words+=" --by=time --by=requests --by=errors --seconds" ;;
    types) words+=" --client" ;;
    flows | failed | missing | limits | pull) [ "$service" ] || words+=" $(_beamgate_names)" ;;
    disconnect) words+=" --user --conn" ;;
    health) words+=" --all --strict" ;;
    clients) words+=" --user" ;;
    channels) words+=" --client --topic --node" ;;
    counters | global-counters) words+=" --value" ;;
    trace) words+=" --user --service --type --topic --request-id" ;;
    call) words+=" --user --roles --version --timeout $(_beamgate_names "$service")" ;;
    cordon | uncordon) [ "$service" ] || words+=" $(${COMP_WORDS[0]} ctl applications 2>/dev/null | awk 'NR > 1 { printf "%s ", $1 }')" ;;
    drain) words+=" --wait" ;;
    log-level) words+=" debug info warning error" ;;
    esac
    case $3 in
    -s | --socket) mapfile -t COMPREPLY < <(compgen -f -- "$2") ;;
    *) mapfile -t COMPREPLY < <(compgen -W "$words" -- "$2") ;;
    esac
}

_beamgate() {
    COMPREPLY=()
    if [ "${COMP_WORDS[1]}" = ctl ] && [ "$COMP_CWORD" -gt 1 ]; then
        _beamgate_ctl "$@"
        return
    fi
    case $3 in
    -c | --config | --check | --cookie-file) mapfile -t COMPREPLY < <(compgen -f -- "$2") && return ;;
    --log-level) mapfile -t COMPREPLY < <(compgen -W "debug info warning error" -- "$2") && return ;;
    --defaults | --name | --application | --endpoint | --service* | --auth | --topic | --*address | --*port | --pages-ports | --trusted-proxy) return ;;
    esac
    local words="-c --config --application --endpoint --port --check --import --cookie-file --name --log-level --defaults --version --help"
    words+=" --service --service-arg --service-node --auth --topic --address --trusted-proxy --admin-address --admin-port --workers"
    words+=" --pages --pages-ports --access-log"
    [ "$COMP_CWORD" -eq 1 ] && words="ctl $words"
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$2")
    case $2 in
    -*) ;;
    *) mapfile -t -O "${#COMPREPLY[@]}" COMPREPLY < <(compgen -f -- "$2") ;;
    esac
}

complete -o filenames -F _beamgate beamgate
