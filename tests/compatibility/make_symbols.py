#!/usr/bin/env python3
"""Records the new symbols that programs can use through the installed headers of a release. See README.md."""
import argparse
import json
import pathlib
import re
import subprocess
from collections.abc import Iterator

import stored
from answers import Json

PRIVATE_TYPE = "4data4Team"  # No installed header defines this type, so no program can call a function that takes it.


def accessible_symbols(node: Json) -> Iterator[str]:
    """Yields the mangled names in a node of clang's syntax tree, except those of private members."""
    if "mangledName" in node:
        yield node["mangledName"]
        return
    is_private = node.get("tagUsed") == "class"
    for member in node.get("inner", []):
        if member.get("kind") == "AccessSpecDecl":
            is_private = member["access"] == "private"
        elif not is_private:
            yield from accessible_symbols(member)


def declared_symbols(include: pathlib.Path) -> set[str]:
    source = "".join(f'#include "{header.relative_to(include)}"\n' for header in sorted(include.rglob("*.hpp")))
    trees = subprocess.check_output(["clang++-19", "-std=c++20", "-fsyntax-only", f"-I{include}", "-Xclang",
                                     "-ast-dump=json", "-Xclang", "-ast-dump-filter=concerto", "-xc++", "-"],
                                    input=source, text=True)
    return {name for tree in re.split(r"(?m)^(?=\{)", trees)[1:] for name in accessible_symbols(json.loads(tree))}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path, help="folder with the release's static libraries")
    parser.add_argument("source", type=pathlib.Path, help="its sources")
    parser.add_argument("release", type=pathlib.Path, help="the folder to write, named as the version")
    arguments = parser.parse_args()
    declared = {name for name in declared_symbols(arguments.source / "include") if PRIVATE_TYPE not in name}
    for library in ("libconcerto", "libconcerto_cluster"):
        listing = subprocess.check_output(["nm", "--defined-only", arguments.build / f"{library}.a"], text=True)
        known = {name for path in stored.of_other_releases(arguments.release, f"{library}.symbols")
                 for name in path.read_text(encoding="ascii").split()}
        if names := sorted(declared.intersection(re.findall(r" T (\S+)", listing)) - known):
            (arguments.release / f"{library}.symbols").write_text("\n".join(names) + "\n", encoding="ascii")


if __name__ == "__main__":
    main()
