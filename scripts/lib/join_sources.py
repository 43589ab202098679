"""Joins C++ sources for clang-tidy, which spends most of its time on the library headers that they share.

A joined file holds the texts of its sources one after another. It does not include them, because some checks look only
at the main file.
"""
import bisect
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property, reduce
from operator import or_
from pathlib import Path

from compile_commands import Flags, files_read, find_header, text_of

MAX_SOURCES = 32  # A joined file of this size takes clang-tidy about 1.5 GB.

# The name that a line declares at namespace scope. The formatter indents everything else.
DECLARATION = re.compile(r"^(?:TEST\w*\((\w+, \w+)\)|(?:struct|class|enum class|enum) (\w+) *[{:f]"
                         r"|(?!namespace|template|static_assert)[a-zA-Z\[][^(={\n]*[ *&](\w+)(?:[({\[;]| =))",
                         re.MULTILINE)


@dataclass(frozen=True)
class Source:
    """A file for clang-tidy to parse: a source, or a header that no suitable source includes."""

    path: Path
    flags: Flags
    config: Path  # The nearest .clang-tidy.
    has_guessed_flags: bool = False

    @property
    def is_header(self) -> bool:
        return self.path.suffix not in (".cpp", ".cu")

    @property
    def files(self) -> frozenset[Path]:
        return files_read(self.path, self.flags.folders)

    @property
    def must_be_alone(self) -> bool:
        """Highway's kernels include themselves, and guessed flags may not compile."""
        return self.has_guessed_flags or "HWY_TARGET_INCLUDE" in text_of(self.path)

    @cached_property
    def names(self) -> frozenset[str]:
        """The names that would probably collide with the same names in another source."""
        return frozenset("".join(groups) for groups in DECLARATION.findall(text_of(self.path)))

    def text(self) -> str:
        """Returns a text that can be compiled in any folder."""
        def with_folder(include: re.Match[str]) -> str:
            beside = find_header(include[1], (str(self.path.parent),))
            return f'#include "{beside}"' if beside else include[0]

        if self.is_header:
            return f'#include "{self.path}"\n'
        return re.sub(r'^#include "([^"]+)"', with_folder, text_of(self.path), flags=re.MULTILINE) + "\n"


def joined_flags(sources: Iterable[Source]) -> Flags:
    return reduce(or_, (source.flags for source in sources))


def can_join(group: Sequence[Source], source: Source) -> bool:
    if len(group) >= MAX_SOURCES or source.config != group[0].config or source.must_be_alone or group[0].must_be_alone:
        return False
    if any(source.names & other.names for other in group):
        return False
    flags = joined_flags([*group, source])
    macros = [flag.partition("=")[0] for flag in flags.others if flag.startswith("-D")]
    return (len(macros) == len(set(macros))
            and all(files_read(other.path, flags.folders) == other.files for other in [*group, source]))


def group_sources(sources: Iterable[Source]) -> list[list[Source]]:
    """Divides sources into few groups in which each keeps its configuration, its macros and its headers."""
    groups: list[list[Source]] = []
    for source in sorted(sources, key=lambda source: source.path):
        if group := next((group for group in groups if can_join(group, source)), None):
            group.append(source)
        else:
            groups.append([source])
    return groups


class JoinedFile:
    """Writes the texts of sources to `path`, and maps its lines back to theirs."""

    def __init__(self, path: Path, sources: Sequence[Source]) -> None:
        self.path = path
        self.sources = sources
        self.starts: list[int] = []
        text = ""
        for source in sources:
            self.starts.append(text.count("\n") + 1)
            # After any #undef, readability-duplicate-include forgets which headers it has seen.
            text += f"#undef JOINED\n{source.text()}"
        path.write_text(text)

    def origin(self, line: int) -> tuple[Path, int]:
        index = bisect.bisect_right(self.starts, line) - 1
        return self.sources[index].path, line - self.starts[index]
