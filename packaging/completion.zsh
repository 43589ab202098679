#compdef concerto concerto-launch
# Completion for zsh of concerto and concerto-launch. Commands and options are those that --help lists.
local program=${words[1]} command='' word
local -a found
for word in ${words[2,CURRENT-1]}; do
  [[ $word == -- ]] && { _files; return }
  [[ $word == -* ]] || { command=$word; break }
done
[[ $program == *launch ]] && command=''
if [[ ${words[CURRENT]} == -* ]]; then
  found=(${(f)"$($program $command --help 2>/dev/null | sed -n 's/^  \(-h,\)\{0,1\}\(--[a-z-]*\).*/\2/p')"})
  compadd -a found
elif [[ -z $command && $program != *launch ]]; then
  found=(${(f)"$($program --help 2>/dev/null | sed -n '/ commands:$/,/^$/s/^  \([a-z-]*\) .*/\1/p')"})
  compadd -a found
elif [[ $command:$((CURRENT - ${words[(ie)$command]})) == (job:1|checkpoint:1|token:1|audit:1|key:1|versions:2) ]]; then
  found=(${(f)"$($program $command --help 2>/dev/null | sed -n '/^Actions:/,/^$/s/^  \([a-z]*\) .*/\1/p')"})
  compadd -a found
elif [[ $command:$((CURRENT - ${words[(ie)$command]})) == job:2 ]]; then
  found=(${(f)"$($program job list 2>/dev/null | sed '1d; s/ .*//')"})
  compadd -a found
else
  _files
fi
