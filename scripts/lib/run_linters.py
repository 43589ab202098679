"""Runs the linters on the files that lint_selection.py selects. scripts/lint describes the options."""
import argparse
import json
import os
import shutil
import subprocess
import sys
import sysconfig
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from pathlib import Path

from clang_tidy import PROGRAM, Tidy
from lint_selection import Language, Selected, available_history, has_commit, is_test, select, working_tree
from linted_commit import LINTED_COMMIT, files_to_check

# The released commits, from 0.1.0 on. In the files of the first, only new and changed lines are checked.
RELEASES = ("4abaca2", "4b5ab4a", "fccbc90d", "bd6389c9", "025c11c5")
RECORDED_RELEASES = "tests/compatibility/releases/"

ROOT = Path(__file__).resolve().parents[2]
TOOLS = ROOT / "build/lint"

Report = tuple[str, int | None, str]  # A path, a line (None if the finding counts on any line) and a message.


def say(text: str) -> None:
    print(f"== {text}", flush=True)


def require(program: str) -> None:
    if not shutil.which(program):
        raise RuntimeError(f"{program} is missing: run scripts/install-dependencies develop")


def output_of(command: Sequence[str | Path], statuses: Sequence[int] = (0,), **environment: str) -> str:
    """Runs a command, and returns its output if it ends with one of these exit statuses."""
    result = subprocess.run(command, cwd=ROOT, env=os.environ | environment, capture_output=True, text=True)
    if result.returncode not in statuses or (result.returncode and not result.stdout.strip()):
        raise RuntimeError(f"{command[0]} failed with status {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout


def is_clean(files: Sequence[Selected], reports: Iterable[Report]) -> bool:
    """Prints the reports on selected lines, and returns True if there are none."""
    selection = {file.path: file for file in files}
    counted = [f"{path}:{line or 1}: {message}" for path, line, message in reports
               if path in selection and (line is None or selection[path].covers(line))]
    for text in counted:
        print(text, flush=True)
    return not counted


def run_ruff(files: Sequence[Selected]) -> bool:
    say(f"ruff: {len(files)} files")
    command = [str(TOOLS / "bin/ruff"), "check", "--no-cache", "--output-format=json", *(file.path for file in files)]
    return is_clean(files, ((os.path.relpath(found["filename"], ROOT),
                             None if found["code"] in (None, "invalid-syntax") else found["location"]["row"],
                             f"{found['message']} [ruff {found['code']}]")
                            for found in json.loads(output_of(command, (0, 1)))))


def import_folder(path: str) -> Path:
    """Returns the folder from which a module is imported: the nearest one that is not a package."""
    return next(folder for folder in (ROOT / path).parents if not (folder / "__init__.py").exists())


def run_mypy(files: Sequence[Selected]) -> bool:
    """Runs mypy once for each folder, because modules in different folders may have the same name."""
    say(f"mypy: {len(files)} files")
    # Scripts import modules of other folders through sys.path, which mypy does not evaluate.
    modules = [path for path in working_tree(ROOT) if path.endswith(".py") and not path.endswith("_test.py")]
    folders = sorted({import_folder(path) for path in modules}, key=lambda folder: ("tests" in folder.parts, folder))
    # Some benchmarks call helpers of the tests, which need no annotations.
    helpers = [f"--untyped-calls-exclude={Path(path).stem}" for path in modules if is_test(path)]
    groups = defaultdict(list)
    for file in files:
        groups[import_folder(file.path), file.path.endswith((".py", ".pyi"))].append(file)
    results = []
    for (folder, _), group in groups.items():
        command = [str(TOOLS / "bin/mypy"), "--strict", "--scripts-are-modules", "--output=json",
                   f"--cache-dir={TOOLS / 'mypy-cache'}", *helpers, *(file.path for file in group)]
        output = output_of(command, (0, 1), MYPYPATH=os.pathsep.join(map(str, [folder, *folders])))
        findings = [json.loads(line) for line in output.splitlines() if line.strip()]
        results.append(is_clean(group, ((os.path.relpath(ROOT / found["file"], ROOT), found["line"],
                                         f"{found['message']} [mypy {found['code']}]")
                                        for found in findings if found["severity"] == "error")))
    return all(results)


def run_shellcheck(files: Sequence[Selected]) -> bool:
    say(f"shellcheck: {len(files)} files")
    require("shellcheck")
    command = ["shellcheck", "--external-sources", "--format=json1", *(file.path for file in files)]
    parse_errors = (1072, 1073)  # After these, nothing else in the file is checked.
    return is_clean(files, ((found["file"], None if found["code"] in parse_errors else found["line"],
                             f"{found['message']} [shellcheck SC{found['code']}]")
                            for found in json.loads(output_of(command, (0, 1)))["comments"]))


def run_clang_tidy(files: Sequence[Selected], linted: str | None) -> bool:
    """Configures the preset tidy with the fuzzing harnesses and, if it is needed, the Python module."""
    require(PROGRAM)
    options = ["-DCONCERTO_PYTHON=OFF"]
    if engine := [file for file in files if file.path.startswith("python/")]:
        if Path(sysconfig.get_path("include"), "Python.h").exists():
            python = TOOLS / "bin/python"
            nanobind = output_of([python, "-m", "nanobind", "--cmake_dir"]).strip()
            options = ["-DCONCERTO_PYTHON=ON", f"-DPython_EXECUTABLE={python}", f"-Dnanobind_DIR={nanobind}"]
        else:
            say(f"SKIPPED: Python.h is missing (package python3-dev): {' '.join(file.path for file in engine)}")
            files = [file for file in files if file not in engine]
    output_of(["cmake", "--preset", "tidy", "-DCONCERTO_BUILD_FUZZERS=ON", *options])
    tidy = Tidy(ROOT, ROOT / "build/tidy", files)
    return tidy.run(files_to_check(tidy, linted) if linted else None)


def lint(selection: Sequence[Selected], linted: str | None) -> bool:
    """Runs every linter, also after one has failed."""
    def written_in(language: Language) -> list[Selected]:
        return [file for file in selection if file.language is language]

    python = written_in(Language.PYTHON)
    runs: list[tuple[Callable[[Sequence[Selected]], bool], list[Selected]]] = [
        (run_ruff, python), (run_mypy, [file for file in python if not is_test(file.path)]),
        (run_shellcheck, written_in(Language.SHELL)),
        (partial(run_clang_tidy, linted=linted), written_in(Language.CPP))]
    passed = True
    for run, files in runs:
        try:
            if files and not run(files):
                passed = False
        except RuntimeError as error:
            print(f"lint: {error}", file=sys.stderr, flush=True)
            passed = False
    return passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--since")
    parser.add_argument("--only", choices=("scripts", "cpp"))
    parser.add_argument("--long", action="store_true")
    parser.add_argument("--list", action="store_true")
    arguments = parser.parse_args()
    if arguments.since and not has_commit(ROOT, arguments.since):
        sys.exit(f"this clone has no commit {arguments.since}; check the name, or run git fetch --unshallow")
    wanted = RELEASES[:2] if arguments.long else RELEASES
    history = available_history(ROOT, wanted)
    since = arguments.since or history[-1]
    if missing := [commit for commit in wanted if commit not in history]:
        print(f"lint: warning: this clone lacks {', '.join(missing)}; linting the changes since {since}. If it is "
              "shallow, run git fetch --unshallow", file=sys.stderr)
    selection = select(ROOT, since, history, arguments.long)
    if arguments.only:
        selection = [file for file in selection if (file.language is Language.CPP) == (arguments.only == "cpp")]
    recorded = [file for file in selection if file.path.startswith(RECORDED_RELEASES)]
    selection = [file for file in selection if file not in recorded]
    if arguments.list:
        sys.stdout.writelines(f"{file}\n" for file in selection)
        return 0
    if recorded:
        say(f"SKIPPED: {len(recorded)} files in {RECORDED_RELEASES}, which must stay as they were recorded")
    is_default = not (arguments.long or arguments.since or missing)
    passed = lint(selection, LINTED_COMMIT if is_default and has_commit(ROOT, LINTED_COMMIT) else None)
    say(f"lint {'passed' if passed else 'FAILED'}: {len(selection)} files selected")
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
