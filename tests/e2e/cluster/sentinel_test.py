#!/usr/bin/env python3
"""The sentinel in real runs: drift is noticed and mended, also after a loss, and every report measures."""
import signal
import time
import unittest

from elastic_jobs import ElasticJobsTest
from long_runs import long_only

WITHIN_MS = 500
MAX_DRIFT = 1e-7  # which every step of SGD exceeds
WATCHED = ("replication.control=sentinel", f"replication.sentinel.within_ms={WITHIN_MS}",
           f"replication.sentinel.max_drift={MAX_DRIFT}", "solver.kind=sgd", "solver.learning_rate=0.05",
           "emulation.pace=40", "cluster.dead_after_ms=25000")


class SentinelTest(ElasticJobsTest):
    def sentinel(self):
        return self.read_json("report.json")["replication"]["sentinel"]

    def freeze_and_resume(self, job, rank):
        self.signal_rank(rank, signal.SIGSTOP)
        time.sleep(2 * WITHIN_MS / 1000)
        self.signal_rank(rank, signal.SIGCONT)
        job.seen = len(job.lines)
        for _ in range(3):
            job.await_epoch()

    def test_drift_is_mended_before_and_after_the_coordinator_is_lost(self):
        job = self.start_job(3, *WATCHED, options=("--max-restarts", 0, "--min-ranks", 1))
        job.await_line("epoch 2/")
        self.freeze_and_resume(job, 2)
        self.signal_rank(0)
        job.await_line("training continues with 2 workers")
        for _ in range(2):
            job.await_line(r"\[rank 1\].*epoch \d+/")
        self.freeze_and_resume(job, 2)
        job.stop()

        sentinel = self.sentinel()
        self.assertGreaterEqual(len(sentinel["synchronizations"]), 2, "the first outlives the coordinator")
        self.assertTrue(any(forced["mended_ms"] for forced in sentinel["synchronizations"]))
        self.assertGreater(sentinel["measured"]["peak_drift"], MAX_DRIFT)
        self.assertGreater(sentinel["measured"]["longest_ms"], 0.0)
        self.assertLessEqual(sentinel["measured"]["longest_ms"], WITHIN_MS)

    @long_only
    def test_where_nothing_is_overdue_it_holds_no_worker_back(self):
        self.train(2, "replication.control=sentinel", "replication.level=bounded", "solver.epochs=250",
                   "replication.sentinel.within_ms=600000", "replication.sample_seconds=0.001", "evaluate.every=0")
        sentinel = self.sentinel()
        self.assertEqual((sentinel["enforced"], sentinel["synchronizations"], sentinel["stopped_seconds"]),
                         (True, [], 0.0))
        index = self.read_json("report.json")["replication"]["consistency_index"]
        self.assertGreater(min(value for _, value in index), 0.9)

    def test_limits_without_a_sentinel_and_slow_ranks_that_do_not_exist_get_a_warning(self):
        said = self.train(2, "replication.level=eventual", "replication.sentinel.max_drift=0.01", "solver.epochs=2",
                          "emulation.pace=1", "emulation.slow_ranks=7")
        self.assertEqual(said.count('enforced only with replication.control = "sentinel"'), 1)
        self.assertIn("workers up to rank 6, but the last worker is rank 1", said)

    def test_other_runs_are_measured_too(self):
        for level in ("strong", "eventual"):
            with self.subTest(level=level):
                job = self.start_job(2, f"replication.level={level}", "solver.kind=sgd", "emulation.pace=10",
                                     "cluster.dead_after_ms=25000", f"output.model=out/{level}")
                job.await_line("epoch 2/")
                if level == "eventual":
                    self.freeze_and_resume(job, 1)
                job.stop()
                sentinel = self.sentinel()
                self.assertEqual([sentinel[key] for key in ("enforced", "max_drift", "within_ms", "synchronizations")],
                                 [False, 0.05, 2000, []])
                self.assertEqual(sentinel["measured"]["peak_drift"] > 0.0, level == "eventual")


if __name__ == "__main__":
    unittest.main()
