#!/usr/bin/env python3
"""Tests the record with which scripts/test --long continues an interrupted run."""
import pathlib
import subprocess
import tempfile
import unittest

SCRIPTS = pathlib.Path(__file__).resolve().parents[2] / "scripts/lib"
STAGES = """
work() { echo "ran $1"; [ ! -e "build/$1.fails" ]; true; }
open_record build/long "$(state_of_sources)"
for name in a b c; do once $name work $name; done
"""
COMMIT = "git add . && git -c user.name=Test -c user.email=test@localhost commit -qm test"


class StagesTest(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.shell(f"git init -q && mkdir build && echo build >.gitignore && echo 1 >source && {COMMIT}")

    def shell(self, script, status=0):
        done = subprocess.run(["bash", "-euc", f'. "$0/common.sh"; . "$0/stages.sh"; {script}', SCRIPTS],
                              cwd=self.folder, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stdout

    def stages_run(self, status=0):
        return "".join(line[-1] for line in self.shell(STAGES, status).splitlines() if line.startswith("ran "))

    def test_a_run_continues_with_the_stage_that_failed(self):
        (self.folder / "build/b.fails").touch()
        self.assertEqual(self.stages_run(status=1), "ab")
        (self.folder / "build/b.fails").unlink()
        self.assertEqual(self.stages_run(), "bc")
        self.assertEqual(self.stages_run(), "")

    def test_any_change_of_the_sources_starts_again(self):
        for change in ("true", "echo 2 >source", "echo 1 >new", "echo 2 >new", COMMIT):
            self.shell(change)
            self.assertEqual(self.stages_run(), "abc", change)

    def test_only_tests_that_passed_are_left_out(self):
        (self.folder / "CTestTestfile.cmake").write_text("add_test(good true)\nadd_test(bad false)\nadd_test(ok true)")
        self.assertEqual(self.shell("ctest >results || passed_tests results"), "good|ok\n")


if __name__ == "__main__":
    unittest.main()
