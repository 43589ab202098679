#!/usr/bin/env python3
"""Implicit feedback at the relaxed levels, with workers that are slow, stand still, die and join."""
import json
import signal
import time
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM, SECONDS
from long_runs import long_only, variants

CONFIG = """
data = {train = "clicks/train.txt", test = "clicks/test.txt"}
model = {objective = "implicit", rank = 16}
compute = {backend = "cpu", threads = 1}
evaluate = {every = 0}
output = {model = "out/model", report = "report.json"}
"""
EVENTUAL = "replication.level=eventual"
SLOW = ("emulation.pace=10", "emulation.slow_ranks=1", "emulation.slow_factor=4")


class DeadlinesTest(ElasticJobsTest):
    def setUp(self):
        super().setUp()
        (self.scratch / "run.toml").write_text(CONFIG)
        self.call(PROGRAM, "synth", "--implicit", "--rank", 8, "--users", 2000, "--items", 2000, "--entries", 60000,
                  "--test-share", 0.2, "--out", "clicks")

    def report_of(self, workers, *settings):
        self.train(workers, *settings)
        return self.read_json("report.json")

    def assert_as_good(self, expected):
        final = self.read_json("report.json")["final"]
        is_softmax = expected["config"]["model"]["loss"] == "softmax"
        self.assertLess(final["loss"] / expected["final"]["loss"], 1.05 if is_softmax else 1.005)
        self.assertGreater(final["metrics"]["recall@20"], 0.92 * expected["final"]["metrics"]["recall@20"])

    def test_no_setting_changes_the_iteration(self):
        alone = self.report_of(1)
        for setting in ("level=bounded", "level=eventual", "control=auto", "control=sentinel", "placement=leased"):
            with self.subTest(setting):
                job = self.report_of(2, f"replication.{setting}")
                for table in ("model", "solver"):
                    self.assertEqual(job["config"][table], alone["config"][table])
                self.assertTrue(job["final"]["converged"])
                self.assert_as_good(alone)

    def test_a_slow_worker_misses_deadlines_without_spoiling_the_model(self):
        for loss in variants("model.loss=squared", long=["model.loss=softmax"]):
            alone = self.report_of(1, loss)
            for settings, bound in (((EVENTUAL,), 1000), (("replication.level=bounded", "replication.max_lag=1"), 1)):
                with self.subTest(loss=loss, settings=settings):
                    job = self.report_of(3, loss, *settings, *SLOW)
                    self.assertIn(job["replication"]["lag"]["max"], range(1, bound + 1))
                    self.assertEqual(job["final"]["kept_epoch"], len(job["epochs"]))
                    self.assert_as_good(alone)

    def epoch(self):
        status = json.loads(self.control("status", "--json").stdout)
        return (status["progress"] or {}).get("epoch")

    def test_one_of_two_workers_trains_on_while_the_other_stands_still(self):
        job = self.start_job(2, EVENTUAL, "solver.epochs=1000000", "emulation.pace=5", "cluster.dead_after_ms=600000",
                             "cluster.stalled_after_ms=600000")
        job.await_epoch()
        for stopped in (0, 1):
            self.signal_rank(stopped, signal.SIGSTOP)
            seen, limit = set(), time.monotonic() + SECONDS
            while len(seen) < 4 and time.monotonic() < limit:
                seen.add(self.epoch())
                time.sleep(0.2)
            self.signal_rank(stopped, signal.SIGCONT)
            self.assertEqual(len(seen), 4)
        job.stop()

    @long_only
    def test_the_blocks_of_a_worker_that_hangs_early_are_trained_by_the_others(self):
        for loss in ("model.loss=squared", "model.loss=softmax"):
            with self.subTest(loss):
                alone = self.report_of(1, loss)
                job = self.start_job(3, loss, EVENTUAL, "emulation.pace=10",
                                     options=("--min-ranks", 2, "--max-restarts", 0))
                job.await_epoch()
                self.signal_rank(0, signal.SIGSTOP)
                job.await_line("rank 0 .*lost")
                job.await_end(0)
                self.assert_as_good(alone)

    def test_a_job_resumes_from_any_checkpoint_with_prepared_data(self):
        self.call(PROGRAM, "prepare", "clicks/train.txt", "--objective", "implicit", "--split", 0.1, "--out", "prepared")
        settings = (EVENTUAL, "data.train=prepared", "data.test=", "evaluate.every=1", "output.checkpoints=checkpoints",
                    "output.checkpoint_every=2", "output.checkpoint_keep=100", *SLOW)
        first = self.report_of(2, *settings)
        for epoch in first["epochs"][-2:]:
            self.assertAlmostEqual(epoch["loss"] / first["final"]["loss"], 1, delta=0.01)
        for checkpoint in sorted((self.scratch / "checkpoints").glob("0*-epoch-*[0-9]"))[1:]:
            checkpoint.rename(self.scratch / checkpoint.name)
        self.assertIn(" of 15 epochs", self.train(3, *settings, "--resume"))
        self.assert_as_good(first)


if __name__ == "__main__":
    unittest.main()
