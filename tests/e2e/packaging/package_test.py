#!/usr/bin/env python3
"""The Debian package: what is in it, and that it works from where it is unpacked."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

from long_runs import IS_LONG, long_only

BUILD = pathlib.Path(os.environ["CONCERTO"]).parent.parent
SOURCE = pathlib.Path(os.environ["CONCERTO_SOURCE"])


def run(*words, **how):
    return subprocess.run([*map(str, words)], check=True, capture_output=True, text=True, timeout=300, **how).stdout


def why_not():
    """Packages are made of the release build."""
    if "CMAKE_BUILD_TYPE:STRING=Release" not in (BUILD / "CMakeCache.txt").read_text():
        return "SKIPPED: packages are made of release builds"
    if "/usr/" not in run("grep", "^fmt_DIR:", BUILD / "CMakeCache.txt"):
        return "SKIPPED: packages are made with the system's libraries"
    missing = [tool for tool in ("cpack", "dpkg-deb", "dpkg-shlibdeps", "help2man") if shutil.which(tool) is None]
    return f"SKIPPED: {', '.join(missing)} is not installed" if missing else ""


@unittest.skipIf(why_not(), why_not())
class PackageTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.scratch = tempfile.TemporaryDirectory(prefix="concerto_package_")
        cls.addClassCleanup(cls.scratch.cleanup)
        folder = pathlib.Path(cls.scratch.name)
        # Looking up the packages of the libraries takes most of the time.
        options = [] if IS_LONG else ["-D", "CPACK_DEBIAN_PACKAGE_SHLIBDEPS=OFF"]
        run("cpack", "--config", BUILD / "CPackConfig.cmake", "-B", folder, *options, cwd=folder)
        cls.package = next(folder.glob("concerto_*.deb"))
        cls.root = folder / "root"
        run("dpkg-deb", "-x", cls.package, cls.root)

    def test_programs_run_from_where_they_are(self):
        self.assertRegex(run(self.root / "usr/bin/concerto", "--version"), r"^concerto \d")
        self.assertIn("PROGRAM", run(self.root / "usr/bin/concerto-launch", "--help"))

    @long_only
    def test_it_asks_for_the_libraries_that_it_needs(self):
        needed = run("dpkg-deb", "-f", self.package, "Depends")
        for library in ("libc6", "libfmt", "libssl3", "libcurl4"):
            self.assertIn(library, needed)

    def test_each_command_has_a_page(self):
        pages = {path.name.split(".")[0] for path in (self.root / "usr/share/man/man1").iterdir()}
        listed = run(self.root / "usr/bin/concerto", "--help").split("Training commands:")[1].split("Example:")[0]
        commands = {f"concerto-{line.split()[0]}" for line in listed.splitlines() if line.startswith(" ")}
        self.assertEqual(pages, commands | {"concerto", "concerto-launch"})
        page = (self.root / "usr/share/man/man1/concerto-recommend.1").read_text()
        self.assertIn(".TH CONCERTO-RECOMMEND", page)
        self.assertIn("users\\-file", page)

    def complete(self, *words):
        script = (f'source {self.root}/usr/share/bash-completion/completions/concerto; COMP_WORDS=("$@"); '
                  'COMP_CWORD=$(($# - 1)); _concerto; echo "${COMPREPLY[@]}"')
        return run("bash", "-c", script, "-", self.root / f"usr/bin/{words[0]}", *words[1:]).split()

    def test_completion_knows_commands_and_options(self):
        self.assertEqual(self.complete("concerto", "rec"), ["recommend"])
        self.assertEqual(self.complete("concerto", "recommend", "--users"), ["--users", "--users-file"])
        self.assertEqual(self.complete("concerto", "recommend", "my"), [])
        self.assertIn("--nproc-per-node", self.complete("concerto-launch", "--n"))


if __name__ == "__main__":
    unittest.main()
