"""Selects the files that scripts/lint checks, and the lines on which findings count.

A file is followed from one commit to another by its name and content, so that moving it is not a change. Blank lines
and lines that only say where other files are (includes, imports, sys.path) are ignored in every comparison.
"""
import ast
import difflib
import hashlib
import posixpath
import re
import subprocess
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import cached_property
from pathlib import Path

# The fraction of their text that two versions of a file must share after a move.
SIMILAR_WITH_SAME_NAME = 0.25
SIMILAR_WITH_OTHER_NAME = 0.5


class Language(StrEnum):
    CPP = "C++"
    PYTHON = "Python"
    SHELL = "shell"


SUFFIXES = {
    **dict.fromkeys((".cpp", ".cu", ".hpp", ".cuh", ".h"), Language.CPP),
    **dict.fromkeys((".py", ".pyi"), Language.PYTHON),
    **dict.fromkeys((".sh", ".bash"), Language.SHELL),
}
CPP_INCLUDE = re.compile(r"\s*#\s*(include\b|define\s+HWY_TARGET_INCLUDE\b)")
SHELL_INCLUDE = re.compile(r"\s*((\.|source)\s[^;&|]*$|#\s*shellcheck\s+source)")
CPP_TOKEN = re.compile(r"""//[^\n]*|/\*.*?\*/|R"(\w*)\(.*?\)\1"|"(?:[^"\\\n]|\\.)*"|\w[\w']*|'(?:[^'\\\n]|\\.)*'|\S""",
                       re.DOTALL)
SEARCH_PATH = re.compile(r"sys\.path\b")


@dataclass(frozen=True)
class Selected:
    """A file to lint. If `lines` is None, findings count on all of its lines."""

    path: str
    language: Language
    lines: frozenset[int] | None = None

    def covers(self, line: int) -> bool:
        return self.lines is None or line in self.lines

    def __str__(self) -> str:
        if self.lines is None:
            return self.path
        firsts = sorted(line for line in self.lines if line - 1 not in self.lines)
        lasts = sorted(line for line in self.lines if line + 1 not in self.lines)
        ranges = (str(first) if first == last else f"{first}-{last}" for first, last in zip(firsts, lasts, strict=True))
        return f"{self.path}:{','.join(ranges)}"


def is_test(path: str) -> bool:
    return "tests" in path.split("/")[:-1] or path.endswith("_test.py")


def language_of(path: str, content: bytes) -> Language | None:
    if language := SUFFIXES.get(posixpath.splitext(path)[1]):
        return language
    if re.match(rb"#!.*\bpython", content):
        return Language.PYTHON
    return Language.SHELL if re.match(rb"#!.*\b(ba|da)?sh\b", content) else None


def python_import_lines(text: str) -> set[int]:
    """Returns the lines that hold only imports or changes of sys.path. A file with a syntax error has none."""
    try:
        tree = ast.parse(text)
    except (SyntaxError, ValueError):
        return set()
    lines = text.split("\n")
    imports: set[int] = set()
    others: set[int] = set()
    for node in ast.walk(tree):
        if not isinstance(node, ast.stmt):
            continue
        if isinstance(node, ast.Import | ast.ImportFrom) or SEARCH_PATH.match(lines[node.lineno - 1], node.col_offset):
            imports.update(range(node.lineno, (node.end_lineno or node.lineno) + 1))
        else:
            others.add(node.lineno)
    return imports - others


@dataclass
class Version:
    """The content of a file in one commit or in the working tree."""

    language: Language
    content: bytes

    @cached_property
    def lines(self) -> dict[int, str]:
        """The lines that are compared, by their numbers."""
        text = self.content.decode(errors="replace")
        lines = {number: line for number, line in enumerate(text.split("\n"), start=1) if line.strip()}
        if self.language is Language.PYTHON:
            ignored = python_import_lines(text)
        else:
            pattern = CPP_INCLUDE if self.language is Language.CPP else SHELL_INCLUDE
            ignored = {number for number, line in lines.items() if pattern.match(line)}
        return {number: line for number, line in lines.items() if number not in ignored}

    @cached_property
    def digest(self) -> bytes:
        return hashlib.sha256("\n".join([self.language, *self.lines.values()]).encode()).digest()

    @cached_property
    def weights(self) -> Counter[str]:
        """The characters that each distinct line contributes, so that a closing brace weighs little."""
        weights: Counter[str] = Counter()
        for line in map(str.strip, self.lines.values()):
            weights[line] += len(line)
        return weights

    def equals(self, other: "Version") -> bool:
        return self.content == other.content or self.digest == other.digest

    @cached_property
    def code(self) -> list[str]:
        """The tokens of a C++ file, without its comments and with an empty string for each run of string literals."""
        tokens: list[str] = []
        for match in CPP_TOKEN.finditer("\n".join(self.lines.values())):
            token = "" if match[0].startswith(('"', 'R"')) else match[0]
            is_plain_comment = token.startswith(("//", "/*")) and "NOLINT" not in token
            if not is_plain_comment and (token or tokens[-1:] != [""]):
                tokens.append(token)
        return tokens

    def only_rewords(self, old: "Version") -> bool:
        return self.language is Language.CPP and self.code == old.code

    def similarity(self, other: "Version") -> float:
        shared = sum(min(self.weights[line], other.weights[line]) for line in self.weights.keys() & other.weights)
        return 2 * shared / max(1, self.weights.total() + other.weights.total())

    def lines_changed_since(self, old: "Version") -> frozenset[int]:
        numbers = list(self.lines)
        matcher = difflib.SequenceMatcher(None, list(old.lines.values()), list(self.lines.values()), autojunk=False)
        return frozenset(number for tag, _, _, begin, end in matcher.get_opcodes() if tag != "equal"
                         for number in numbers[begin:end])


