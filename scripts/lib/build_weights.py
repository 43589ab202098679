#!/usr/bin/env python3
"""Prints the relative cost and the name of each object of a Ninja build.

    build_weights.py FOLDER [TARGET...]
"""
import pathlib
import re
import subprocess
import sys

HEADER_BYTES = 15_000  # Reading the headers of a unit takes about as long as compiling this much source.


def source_bytes(source: pathlib.Path) -> int:
    """Counts the sources that a unity file includes. A source that is not yet generated counts as empty."""
    text = source.read_text(errors="replace") if source.is_file() else ""
    return len(text) + sum(source_bytes(pathlib.Path(part)) for part in re.findall(r'#include "(/.*\.cpp)"', text))


def main(folder: str, *targets: str) -> None:
    commands = subprocess.check_output(["ninja", "-C", folder, "-t", "commands", *targets], text=True)
    for command in commands.splitlines():
        output, source = re.search(r" -o (\S+\.o)\b", command), re.search(r' -c ("[^"]+"|\S+)', command)
        if output and source:
            print(HEADER_BYTES + source_bytes(pathlib.Path(source[1].strip('"'))), output[1])


if __name__ == "__main__":
    main(*sys.argv[1:])
