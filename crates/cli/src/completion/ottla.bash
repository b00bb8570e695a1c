# Completion of ottla in bash. Names come from a cluster, so nothing here evaluates or expands them.

# Splits a text into `words`, without quotes; the last one may be empty. `quote` is the one that is still open, and
# `kept` the number of characters of the last word that bash does not replace, as in --topic= or a:b.
_ottla_split() {
    local text=$1 word= at character opened=0
    words=() quote= kept=0
    for ((at = 0; at < ${#text}; at++)); do
        character=${text:at:1}
        if [[ $character == \\ && $quote != \' ]]; then
            word+=${text:++at:1}
        elif [[ $quote && $character == "$quote" ]]; then
            quote=
        elif [[ $quote ]]; then
            word+=$character
        elif [[ $character == [\'\"] ]]; then
            quote=$character opened=${#word}
        elif [[ $character == [[:space:]] ]]; then
            [[ $word ]] && words+=("$word")
            word= kept=0
        else
            [[ $character == @ && $COMP_WORDBREAKS == *@* ]] && kept=${#word}
            word+=$character
            [[ $character == [=:] && $COMP_WORDBREAKS == *"$character"* ]] && kept=${#word}
        fi
    done
    words+=("$word")
    [[ $quote ]] && kept=$opened
}

_ottla() {
    local words quote kept after current candidate special
    _ottla_split "${COMP_LINE:COMP_POINT}"
    after=("${words[@]}")
    _ottla_split "${COMP_LINE:0:COMP_POINT}"
    current=${words[-1]}
    unset 'words[-1]'
    COMPREPLY=()
    while IFS= read -r candidate; do
        # Options only after a dash, so that files are completed as values.
        [[ $candidate == "$current"* && ($current || $candidate != -*) ]] || continue
        candidate=${candidate:kept}
        case $quote in
            \') candidate=${candidate//\'/\'\\\'\'} ;;
            \")
                for special in \\ \" \$ \`; do candidate=${candidate//"$special"/"\\$special"}; done
                candidate=${candidate//!/\"\\!\"}
                ;;
            *) printf -v candidate %q "$candidate" ;;
        esac
        COMPREPLY+=("$candidate")
    done < <("${words[0]/#\~/$HOME}" __complete "${words[@]:1}" __cursor "$current" "${after[@]}" 2> /dev/null)
}
complete -o default -F _ottla ottla
