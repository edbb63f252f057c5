
_dohle_with_names() {
    local names name
    if names=$("${1/#\~\//$HOME/}" completion bash --before="${COMP_LINE:0:COMP_POINT}" --after="${COMP_LINE:COMP_POINT}" 2>/dev/null); then
        compopt +o default +o bashdefault 2>/dev/null
        COMPREPLY=()
        while IFS= read -r name; do
            [[ -z $name ]] || COMPREPLY+=("$name")
        done <<<"$names"
    else
        _dohle "$@"
    fi
}

complete -F _dohle_with_names -o bashdefault -o default dohle
