#!/usr/bin/env python3
"""Tests the line that shows the progress of a build."""
import pathlib
import subprocess
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "scripts/lib/build.sh"


def progress(*numbers):
    return subprocess.check_output(["bash", "-euc", '. "$0"; describe_progress "$@"', SCRIPT, *map(str, numbers)],
                                   text=True)


class BuildProgressTest(unittest.TestCase):
    def test_the_estimate_follows_the_rate(self):
        self.assertEqual(progress(25, 100, 50), "25 of 100 steps, 0:50 elapsed, about 3 min left")
        self.assertEqual(progress(25, 100, 250), "25 of 100 steps, 4:10 elapsed, about 13 min left")

    def test_the_start_and_the_end_have_no_estimate(self):
        self.assertEqual(progress(0, 0, 1), "0:01 elapsed")
        self.assertEqual(progress(0, 2, 1), "0 of 2 steps, 0:01 elapsed")
        self.assertEqual(progress(24, 100, 61), "24 of 100 steps, 1:01 elapsed")
        self.assertEqual(progress(100, 100, 61), "100 of 100 steps, 1:01 elapsed")


if __name__ == "__main__":
    unittest.main()
