#!/usr/bin/env python3
"""Hot rows travel as blocks of their own under their own bound, and are stored where they were."""
import unittest

from elastic_jobs import ElasticJobsTest

HOT = ("replication.items.hot.rows=0.05", "replication.items.hot.max_lag=0")
SNAPSHOTS = ("output.checkpoints=snapshots", "output.checkpoint_every=2")


class HotRowsTest(ElasticJobsTest):
    def rmse(self):
        return self.read_json("report.json")["final"]["metrics"]["rmse"]

    def test_strong_gives_the_bytes_of_the_collective_run(self):
        exact = ("solver.kind=als", "solver.inner=cholesky", "solver.epochs=3")
        self.train(2, *exact, "replication.collective=factors", "output.model=out/collective")
        self.train(2, *exact, *HOT, "replication.users.hot.rows=0.1", "replication.control=manual")
        self.assertTrue(self.factors() == self.factors("out/collective"))
        self.assertEqual(self.read_json("report.json")["replication"]["hot_rows"]["users"]["rows"], 50)

    def test_they_keep_their_bound_under_eventual(self):
        for solver in ("als", "sgd"):
            with self.subTest(solver=solver):
                self.train(3, *HOT, f"solver.kind={solver}", "solver.epochs=6", "replication.level=eventual")
                hot = self.read_json("report.json")["replication"]["hot_rows"]
                self.assertEqual(list(hot), ["items"])
                self.assertEqual((hot["items"]["rows"], hot["items"]["lag"]["max"]), (13, 0))
                self.assertGreater(hot["items"]["share_of_entries"], 0.1)

    def test_they_outlive_a_rank_and_their_snapshot_serves_a_run_without_them(self):
        common = ("solver.kind=als", *SNAPSHOTS)
        job = self.start_job(3, *common, *HOT, "replication.level=bounded", "emulation.pace=15",
                             options=("--max-restarts", 0, "--min-ranks", 2))
        while job.await_epoch() < 8:
            pass
        self.signal_rank(1)
        job.await_line("training continues with 2 workers")
        job.await_line(r"snapshot .*written")
        self.signal_rank(0)
        job.await_end(1, 137)
        epochs = f"solver.epochs={len(job.lines) + 10}"  # more than were done
        self.assertIn("resum", self.train(0, *common, epochs, "output.checkpoint_every=1h", "--resume"))
        resumed = self.rmse()
        self.train(0, "solver.kind=als", "solver.epochs=8")
        self.assertLess(resumed, 1.15 * self.rmse())


if __name__ == "__main__":
    unittest.main()
