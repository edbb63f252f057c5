_dohle() {
    local names before="${words[1,CURRENT-1]} $IPREFIX$QIPREFIX$PREFIX" after=" ${words[CURRENT+1,-1]}"
    if names=$(${~words[1]} completion zsh --before="$before" --after="$after" 2>/dev/null); then
        compadd -- ${(f)names}
    else
        _dohle_flags "$@"
    fi
}
