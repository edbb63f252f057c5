
function __fish_dohle_find_names
    set -l before (commandline -cp | string collect)
    set -l after (commandline -p | string collect | string sub -s (math (string length -- "$before") + 1))
    set -l program (commandline -opc)[1]
    type -q -- $program || return
    set -g __fish_dohle_names ($program completion fish --before="$before" --after="$after" 2>/dev/null)
end

complete -c dohle -n __fish_dohle_find_names -f -a '$__fish_dohle_names'
for flag in NAMING_FLAGS
    complete -c dohle -n __fish_dohle_find_names -l (string sub -s 3 -- $flag) -x -a '(string replace -r -- "^--[a-z-]+=" "" $__fish_dohle_names)'
end
