# Completion of ottla in fish.
function __ottla_candidates
    set -l words (commandline -opc)
    set -l current (commandline -ct | string unescape)
    set -l program $words[1]
    set -e words[1]
    # fish shows a completion only the words up to the cursor.
    $program __complete $words __cursor "$current" 2> /dev/null
end
complete -c ottla -a '(__ottla_candidates)'
complete -c ottla --no-files -n 'contains -- (commandline -opc)[-1] --topic --input-topic --group tail'
