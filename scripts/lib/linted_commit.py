"""Finds the C++ files that clang-tidy must check again, given a commit of main on which .ci/run has passed."""
from pathlib import Path

from clang_tidy import Tidy
from lint_selection import git

LINTED_COMMIT = "fe06f983"
# These decide which lines are checked, and with which program, checks and compiler flags.
SETTINGS = ("CMakeLists.txt", "CMakePresets.json", "cmake/", "scripts/lib/clang_tidy.py", "scripts/lib/join_sources.py",
            "scripts/lib/compile_commands.py", "scripts/lib/lint_selection.py")


def changed_since(root: Path, commit: str) -> set[str]:
    """Returns the paths at which the working tree differs from a commit in any byte."""
    tracked = git(root, "diff", "-z", "--name-only", "--no-renames", commit)
    untracked = git(root, "ls-files", "-z", "--others", "--exclude-standard")
    return set((tracked + untracked).decode().split("\0")) - {""}


def changes_settings(changed: set[str]) -> bool:
    return any(path.startswith(SETTINGS) or path.endswith(".clang-tidy") for path in changed)


def files_to_check(tidy: Tidy, commit: str) -> list[Path]:
    """Leaves out the selected files that have passed in the commit, if nothing that they read has changed."""
    changed = changed_since(tidy.root, commit)
    if changes_settings(changed):
        return list(tidy.selection)
    changed_files = {tidy.root / path for path in changed}

    def has_passed(path: Path) -> bool:
        source = tidy.source_for(path)
        may_have_been_skipped = source.has_guessed_flags or path.is_relative_to(tidy.root / "python")
        return not may_have_been_skipped and source.files.isdisjoint(changed_files)

    files = [path for path in tidy.selection if not has_passed(path)]
    tidy.say(f"== {len(tidy.selection) - len(files)} C++ files and their headers are as they passed in {commit}")
    return files
