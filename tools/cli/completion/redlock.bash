# shellcheck shell=bash
# Bash completion for redlock(1). Commands and options are read from the program's --help.

# _redlock_help [COMMAND]: prints the help of the program being completed, which may start with ~/.
_redlock_help() {
    "${COMP_WORDS[0]/#\~\//"$HOME"/}" "$@" --help 2>/dev/null
}

# _redlock_options COMMAND: prints one "OPTION [PLACEHOLDER]" line per short or long option.
_redlock_options() {
    local line pattern='^  ((-.), |    )(--[a-z-]+)( [A-Z]+)?'

    while IFS= read -r line; do
        [[ $line =~ $pattern ]] || continue
        printf '%s\n' "${BASH_REMATCH[3]}${BASH_REMATCH[4]}"
        [[ -z ${BASH_REMATCH[2]} ]] || printf '%s\n' "${BASH_REMATCH[2]}${BASH_REMATCH[4]}"
    done < <(_redlock_help "$1")
}

# _redlock_offer COMPGEN_OPTION...: offers the matches for the word under the cursor.
_redlock_offer() {
    [[ $1 != -f ]] || compopt -o filenames 2>/dev/null
    mapfile -t COMPREPLY < <(compgen "$@" -- "${COMP_WORDS[COMP_CWORD]#=}")
}

_redlock() {
    local command=${COMP_WORDS[1]} previous=${COMP_WORDS[COMP_CWORD - 1]} option placeholder names i

    COMPREPLY=()
    if ((COMP_CWORD == 1)); then
        names=$(_redlock_help | sed -n 's/^  redlock \([a-z-]*\) .*/\1/p')
        _redlock_offer -W "$names --help"
        return
    fi
    for ((i = 2; i < COMP_CWORD; i++)); do
        [[ $command == run && ${COMP_WORDS[i]} == -- ]] || continue
        if declare -F _command_offset >/dev/null; then # from the bash-completion package
            _command_offset $((i + 1))
        elif ((i + 1 == COMP_CWORD)); then
            _redlock_offer -c
        else
            _redlock_offer -f
        fi
        return
    done
    [[ $previous != = ]] || previous=${COMP_WORDS[COMP_CWORD - 2]}
    while read -r option placeholder; do
        if [[ $option == "$previous" && -n $placeholder ]]; then
            [[ $placeholder != FILE ]] || _redlock_offer -f
            return
        fi
        names+=" $option"
    done < <(_redlock_options "$command")
    if [[ ${COMP_WORDS[COMP_CWORD]} == -* ]]; then
        _redlock_offer -W "$names"
    elif [[ $command == run ]]; then
        _redlock_offer -f
    fi
}

complete -F _redlock redlock
