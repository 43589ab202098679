# Completion for bash of concerto and concerto-launch. Commands and options are those that --help lists.
_concerto() {
  local word=${COMP_WORDS[COMP_CWORD]} program=${COMP_WORDS[0]} command='' place
  COMPREPLY=()
  for ((place = 1; place < COMP_CWORD; ++place)); do
    case "${COMP_WORDS[place]}" in
      --) return ;;  # another program's words follow
      -*) ;;
      *) command=${COMP_WORDS[place]}; break ;;
    esac
  done
  if [[ $word == -* ]]; then
    [[ $program == *launch ]] && command=''
    mapfile -t COMPREPLY < <(compgen -W "$("$program" ${command:+"$command"} --help 2>/dev/null |
      sed -n 's/^  \(-h,\)\{0,1\}\(--[a-z-]*\).*/\2/p')" -- "$word")
  elif [[ -z $command && $program != *launch ]]; then
    mapfile -t COMPREPLY < <(compgen -W "$("$program" --help 2>/dev/null |
      sed -n '/ commands:$/,/^$/s/^  \([a-z-]*\) .*/\1/p')" -- "$word")
  elif [[ $command:$((COMP_CWORD - place)) =~ ^(job:1|checkpoint:1|token:1|audit:1|key:1|versions:2)$ ]]; then
    mapfile -t COMPREPLY < <(compgen -W "$("$program" "$command" --help 2>/dev/null |
      sed -n '/^Actions:/,/^$/s/^  \([a-z]*\) .*/\1/p')" -- "$word")
  elif [[ $command:$((COMP_CWORD - place)) == job:2 ]]; then
    mapfile -t COMPREPLY < <(compgen -W "$("$program" job list 2>/dev/null | sed '1d; s/ .*//')" -- "$word")
  elif [[ $command == versions ]] && ((COMP_CWORD > place + 2)); then
    mapfile -t COMPREPLY < <(cd -- "${COMP_WORDS[place + 1]}/versions" &>/dev/null && compgen -d -- "$word")
  fi
}
complete -o default -F _concerto concerto concerto-launch
