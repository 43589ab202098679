#!/usr/bin/env python3
"""Checks some cells of the comparison of consistency levels. Its times are simulated, so the machine has no effect."""
import csv
import os
import pathlib
import statistics
import subprocess
import unittest

from long_runs import long_only
from program import PROGRAM, SECONDS, ProgramTest

MOVIELENS = pathlib.Path(os.environ.get("CONCERTO_TEST_DATA", "")) / "ml-1m-rank/train.txt.gz"


class VirtualTimeTest(ProgramTest):
    def check(self, file, workers, seeds, scenario, limits):
        """Returns the rows of the table. A saved model that misses the loss of strong has an infinite time."""
        table = subprocess.run([f"{PROGRAM}-levels", file, f"--workers={workers}", f"--seeds={seeds}",
                                f"--scenarios={scenario}", f"--methods={','.join(limits)}"],
                               text=True, stdout=subprocess.PIPE, timeout=3 * SECONDS, check=True).stdout
        rows = list(csv.DictReader(table.splitlines(), delimiter="\t"))
        for method, limit in limits.items():
            with self.subTest(scenario=scenario, method=method, workers=workers):
                times = [float(row["to_loss"]) for row in rows if row["method"] == method]
                self.assertLess(statistics.mean(times), limit)
        return rows

    def test_generated_data(self):
        self.run_well("synth", "--implicit", "--rank", 8, "--users", 1500, "--items", 1500, "--entries", 60000,
                      "--out", "clicks")
        file = self.scratch / "clicks/train.txt"
        self.check(file, 4, 1, "equal", {"bounded": 1.1, "eventual": 1.1, "auto": 1.1})
        self.check(file, 4, 1, "thin", {"strong-int8": 0.4, "eventual-int8": 0.4})

    @unittest.skipUnless(MOVIELENS.exists(), "MovieLens 1M is not available")
    def test_a_slow_worker_on_movielens(self):
        self.check(MOVIELENS, 4, 3, "slow", {"eventual": 0.7, "auto": 0.5})

    @unittest.skipUnless(MOVIELENS.exists(), "MovieLens 1M is not available")
    def test_auto_moves_no_blocks_because_of_passing_disturbances(self):
        rows = self.check(MOVIELENS, 16, 1, "jitter,pauses", {"auto": 1.0})
        self.assertEqual([row["moves"] for row in rows], ["0", "0"])

    @unittest.skipUnless(MOVIELENS.exists(), "MovieLens 1M is not available")
    @long_only
    def test_sixteen_disturbed_workers_on_movielens(self):
        for scenario in ("jitter", "pauses"):
            self.check(MOVIELENS, 16, 3, scenario, {"eventual": 0.6, "auto": 0.6})


if __name__ == "__main__":
    unittest.main()
