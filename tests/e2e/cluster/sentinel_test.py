#!/usr/bin/env python3
"""The sentinel in real runs: drift is noticed and mended, the watcher's role moves, and every report measures."""
import signal
import unittest

from elastic_jobs import ElasticJobsTest
from long_runs import long_only

WITHIN_MS = 1000
MAX_DRIFT = 1e-7  # which every step of SGD exceeds
WATCHED = ("replication.control=sentinel", f"replication.sentinel.within_ms={WITHIN_MS}",
           f"replication.sentinel.max_drift={MAX_DRIFT}", "solver.kind=sgd", "solver.learning_rate=0.05",
           "emulation.pace=40", "cluster.dead_after_ms=25000")


class SentinelTest(ElasticJobsTest):
    def sentinel(self):
        return self.read_json("report.json")["replication"]["sentinel"]

    def freeze_until_mended(self, job, rank, watcher):
        """Again if the others had just stopped for want of a permit: then nothing drifts."""
        sign = None
        while sign != "forcing synchronization":
            self.signal_rank(rank, signal.SIGSTOP)
            sign = job.await_line(rf"\[rank {watcher}\].*sentinel: .*(forcing synchronization|is paused until)")[1]
            self.signal_rank(rank, signal.SIGCONT)
            if sign != "forcing synchronization":
                sign = job.await_line(r"forcing synchronization|epoch \d+/")[0]
        job.await_line(rf"\[rank {watcher}\].*made all replicas identical")

    def test_drift_is_mended_by_the_first_watcher_and_by_its_successor(self):
        job = self.start_job(3, *WATCHED, options=("--max-restarts", 0, "--min-ranks", 1))
        job.await_line("sentinel: rank 0 is monitoring drift")
        job.await_epoch()
        job.seen = 0  # a busy machine may have forced a synchronization already
        self.freeze_until_mended(job, 2, watcher=0)
        job.await_epoch()
        self.signal_rank(0)
        job.await_line("sentinel: rank 1 is monitoring drift")
        moved = job.seen
        job.await_line(r"\[rank 1\].*epoch \d+/")
        job.seen = moved
        self.freeze_until_mended(job, 2, watcher=1)
        job.await_epoch()
        job.stop()

        sentinel = self.sentinel()
        self.assertEqual(sentinel["watchers"], [0, 1])
        self.assertGreaterEqual(len(sentinel["synchronizations"]), 2, "the first outlives its watcher")
        self.assertTrue(any(forced["mended_ms"] for forced in sentinel["synchronizations"]))
        self.assertGreater(sentinel["stopped_seconds"], 0.0)
        self.assertGreater(sentinel["measured"]["peak_drift"], MAX_DRIFT)
        self.assertLessEqual(sentinel["measured"]["max_drift"], MAX_DRIFT)
        self.assertLessEqual(sentinel["measured"]["longest_ms"], WITHIN_MS)

    @long_only
    def test_where_nothing_is_overdue_it_samples_for_under_a_hundredth_of_the_bytes(self):
        self.train(2, "replication.control=sentinel", "replication.level=bounded", "solver.epochs=250",
                   "replication.sentinel.within_ms=600000", "replication.sample_seconds=0.001", "evaluate.every=0")
        sentinel = self.sentinel()
        self.assertEqual((sentinel["enforced"], sentinel["synchronizations"], sentinel["stopped_seconds"]),
                         (True, [], 0.0))
        self.assertGreater(sentinel["samples"][0]["consistency_index"], 0.9)
        self.assertGreater(sentinel["samples"][0]["loss"], 0.0)
        sent = sum(self.read_json("report.json")["replication"]["bytes_by_kind"].values())
        self.assertLess(sentinel["bytes"], sent / 100)

    def test_limits_without_a_sentinel_and_slow_ranks_that_do_not_exist_get_a_warning(self):
        said = self.train(2, "replication.level=eventual", "replication.sentinel.max_drift=0.01", "solver.epochs=2",
                          "emulation.pace=1", "emulation.slow_ranks=7")
        self.assertEqual(said.count('enforced only with replication.control = "sentinel"'), 1)
        self.assertIn("workers up to rank 6, but the last worker is rank 1", said)

    def test_other_runs_are_measured_without_a_message(self):
        for level in ("strong", "eventual"):
            with self.subTest(level=level):
                self.train(2, f"replication.level={level}", "solver.epochs=3", f"output.model=out/{level}")
                sentinel = self.sentinel()
                self.assertEqual([sentinel[key] for key in ("enforced", "max_drift", "within_ms", "bytes")],
                                 [False, 0.05, 2000, 0])
                self.assertEqual(sentinel["measured"]["peak_drift"] > 0.0, level == "eventual")


if __name__ == "__main__":
    unittest.main()