Tree = dict[str, Version]


def git(root: Path, *arguments: str, stdin: bytes = b"") -> bytes:
    return subprocess.run(["git", "-C", root, *arguments], input=stdin, stdout=subprocess.PIPE, check=True).stdout


def has_commit(root: Path, commit: str) -> bool:
    command = ["git", "-C", str(root), "rev-parse", "--quiet", "--verify", f"{commit}^{{commit}}"]
    return subprocess.run(command, capture_output=True).returncode == 0


def available_history(root: Path, commits: Sequence[str]) -> list[str]:
    """Returns those of the commits that the clone has. If it lacks the first, its oldest commit takes that place."""
    first = commits[0]
    if not has_commit(root, first):
        first = git(root, "rev-list", "--max-parents=0", "HEAD").decode().split()[-1]
    return [first, *(commit for commit in commits[1:] if has_commit(root, commit))]


def tree_of(files: Iterable[tuple[str, bytes]]) -> Tree:
    return {path: Version(language, content) for path, content in files if (language := language_of(path, content))}


def committed_tree(root: Path, commit: str) -> Tree:
    entries = [entry.split(maxsplit=3) for entry in git(root, "ls-tree", "-rz", commit).decode().split("\0") if entry]
    blobs = {path: blob for mode, _, blob, path in entries if mode.startswith("100")}
    output = git(root, "cat-file", "--batch", stdin="".join(f"{blob}\n" for blob in blobs.values()).encode())
    files, end = [], -1
    for path in blobs:  # Each answer is "<id> blob <size>\n<content>\n".
        begin = output.index(b"\n", end + 1) + 1
        end = begin + int(output[end + 1:begin].split()[2])
        files.append((path, output[begin:end]))
    return tree_of(files)


def working_tree(root: Path) -> Tree:
    """Returns the tracked files and the untracked ones that git does not ignore."""
    def read(path: str) -> bytes:
        with (root / path).open("rb") as file:
            start = file.read(256)  # An untracked file may be a large data set.
            return start + file.read() if language_of(path, start) else b""

    paths = git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard").decode().split("\0")
    return tree_of((path, read(path)) for path in paths if (root / path).is_file() and not (root / path).is_symlink())


def origins(old: Tree, new: Tree) -> dict[str, str]:
    """Maps the path of each new file that has an old version to the path of that version.

    Each old file is used once, so a copy is a new file. The most certain pairs are made first.
    """
    found = {path: path for path in new if path in old and new[path].equals(old[path])}
    unused = old.keys() - found.keys()

    def pair(candidates: Iterable[tuple[str, str]], threshold: float) -> None:
        scored = []
        for path, origin in candidates:
            if new[path].language is old[origin].language:
                score = 2.0 if new[path].equals(old[origin]) else new[path].similarity(old[origin])
                shared_folders = len(set(path.split("/")) & set(origin.split("/")))
                scored.append((score, shared_folders, path, origin))
        for score, _, path, origin in sorted(scored, reverse=True):
            if score >= threshold and path not in found and origin in unused:
                found[path] = origin
                unused.remove(origin)

    by_name = defaultdict(list)
    for origin in unused:
        by_name[posixpath.basename(origin)].append(origin)
    pair([(path, origin) for path in new.keys() - found.keys() for origin in by_name[posixpath.basename(path)]],
         SIMILAR_WITH_SAME_NAME)
    pair([(path, path) for path in unused & new.keys()], 0.0)
    pair([(path, origin) for path in new.keys() - found.keys() for origin in unused], SIMILAR_WITH_OTHER_NAME)
    return found


def select(root: Path, since: str, history: Sequence[str], long: bool = False) -> list[Selected]:
    """Returns the files of the working tree that are new or changed since a commit, sorted by path.

    Files that existed in the commit history[0] are selected with their new and changed lines only. They are followed
    through the other commits of `history`, which finds a file that was first rewritten and then moved. With `long`,
    all files that were added after history[0] are selected too, except tests. So are the C++ files in which only
    strings and comments changed, because rewording can touch hundreds of files and clang-tidy is slow.
    """
    before = committed_tree(root, history[0])
    exempt = set(before)
    commits = [*history, since]
    for commit in commits[1:commits.index(since) + 1]:
        tree = committed_tree(root, commit)
        exempt = {path for path, origin in origins(before, tree).items() if origin in exempt}
        before = tree

    now = working_tree(root)
    selection = []
    origin_of = origins(before, now)
    for path, version in sorted(now.items()):
        origin = origin_of.get(path)
        is_changed = origin is None or not version.equals(before[origin])
        if origin is not None and is_changed and not long and version.only_rewords(before[origin]):
            continue
        if origin is not None and origin in exempt:
            if is_changed and (lines := version.lines_changed_since(before[origin])):
                selection.append(Selected(path, version.language, lines))
        elif is_changed or (long and not is_test(path)):
            selection.append(Selected(path, version.language))
    return selection
