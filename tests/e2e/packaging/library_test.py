#!/usr/bin/env python3
"""The library where it is installed: programs outside the checkout find it, and are built with nothing else."""
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from long_runs import long_only

BUILD = pathlib.Path(os.environ["CONCERTO"]).parent.parent
SOURCE = pathlib.Path(os.environ["CONCERTO_SOURCE"])
IS_RELEASE = "CMAKE_BUILD_TYPE:STRING=Release" in (BUILD / "CMakeCache.txt").read_text()
MANUAL = SOURCE / "docs/library.md"
PLAYS = "user,item\nann,1\nann,5\n" + "".join(f"{user},{4 * k + user % 4}\n" for user in range(40) for k in range(10)
                                if (user // 4 + k) % 5)


def run(*words, **how):
    finished = subprocess.run([*map(str, words)], capture_output=True, text=True, timeout=600, check=False, **how)
    if finished.returncode != 0:
        raise AssertionError(f"{words}: {finished.stdout[-3000:]}{finished.stderr[-3000:]}")
    return finished.stdout


@unittest.skipUnless(IS_RELEASE, "SKIPPED: what is installed is a release build")
class LibraryTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        scratch = tempfile.TemporaryDirectory(prefix="concerto_library_")
        cls.addClassCleanup(scratch.cleanup)
        cls.folder = pathlib.Path(scratch.name)
        run("cmake", "--install", BUILD, "--prefix", cls.folder / "installed")
        shutil.copytree(SOURCE / "examples", cls.folder / "examples")
        (cls.folder / "plays.csv").write_text(PLAYS)

    def check(self, program):
        out = run(program, "plays.csv", "plays.model", cwd=self.folder)
        lists = {line.split()[0]: line.split()[1:] for line in out.splitlines()}
        self.assertEqual(len(lists), 41)
        self.assertEqual({int(item) % 4 for item in lists["6"][:2]}, {2})
        model = run(self.folder / "installed/bin/concerto", "inspect", "plays.model", cwd=self.folder)
        self.assertIn("users               41", model)

    def test_find_package(self):
        run("cmake", "-G", "Ninja", "-S", self.folder / "examples", "-B", self.folder / "build",
            f"-DCMAKE_PREFIX_PATH={self.folder / 'installed'}")
        run("cmake", "--build", self.folder / "build")
        self.check(self.folder / "build/recommend")

    @long_only
    def test_pkg_config(self):
        run("g++", self.folder / "examples/recommend.cpp", "-o", self.folder / "by_pkg_config", *self.flags())
        self.check(self.folder / "by_pkg_config")

    def test_first_program_of_the_manual(self):
        program = re.search(r"```cpp\n(.*?)```", MANUAL.read_text(encoding="utf-8"), re.DOTALL)[1]
        (self.folder / "first.cpp").write_text(program)
        run("g++", "first.cpp", "-o", "first", *self.flags(), cwd=self.folder)
        items = run(self.folder / "first", cwd=self.folder).split()
        self.assertEqual(len(items), 10)
        self.assertEqual({int(item) % 4 for item in items[:4]}, {1})

    def test_there_is_one_version(self):
        version = re.search(r"project\(concerto VERSION (\S+)", (SOURCE / "CMakeLists.txt").read_text())[1]
        for program in ("concerto", "concerto-launch"):
            self.assertEqual(run(self.folder / "installed/bin" / program, "--version"), f"{program} {version}\n")
        self.assertIn(f"Version: {version}\n", next((self.folder / "installed").rglob("concerto.pc")).read_text())

    def flags(self):
        pages = next((self.folder / "installed").rglob("concerto.pc")).parent
        return run("pkg-config", "--cflags", "--libs", "concerto",
                   env={**os.environ, "PKG_CONFIG_PATH": str(pages)}).split()


if __name__ == "__main__":
    unittest.main()
