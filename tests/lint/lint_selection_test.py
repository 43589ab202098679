#!/usr/bin/env python3
"""Tests which files and lines scripts/lint selects, on small temporary git repositories."""
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "scripts/lib"))
from lint_selection import Language, available_history, has_commit, select
from linted_commit import changed_since, changes_settings

# Neither the user's settings nor the variables of a git hook may reach the temporary repositories.
for name in [name for name in os.environ if name.startswith("GIT_")]:
    del os.environ[name]
os.environ.update(GIT_CONFIG_GLOBAL=os.devnull, GIT_CONFIG_NOSYSTEM="1")


def source(name, includes='#include "a.hpp"\n'):
    """Returns a C++ source whose lines, apart from the includes, occur in no source of another name."""
    return f"// {name}\n{includes}\n" + "".join(f"int {name}_{number}();\n" for number in range(4))


class LintSelectionTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = pathlib.Path(folder.name)
        self.git("init", "--quiet", "--template=")

    def git(self, *arguments):
        command = ["git", "-C", self.root, "-c", "user.name=test", "-c", "user.email=test@example.org", *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()

    def write(self, files):
        """Writes {path: text}. None removes the file."""
        for path, text in files.items():
            if text is None:
                (self.root / path).unlink()
            else:
                (self.root / path).parent.mkdir(parents=True, exist_ok=True)
                (self.root / path).write_text(text)

    def commit(self, files):
        self.write(files)
        self.git("add", "--all")
        self.git("commit", "--quiet", "--allow-empty", "--message=test")
        return self.git("rev-parse", "HEAD")

    def start(self, exempt, base):
        """Commits the files that are exempt, and then the changes up to the base of the comparison."""
        self.history = [self.commit(exempt), self.commit(base)]

    def selected(self, since=None, long=False):
        return [str(file) for file in select(self.root, since or self.history[1], self.history, long)]

    def test_new_files_are_selected_whether_committed_or_not(self):
        self.start({".gitignore": "/build/\n"}, {"src/same.cpp": source("same"), "src/gone.cpp": source("gone")})
        self.commit({"src/committed.cpp": source("committed")})
        self.write({"tests/staged_test.cpp": source("staged")})
        self.git("add", "--all")
        self.write({"src/not tracked.hpp": source("untracked"), "build/ignored.cpp": "", "src/gone.cpp": None})
        self.assertEqual(self.selected(), ["src/committed.cpp", "src/not tracked.hpp", "tests/staged_test.cpp"])

    def test_the_language_comes_from_the_suffix_or_the_first_line(self):
        self.start({}, {})
        self.write({"a.cu": "", "b-inl.h": "", "c.pyi": "", "d": "#!/usr/bin/env python3\n", "e.sh": "",
                    "f": "#!/bin/sh\n", "g.sbatch": "#!/usr/bin/env bash\n", "h": "#!/bin/zsh\n", "i.md": "# python\n"})
        self.assertEqual({file.path: file.language for file in select(self.root, "HEAD", self.history)},
                         {"a.cu": Language.CPP, "b-inl.h": Language.CPP, "c.pyi": Language.PYTHON, "d": Language.PYTHON,
                          "e.sh": Language.SHELL, "f": Language.SHELL, "g.sbatch": Language.SHELL})

    def test_reworded_sources_are_left_to_the_long_run(self):
        old = source("a") + 'f("one", \'"\', 1\'000);  // Old.\n'
        self.start({}, {"words.cpp": old, "code.cpp": old, "silenced.cpp": old})
        self.write({"words.cpp": source("a") + '/* New. */ f("two // "\n  R"(")", \'"\', 1\'000);\n',
                    "code.cpp": old.replace("000", "001"), "silenced.cpp": old.replace("Old.", "NOLINT")})
        self.assertEqual(self.selected(), ["code.cpp", "silenced.cpp"])
        self.assertEqual(self.selected(long=True), ["code.cpp", "silenced.cpp", "words.cpp"])

    def test_moves_and_includes_are_not_changes(self):
        before = '#include "a.hpp"\n#include <map>\n#define HWY_TARGET_INCLUDE "b.cpp"\n'
        after = '#include <map>\n\n#include "x/a.hpp"  // A\n#include "y.hpp"\n#define HWY_TARGET_INCLUDE "x/b.cpp"\n'
        self.start({"src/a.cpp": source("a", before)},
                   {"src/b.cpp": source("b", before), "src/c.cpp": source("c"), "src/d.cpp": source("d")})
        self.commit({"src/a.cpp": None, "src/x/a.cpp": source("a", after), "src/c.cpp": source("c", "")})
        self.write({"src/b.cpp": None, "src/x/b.cpp": source("b", after), "src/d.cpp": None, "src/e.cpp": source("d")})
        self.assertEqual(self.selected(), [])

    def test_imports_and_sourced_scripts_are_not_changes(self):
        self.start({}, {"a.py": "import b\n\nb.run()\n", "s.sh": ". lib/a.sh\nrun\n"})
        self.write({"a.py": None, "x/a.py": "import sys\nsys.path.insert(\n    0, 'y')\nsys.path[:0] = ['z']\n"
                                            "from y import (\n    b,\n)\nb.run()\n",
                    "s.sh": "# shellcheck source=../a.sh\n. ../a.sh\nrun\n"})
        self.assertEqual(self.selected(), [])

    def test_code_that_resembles_an_import_is_a_change(self):
        self.start({"a.py": 'import b\ntext = """\nimport c\n"""\n', "b.py": "first = 1\n"}, {})
        self.write({"a.py": 'import b; b.run()\ntext = """\nimport d\n"""\n', "b.py": "first = 1\nimport (\n"})
        self.assertEqual(self.selected(), ["a.py:1,3", "b.py:2"])

    def test_tiny_files_of_one_name_keep_their_own_history(self):
        self.start({"a/f.hpp": '#include "1.hpp"\nint old;\n'}, {"b/f.hpp": '#include "1.hpp"\nint added;\n'})
        self.write({"a/f.hpp": '#include "x/2.hpp"\nint added;\n', "b/f.hpp": None,
                    "c/f.hpp": '#include "x/2.hpp"\nint old;\nint b;\n'})
        self.assertEqual(self.selected(), ["c/f.hpp:3"])
        self.assertEqual(self.selected(long=True), ["a/f.hpp", "c/f.hpp:3"])

    def test_a_copy_or_a_reused_name_is_a_new_file(self):
        self.start({"a/f.cpp": source("f"), "a/g.cpp": source("g")}, {})
        self.write({"b/f.cpp": source("f"), "a/g.cpp": None, "b/g.cpp": source("unrelated")})
        self.assertEqual(self.selected(), ["b/f.cpp", "b/g.cpp"])

    def test_only_exempt_files_are_limited_to_their_changed_lines(self):
        self.start({"old.cpp": source("old"), "cut.cpp": source("cut")}, {"added.cpp": source("added")})
        self.write({"old.cpp": source("old", "#include <a>\n#include <b>\n").replace("old_1", "x") + "int y;\nint z;\n",
                    "cut.cpp": source("cut").replace("int cut_1();\n", ""),
                    "added.cpp": source("added").replace("int added_1();\n", "")})
        self.assertEqual(self.selected(), ["added.cpp", "old.cpp:6,9-10"])

    def test_a_file_stays_exempt_through_a_rewrite_and_several_moves(self):
        self.start({"a/f.cpp": source("first")}, {"a/f.cpp": source("second")})
        moved = self.commit({"a/f.cpp": None, "b/f.cpp": source("second") + "int x;\n"})
        self.write({"b/f.cpp": None, "c/g.cpp": source("second") + "int x;\nint y;\n"})
        self.assertEqual(self.selected(), ["c/g.cpp:8-9"])
        self.assertEqual(self.selected(since=moved), ["c/g.cpp:9"])
        self.assertEqual(self.selected(since=self.history[0]), ["c/g.cpp"])

    def test_long_adds_the_files_that_are_neither_exempt_nor_tests(self):
        self.start({"src/old.cpp": source("old")},
                   {"src/old.cpp": None, "src/x/old.cpp": source("old"), "src/added.cpp": source("added"),
                    "tests/a.cpp": source("a"), "python/tests/b.py": "b = 1\n", "bench/c_test.py": "c = 1\n"})
        self.write({"tests/new.cpp": source("new")})
        self.assertEqual(self.selected(long=True), ["src/added.cpp", "tests/new.cpp"])

    def test_earlier_commits_replace_missing_releases(self):
        oldest, first, second = (self.commit({}) for _ in range(3))
        self.assertEqual(available_history(self.root, [first, second, "0123abc"]), [first, second])
        self.assertEqual(available_history(self.root, ["0123abc", second]), [oldest, second])
        self.assertEqual(available_history(self.root, ["0123abc", "4567abc"]), [oldest])

    def test_every_difference_from_a_linted_commit_counts(self):
        linted = self.commit({f"{name}.hpp": source(name) for name in ("same", "moved", "reworded", "edited")})
        self.commit({"moved.hpp": None, "to/moved.hpp": source("moved"), "reworded.hpp": "//\n" + source("reworded")})
        self.write({"edited.hpp": source("edited", includes=""), "untracked.hpp": ""})
        self.assertEqual(changed_since(self.root, linted),
                         {"moved.hpp", "to/moved.hpp", "reworded.hpp", "edited.hpp", "untracked.hpp"})

    def test_other_checks_or_flags_void_a_linted_commit(self):
        self.assertFalse(changes_settings({"src/a.hpp", "docs/a.md"}))
        for path in (".clang-tidy", "tests/.clang-tidy", "cmake/layers.cmake", "scripts/lib/clang_tidy.py"):
            self.assertTrue(changes_settings({"src/a.hpp", path}), path)

    def test_a_missing_commit_is_noticed(self):
        self.assertTrue(has_commit(self.root, self.commit({})))
        self.assertFalse(has_commit(self.root, "0123abc"))


if __name__ == "__main__":
    unittest.main()
