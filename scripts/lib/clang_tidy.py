"""Runs clang-tidy on selected lines of C++ files, for scripts/lint and scripts/tidy.

Findings are filtered here and not by --line-filter, because their lines must first be mapped back from joined files.
"""
import argparse
import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from compile_commands import Flags, files_read, read_commands, text_of
from join_sources import JoinedFile, Source, group_sources, joined_flags
from lint_selection import Language, Selected

PROGRAM = "clang-tidy-22"  # It skips the declarations of system headers, on which earlier versions spend most time.
MAX_PROCESSES = 8  # This limits the memory that is used.
DIAGNOSTIC = re.compile(r"(?:(/[^:]+):(\d+):(\d+): )?(error|warning|note): (.*)")
COMPILE_ERROR = "clang-diagnostic-error"
# In a joined file these checks also see the code of the other sources, so their findings are confirmed alone.
CONTEXT_DEPENDENT = ("clang-analyzer-", "clang-diagnostic-", "bugprone-exception-escape", "cert-err58-cpp",
                     "bugprone-forward-declaration-namespace", "readability-redundant-declaration",
                     "readability-inconsistent-declaration-parameter-name", "readability-suspicious-call-argument",
                     "misc-unused-using-decls")
# The analyzer follows calls less deeply, which takes a third of the time.
SHALLOW_ANALYSIS = ["-Xclang", "-analyzer-config", "-Xclang", "mode=shallow"]


@dataclass
class Finding:
    check: str
    places: list[tuple[Path, int]]  # The place of the finding, then those of its notes.
    lines: list[str]

    def is_in(self, source: Source) -> bool:
        return any(path in source.files for path, _ in self.places)


def parse_findings(output: str, joined: JoinedFile | None) -> list[Finding]:
    findings: list[Finding] = []
    for line in output.splitlines():
        if match := DIAGNOSTIC.match(line):
            name, number, column, level, message = match.groups()
            if level != "note":
                check = re.search(r"\[([\w.-]+)[^\[]*\]$", message)
                findings.append(Finding(check[1] if check else COMPILE_ERROR, [], []))
            if name and findings:
                path, row = Path(os.path.normpath(name)), int(number)
                if joined and path == joined.path:
                    path, row = joined.origin(row)
                findings[-1].places.append((path, row))
                line = f"{path}:{row}:{column}: {level}: {message}"
        if findings:
            # The numbers beside quoted code would be those of the joined file.
            findings[-1].lines.append(re.sub(r"^ *\d* \|", "    |", line))
    return findings


@cache
def config_of(path: Path) -> Path:
    return next(folder / ".clang-tidy" for folder in path.parents if (folder / ".clang-tidy").exists())


