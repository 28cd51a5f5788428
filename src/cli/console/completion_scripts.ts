/** Completion scripts for shells. Each script asks the binary for candidates. @module */

/** The supported shells. */
export const SHELLS = ["bash", "zsh", "fish"] as const;

/** A supported shell. */
export type Shell = typeof SHELLS[number];

/** The binary prints this line instead of candidates if any file name may follow. */
export const FILES_MARK = ":files";

/** A dollar sign for use before a brace: `${` would start an interpolation in these templates. */
const D = "$";

const BASH = String
  .raw`# Completion of quartet in bash. In ~/.bashrc: source <(quartet client completion bash)
_quartet() {
  local rest=$COMP_LINE words=() word= piece kept= line IFS=$'\n'
  COMPREPLY=()
  # Bash splits words at : = and @. Join the pieces that have no space between them.
  for piece in "${D}{COMP_WORDS[@]:0:COMP_CWORD+1}"; do
    if [[ -n $word && -n $piece && $rest == "$piece"* ]]; then
      word+=$piece
      words[${D}{#words[@]}-1]=$word
    else
      word=$piece kept=
      words+=("$word")
    fi
    # Bash replaces only the text after the last : or =, or from the last @ on.
    [[ $piece =~ ^[:=@]+$ ]] && kept=${D}{word%@}
    rest=${D}{rest#*"$piece"}
  done
  kept=${D}{kept#--*=}
  # The candidates have no escapes.
  kept=${D}{kept//\\/}
  while read -r line; do
    if [[ $line == ${FILES_MARK} ]]; then
      compopt -o filenames 2>/dev/null
      COMPREPLY=($(compgen -f -- "${D}{word#--*=}"))
      break
    fi
    line=${D}{line%%$'\t'*}
    COMPREPLY+=("${D}{line#--*=}")
  done < <("${D}{words[0]/#\~/$HOME}" client completion words -- "${D}{words[@]:1}" 2>/dev/null)
  COMPREPLY=("${D}{COMPREPLY[@]#"$kept"}")
}
complete -F _quartet quartet
`;

const ZSH = String.raw`#compdef quartet
# Completion of quartet in zsh. In ~/.zshrc, after compinit: source <(quartet client completion zsh)
_quartet() {
  local -a candidates
  local line text about
  for line in "${D}{(@f)$(${D}{~words[1]} client completion words -- "${D}{(@Q)words[2,CURRENT]}" 2>/dev/null)}"; do
    [[ -z $line ]] && continue
    if [[ $line == ${FILES_MARK} ]]; then
      compset -P '--*='
      _files
      return
    fi
    # A colon separates the candidate and its description, if there is one.
    text=${D}{${D}{line%%$'\t'*}//:/\\:}
    about=${D}{line#*$'\t'}
    candidates+=("$text${D}{about:+:$about}")
  done
  _describe -V quartet candidates
}
if [[ ${D}{funcstack[1]} == _quartet ]]; then _quartet "$@"; else compdef _quartet quartet; fi
`;

const FISH = String
  .raw`# Completion of quartet in fish: quartet client completion fish > ~/.config/fish/completions/quartet.fish
function __quartet_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -l binary (string replace -r '^~' "$HOME" -- $words[1])
    set -l lines ($binary client completion words -- $words[2..-1] "$current" 2>/dev/null)
    if test "$lines[1]" = ${FILES_MARK}
        set -l flag (string match -r -- '^--[^=]*=' "$current")
        for path in (__fish_complete_path (string replace -r -- '^--[^=]*=' '' "$current"))
            printf '%s\n' "$flag$path"
        end
        return
    end
    printf '%s\n' $lines
end
complete -c quartet -f -k -a '(__quartet_complete)'
`;

/** The completion script of each shell. */
export const COMPLETION_SCRIPTS: Readonly<Record<Shell, string>> = { bash: BASH, zsh: ZSH, fish: FISH };
