"""Reads CMake's compile commands for clang-tidy, and finds the files of the project that a source includes."""
import json
import os
import re
import shlex
from dataclasses import dataclass
from functools import cache
from pathlib import Path

INCLUDE = re.compile(r'^[ \t]*#[ \t]*include[ \t]*([<"])([^>"\n]+)[>"]', re.MULTILINE)


@dataclass(frozen=True)
class Flags:
    """The flags that decide how a source is parsed. Those for code generation are left out."""

    folders: tuple[str, ...]  # -I
    others: tuple[str, ...]

    def __or__(self, other: "Flags") -> "Flags":
        return Flags(tuple(dict.fromkeys(self.folders + other.folders)),
                     tuple(dict.fromkeys(self.others + other.others)))

    def arguments(self) -> list[str]:
        return [*(f"-I{folder}" for folder in self.folders), *self.others]


def flags_of(command: str) -> Flags:
    words = shlex.split(command.replace(" -isystem ", " -isystem"))
    return Flags(tuple(os.path.normpath(word[2:]) for word in words if word.startswith("-I")),
                 tuple(word for word in words
                       if word.startswith(("-D", "-U", "-W", "-m", "-std=", "-isystem")) and word != "-Werror"))


def read_commands(root: Path, build: Path) -> dict[Path, Flags]:
    """Returns the flags of each source. If tests compile a source again with headers of their own, they are ignored."""
    def test_folders(flags: Flags) -> int:
        return sum(f"{folder}/".startswith(f"{root}/tests/") for folder in flags.folders)

    commands: dict[Path, Flags] = {}
    for entry in json.loads((build / "compile_commands.json").read_text()):
        path, flags = Path(entry["file"]).resolve(), flags_of(entry["command"])
        if not path.is_relative_to(build) and (path not in commands
                                               or test_folders(flags) < test_folders(commands[path])):
            commands[path] = flags
    return commands


@cache
def text_of(path: Path) -> str:
    return path.read_text(errors="replace")


@cache
def find_header(name: str, folders: tuple[str, ...]) -> Path | None:
    candidates = (os.path.join(folder, name) for folder in folders)
    return next((Path(os.path.normpath(path)) for path in candidates if os.path.isfile(path)), None)


@cache
def direct_includes(path: Path, folders: tuple[str, ...]) -> frozenset[Path]:
    found = ((bracket == '"' and find_header(name, (str(path.parent),))) or find_header(name, folders)
             for bracket, name in INCLUDE.findall(text_of(path)))
    return frozenset(header for header in found if header)


@cache
def files_read(path: Path, folders: tuple[str, ...]) -> frozenset[Path]:
    """Returns a file and all that it includes, except system headers. Conditions such as #if are not evaluated."""
    found, pending = {path}, [path]
    while pending:
        headers = direct_includes(pending.pop(), folders) - found
        found |= headers
        pending += headers
    return frozenset(found)
