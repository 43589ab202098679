#!/usr/bin/env python3
"""A minute of a kill in every ten seconds, at all levels side by side. `bench/faults stress` takes ten minutes."""
import json
import pathlib
import subprocess
import sys
import unittest

from launching import PROGRAM, SOURCE, LaunchingTest, clean_environment


class StressTest(LaunchingTest):
    def test_runs_end_by_themselves_as_good_as_undisturbed_ones(self):
        out = self.scratch / "result.json"
        finished = subprocess.run([sys.executable, SOURCE / "bench/faults", "stress", "--seconds=60", "--epochs=60",
                                   "--solvers=als", "--collectives=gloo", "--programs", pathlib.Path(PROGRAM).parent,
                                   "--out", out], capture_output=True, text=True, env=clean_environment(), check=False)
        self.assertEqual(finished.returncode, 0, finished.stdout + finished.stderr)
        rows = json.loads(out.read_text())["stress"]
        self.assertEqual(len(rows), 3)
        for row in rows:
            self.assertLessEqual(abs(row["rmse_off_by"]), 1e-3, row)
            # A process that is killed before it has joined, or after the end, is no member that is lost.
            self.assertIn(row["counted"], range(1, row["kills"] + 1), row)


if __name__ == "__main__":
    unittest.main()
