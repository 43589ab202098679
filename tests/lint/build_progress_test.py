#!/usr/bin/env python3
"""Tests the line that shows the progress of a build."""
import pathlib
import subprocess
import tempfile
import unittest

SCRIPTS = pathlib.Path(__file__).resolve().parents[2] / "scripts/lib"


def time_left(*numbers):
    return subprocess.check_output(["bash", "-euc", '. "$0"; time_left "$@"', SCRIPTS / "build.sh", *map(str, numbers)],
                                   text=True)


class BuildProgressTest(unittest.TestCase):
    def test_the_estimate_follows_the_rate(self):
        self.assertEqual(time_left(25, 100, 50), ", about 3 min left")
        self.assertEqual(time_left(25, 100, 250), ", about 13 min left")

    def test_the_start_and_the_end_have_no_estimate(self):
        for finished, total in ((0, 0), (0, 2), (16, 100), (100, 100)):
            self.assertEqual(time_left(finished, total, 60), "")

    def test_a_unity_file_weighs_as_much_as_its_sources(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(suffix=" b")))
        (folder / "a.cpp").write_text(" " * 100_000)
        (folder / "unity.cpp").write_text(f'#include "{folder}/a.cpp"\n' * 3)
        (folder / "build.ninja").write_text(f'rule c\n command = c++ -o $out -c "{folder}/$in"\n'
                                            "build a.o: c a.cpp\nbuild unity.o: c unity.cpp\nbuild b.o: c a.cpp\n")
        words = subprocess.check_output([SCRIPTS / "build_weights.py", folder, "a.o", "unity.o"], text=True).split()
        self.assertEqual(words[1::2], ["a.o", "unity.o"])
        self.assertAlmostEqual(int(words[2]) - int(words[0]), 200_000, delta=1000)


if __name__ == "__main__":
    unittest.main()
