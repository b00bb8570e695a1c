#compdef ottla
# Completion of ottla in zsh.
_ottla() {
    local -a line candidates
    line=(${(Q)words[2,CURRENT-1]} __cursor "${(Q)PREFIX}" ${(Q)words[CURRENT+1,-1]})
    candidates=(${(f)"$(${words[1]} __complete "${line[@]}" 2> /dev/null)"})
    # Options only after a dash, so that files are completed as values.
    [[ $PREFIX == -* ]] || candidates=(${candidates:#-*})
    if (( ${#candidates} )); then
        compadd -a candidates
    else
        _files
    fi
}
if [[ $funcstack[1] == _ottla ]]; then
    _ottla "$@"
else
    compdef _ottla ottla
fi
