# bash completion of beamgate; installed as /usr/share/bash-completion/completions/beamgate
# The commands, flags and kinds of arguments come from the program's --help, so a new one needs no change here.

_beamgate_run() {
    "${COMP_WORDS[0]/#\~\//$HOME/}" "$@" 2>/dev/null
}

# Prints a column of a table of the gateway that runs here, and nothing if there is none.
_beamgate_column() {
    _beamgate_run ctl "${@:2}" | awk -v column="$1" 'NR > 1 { print $column }' | sort -u
}

_beamgate_ctl() {
    local i words help usage given=()
    case $3 in
    -s | --socket) mapfile -t COMPREPLY < <(compgen -f -- "$2") && return ;;
    esac
    for ((i = 2; i < COMP_CWORD; i++)); do
        case ${COMP_WORDS[i]} in
        -s | --socket) ((i++)) ;;
        =) ((i++)) ;;
        -*) ;;
        *) given+=("${COMP_WORDS[i]}") ;;
        esac
    done
    if [ ${#given[@]} -eq 0 ]; then
        words="$(_beamgate_run ctl --help | awk '/^  [a-z]/ { print $1 }') -s --socket --json --help"
    else
        help=$(_beamgate_run ctl "${given[0]}" --help)
        words="--help --json $(sed -nE 's/^  --by=ORDER.*/--by=time --by=requests --by=errors/p;t
            s/^  (--[a-z-]+).*/\1/p' <<<"$help")"
        read -ra usage <<<"$help" # Usage: beamgate ctl COMMAND ARGUMENT...
        case ${usage[${#given[@]} + 3]-} in
        *SERVICE*) words+=" $(_beamgate_column 1 flows)" ;;
        *TYPE*) words+=" $(_beamgate_column 2 flows "${given[1]}")" ;;
        *NODE*) words+=" $(_beamgate_column 1 applications)" ;;
        *LEVEL*) words+=" debug info warning error" ;;
        esac
    fi
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$2")
}

_beamgate() {
    COMPREPLY=()
    if [ "${COMP_WORDS[1]}" = ctl ] && [ "$COMP_CWORD" -gt 1 ]; then
        _beamgate_ctl "$@"
        return
    fi
    local help words
    help=$(_beamgate_run --help)
    case $3 in
    -c | --config | --check | --cookie-file) mapfile -t COMPREPLY < <(compgen -f -- "$2") && return ;;
    --log-level) mapfile -t COMPREPLY < <(compgen -W "debug info warning error" -- "$2") && return ;;
    --*) [[ $help == *"$3 "[[:upper:]]* ]] && return ;;
    esac
    words="-c $(grep -oE -- '--[a-z][a-z-]*' <<<"$help" | sort -u)"
    [ "$COMP_CWORD" -eq 1 ] && words="$(sed -nE 's/^ {7}beamgate ([a-z]+) .*/\1/p' <<<"$help" | sort -u) $words"
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$2")
    case $2 in
    -*) ;;
    *) mapfile -t -O "${#COMPREPLY[@]}" COMPREPLY < <(compgen -f -- "$2") ;;
    esac
}

complete -o filenames -F _beamgate beamgate