@cache
def digest_of(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()


class Tidy:
    """One run over a selection. Without `joined`, every source is parsed alone and analyzed in full depth."""

    def __init__(self, root: Path, build: Path, selection: Iterable[Selected], joined: bool = True) -> None:
        self.root = root
        self.build = build
        self.joined = joined
        self.selection = {root / selected.path: selected for selected in selection}
        self.commands = read_commands(root, build)
        user_cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
        self.cache = Path(os.environ.get("CONCERTO_LINT_CACHE") or user_cache / "concerto/clang-tidy")
        self.version = subprocess.run([PROGRAM, "--version"], capture_output=True, text=True, check=True).stdout

    def nearest_flags(self, path: Path) -> Flags:
        """Guesses the flags of a file that the preset does not compile. It may need the CUDA toolkit's headers."""
        flags = self.commands[max(self.commands, key=lambda other: len(os.path.commonpath([path, other])))]
        nvcc = shutil.which("nvcc")
        return flags | Flags((), (f"-isystem{Path(nvcc).resolve().parents[1] / 'include'}",)) if nvcc else flags

    def source_for(self, path: Path) -> Source:
        """Returns what to parse in order to check a file. For a header this is a source that includes it, if any."""
        config = config_of(path)
        if path in self.commands:
            return Source(path, self.commands[path], config)
        users = [user for user, flags in self.commands.items() if path in files_read(user, flags.folders)]
        if not users:
            return Source(path, self.nearest_flags(path), config, has_guessed_flags=True)
        user = min(users, key=lambda user: (config_of(user) != config, user.stem != path.stem, len(text_of(user))))
        return Source(user if config_of(user) == config else path, self.commands[user], config)

    def sources(self, paths: Iterable[Path]) -> list[Source]:
        """Returns sources that together read all of these files, each under the file's own configuration."""
        sources: list[Source] = []
        covered: set[Path] = set()
        for path in sorted(paths, key=lambda path: (path not in self.commands, path)):
            if path in self.commands or path not in covered:
                source = self.source_for(path)
                sources.append(source)
                if not source.has_guessed_flags:
                    covered |= {file for file in source.files if self.is_checked(file, source.config)}
        return sources

    def is_checked(self, path: Path, config: Path) -> bool:
        return path in self.selection and config_of(path) == config

    def counts(self, finding: Finding, config: Path) -> bool:
        """A finding in a library's header is charged to the first line of the project that its notes name."""
        path, line = next((place for place in finding.places if place[0].is_relative_to(self.root)), (self.root, 0))
        return self.is_checked(path, config) and self.selection[path].covers(line)

    def cache_entry(self, source: Source) -> Path:
        """Returns the file whose existence says that this source was clean with the same inputs."""
        scripts = Path(__file__).resolve().parent
        settings = [self.root / ".clang-tidy", source.config, scripts / "clang_tidy.py", scripts / "join_sources.py"]
        inputs = [self.version.partition("Host CPU")[0], str(self.joined), str(source.path), *source.flags.arguments(),
                  *(f"{path} {digest_of(path)} {self.selection.get(path)}" for path in sorted(source.files)),
                  *map(digest_of, settings)]
        return self.cache / hashlib.sha256("\n".join(inputs).replace(str(self.root), "").encode()).hexdigest()

    def invoke(self, group: Sequence[Source], checks: Iterable[str] = ()) -> list[Finding]:
        """Runs clang-tidy once, and returns the compile errors, or else the findings that count."""
        config = group[0].config
        options = ["--quiet", f"--config-file={config}", "--header-filter=.*"]
        if checks:
            # clang-tidy refuses to run with compiler warnings alone, so one cheap check is always added.
            options.append(f"--checks=-*,misc-misplaced-const,{','.join(checks)}")
        flags = ["-xc++", *joined_flags(group).arguments(), "-Wno-unknown-warning-option", "-ferror-limit=0"]
        if len(group) > 1:
            flags.append("-Wno-shadow")
        if self.joined:
            flags += SHALLOW_ANALYSIS
        with tempfile.TemporaryDirectory(dir=self.build) as folder:
            joined = JoinedFile(Path(folder) / "joined.cpp", group) if len(group) > 1 or group[0].is_header else None
            main_file = joined.path if joined else group[0].path
            result = subprocess.run([PROGRAM, *options, str(main_file), "--", *flags], capture_output=True, text=True,
                                    errors="replace")
        findings = parse_findings(result.stdout, joined)
        if result.returncode not in (0, 1) or (result.returncode and not findings) or "Error parsing" in result.stderr:
            raise RuntimeError(f"{PROGRAM} failed on {group[0].path} with status {result.returncode}:\n{result.stderr}")
        return ([finding for finding in findings if finding.check == COMPILE_ERROR]
                or [finding for finding in findings if self.counts(finding, config)])

    def check(self, group: Sequence[Source]) -> list[Finding]:
        """Returns the findings of a group, and records its clean sources in the cache."""
        findings = self.invoke(group)
        if findings and findings[0].check == COMPILE_ERROR:
            return self.handle_compile_errors(group, findings)
        doubtful = [finding for finding in findings if len(group) > 1 and finding.check.startswith(CONTEXT_DEPENDENT)]
        findings = [finding for finding in findings if finding not in doubtful]
        for source in group:
            if checks := {finding.check for finding in doubtful if finding.is_in(source)}:
                findings += self.invoke([source], checks)
        for source in group:
            if not any(finding.is_in(source) for finding in findings):
                self.cache_entry(source).touch()
        return findings

    def handle_compile_errors(self, group: Sequence[Source], errors: list[Finding]) -> list[Finding]:
        """Separates the sources that do not compile together with the others, and checks both parts."""
        if len(group) == 1:
            source = group[0]
            needs_nvcc = source.path.suffix in (".cu", ".cuh")
            if not (source.has_guessed_flags and (needs_nvcc or "file not found" in errors[0].lines[0])):
                return errors
            self.say(f"== SKIPPED: {source.path} has no compile command, and does not compile with the flags of its "
                     f"neighbors: {errors[0].lines[0]}")
            return []
        paths = {source.path for source in group}
        blamed = {next((path for path, _ in error.places if path in paths), None) for error in errors}
        apart = [source for source in group if source.path in blamed]
        if len(apart) in (0, len(group)):
            apart = list(group[len(group) // 2:])
        self.say(f"== checking {len(apart)} of {len(group)} joined sources separately, because of {errors[0].lines[0]}")
        return self.check([source for source in group if source not in apart]) + self.check(apart)

    def say(self, text: str) -> None:
        print(text.replace(f"{self.root}/", "") + "\n", end="", flush=True)

    def run(self, paths: Iterable[Path] | None = None) -> bool:
        """Checks these files, by default the whole selection. Prints the findings, and returns True without any."""
        self.cache.mkdir(parents=True, exist_ok=True)
        sources = self.sources(self.selection if paths is None else paths)
        pending = [source for source in sources if not self.cache_entry(source).exists()]
        groups = group_sources(pending) if self.joined else [[source] for source in pending]
        self.say(f"== clang-tidy: {len(pending)} sources in {len(groups)} runs, "
                 f"{len(sources) - len(pending)} more known to be clean")
        printed: set[str] = set()
        with ThreadPoolExecutor(min(MAX_PROCESSES, len(os.sched_getaffinity(0)))) as pool:
            for run in as_completed(pool.submit(self.check, group) for group in sorted(groups, key=len, reverse=True)):
                for finding in run.result():
                    if finding.lines[0] not in printed:
                        printed.add(finding.lines[0])
                        self.say("\n".join(finding.lines))
        return not printed


def main() -> int:
    """The part of scripts/tidy that follows the choice of files. It runs at the top of the checkout."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--headers", required=True)
    parser.add_argument("--joined", action="store_true")
    parser.add_argument("files", type=Path, nargs="+")
    arguments = parser.parse_args()
    root = Path.cwd()
    files = [file.resolve() for file in arguments.files]
    tracked = subprocess.check_output(["git", "ls-files", "-co", "--exclude-standard", "*.hpp", "*.cuh", "*.h"],
                                      text=True).splitlines()
    paths = [os.path.relpath(file) for file in files] + [path for path in tracked if re.search(arguments.headers, path)]
    selection = [Selected(path, Language.CPP) for path in paths]
    return 0 if Tidy(root, arguments.build.resolve(), selection, arguments.joined).run(files) else 1


if __name__ == "__main__":
    sys.exit(main())
