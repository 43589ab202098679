# Installs tools in a cache outside the checkout, and links to them from the build folder. Source it after common.sh.
# shellcheck shell=bash

# Makes LINK point to the installation that KEY describes. If there is none, `COMMAND FOLDER ARGUMENT...` creates it.
#   link_tool LINK KEY COMMAND [ARGUMENT...]
link_tool() {
  local link=$1 place
  place=${XDG_CACHE_HOME:-$HOME/.cache}/concerto/tools/$(sha256sum <<<"$2" | cut -c 1-16)
  mkdir -p "$(dirname "$place")" "$(dirname "$link")"
  (
    flock 9
    if [ ! -e "$place/.complete" ]; then
      say "installing the tools of $link in $place"
      rm -rf "$link" "$place"
      "$3" "$place" "${@:4}" && touch "$place/.complete" || exit 1
    fi
    [ "$link" -ef "$place" ] || { rm -rf "$link" && ln -s "$place" "$link"; }
  ) 9>"$place.lock"
}

create_environment() {
  python3 -m venv "$1" && "$1/bin/pip" install --quiet --disable-pip-version-check --no-compile "${@:2}"
}

# Makes LINK point to a virtual environment with these packages. It is shared, so install nothing else into it.
#   link_environment LINK [-r FILE] [REQUIREMENT...]
link_environment() {
  local key
  key=$(python3 -c 'import sys; print(sys.base_prefix, sys.version)' && echo "${@:2}" && { [ "$2" != -r ] || cat "$3"; })
  link_tool "$1" "$key" create_environment "${@:2}"
}

# Prints the packages that pyproject.toml requires for building the wheel, one on each line.
build_requirements() { sed -n 's/^requires = //p' pyproject.toml | grep -oE '"[^"]+"' | tr -d '"'; }
