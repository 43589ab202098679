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

    def test_cluster_library(self):
        source = self.folder / "cluster_program"
        shutil.copytree(pathlib.Path(__file__).with_name("cluster_program"), source)
        run("cmake", "-G", "Ninja", "-S", source, "-B", source, f"-DCMAKE_PREFIX_PATH={self.folder / 'installed'}")
        run("cmake", "--build", source)
        run("g++", *source.rglob("main.cpp.o"), "-o", source / "by_pkg_config", *self.flags("concerto-cluster"))
        for program in ("cluster_program", "by_pkg_config"):
            (source / "audit.log").unlink(missing_ok=True)
            self.assertEqual(run(source / program, cwd=source), "store: hello\ngloo: 127.0.0.1\naudit writers: 1\n")

    def test_the_symbols_of_the_release_are_there(self):
        for name in ("libconcerto", "libconcerto_cluster"):
            archive = next((self.folder / "installed").rglob(f"{name}.a"))
            defined = set(run("nm", "--defined-only", "--extern-only", "--just-symbols", archive).split())
            released = {symbol for path in SOURCE.glob(f"tests/compatibility/releases/*/{name}.symbols")
                        for symbol in path.read_text().split()}
            self.assertGreater(len(released), 50)
            # No program could call these.
            private = ("11Recommender7measureE", "11Recommender10entries_ofE", "5IdMap9set_orderE",
                       "5IdMap10set_labelsE", "13SweepMeasures13loss_of_usersE")
            self.assertEqual({symbol for symbol in released - defined if not any(part in symbol for part in private)},
                             set())

    def test_there_is_one_version(self):
        version = re.search(r"project\(concerto VERSION (\S+)", (SOURCE / "CMakeLists.txt").read_text())[1]
        for program in ("concerto", "concerto-launch"):
            self.assertEqual(run(self.folder / "installed/bin" / program, "--version"), f"{program} {version}\n")
        self.assertIn(f"Version: {version}\n", next((self.folder / "installed").rglob("concerto.pc")).read_text())

    def flags(self, package="concerto"):
        pages = next((self.folder / "installed").rglob("concerto.pc")).parent
        return run("pkg-config", "--cflags", "--libs", package,
                   env={**os.environ, "PKG_CONFIG_PATH": str(pages)}).split()


if __name__ == "__main__":
    unittest.main()
