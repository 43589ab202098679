#!/usr/bin/env python3
"""The refit of a job, also when workers are lost or join."""
import shutil
import signal
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import long_only
from spill_test import IS_SANITIZED

REFIT = ("data.train=text/train.txt", "data.test=text/test.txt", "data.validation=0.3", "solver.refit=true")
EXACT = ("solver.inner=cholesky", "compute.deterministic=true")
# The pace multiplies the time of each step, which a sanitizer has already made ten times as long.
LONG = ("solver.epochs=120", f"emulation.pace={4 if IS_SANITIZED else 40}")


class RefitTest(ElasticJobsTest):
    def assert_as_in_one_process(self, *settings):
        self.train(0, *REFIT, *EXACT, *settings, "output.model=alone", "output.report=alone.json")
        self.assertTrue(self.factors() == self.factors("alone"))

    def test_early_stopping_sets_the_epochs_of_the_refit(self):
        stopping = ("solver.stop_after=2", "solver.epochs=200", "model.regularization=0.005")
        self.train(3, *REFIT, *EXACT, *stopping, "output.checkpoints=snaps", "output.checkpoint_every=1")
        self.assert_as_in_one_process(*stopping)
        job, alone = self.read_json("report.json"), self.read_json("alone.json")
        self.assertEqual(job["final"]["ended"], "early")
        self.assertEqual(len(job["epochs"]), len(alone["epochs"]))
        self.assertEqual(job["final"]["kept_epoch"], alone["final"]["kept_epoch"])

    def lose_workers(self, *settings):
        job = self.start_job(3, *REFIT, *LONG, *settings, options=("--max-restarts", 2, "--min-ranks", 1))
        job.await_epoch()
        self.signal_rank(1)
        job.await_line("refitting for")
        self.signal_rank(0)
        job.await_end(0)

    @long_only
    def test_workers_are_lost_before_and_during_the_refit(self):
        self.train(0, "solver.epochs=1", "output.model=start")
        self.lose_workers(*EXACT, "model.warm_start=start")
        self.assert_as_in_one_process(LONG[0], "model.warm_start=start")

    @long_only
    def test_workers_are_lost_at_a_relaxed_level(self):
        self.lose_workers("solver.inner=cholesky", "replication.level=bounded")
        self.train(0, *REFIT, *EXACT, LONG[0], "output.model=alone", "output.report=alone.json")
        self.assertEqual(*(self.read_json(f"{model}/manifest.json")["trained"]["entries"]
                           for model in ("out/model", "alone")))
        self.assertAlmostEqual(*(self.read_json(name)["final"]["metrics"]["rmse"]
                                 for name in ("report.json", "alone.json")), delta=0.01)

    def test_a_slow_worker_does_not_shorten_the_refit(self):
        job = self.start_job(2, *REFIT, "solver.epochs=12", "replication.level=eventual", "emulation.pace=3",
                             "emulation.slow_ranks=1", "emulation.slow_factor=5")
        self.assertIn("refitting for 12 epochs", job.await_end(0))

    def test_a_stopped_job_does_not_refit(self):
        job = self.start_job(2, *REFIT)
        job.await_epoch()
        self.assertNotIn("refitting", job.stop())

    def test_an_interrupted_refit_replaces_no_model(self):
        self.train(0, "solver.epochs=1")
        before = self.factors()
        job = self.start_job(2, *REFIT, *LONG)
        job.await_line("refitting for")
        job.process.send_signal(signal.SIGINT)
        job.await_end(4)
        self.assertTrue(self.factors() == before)

    @long_only
    def test_a_worker_joins_after_the_warm_start_has_been_removed(self):
        self.train(0, "solver.epochs=1", "output.model=start")
        job = self.start_job(2, *REFIT, *LONG, "model.warm_start=start",
                             options=("--max-restarts", 1, "--min-ranks", 1))
        job.await_epoch()
        shutil.rmtree(self.scratch / "start")
        self.signal_rank(1)
        self.assertIn("refitting for", job.await_end(0))

    def test_a_job_does_not_overwrite_an_update_of_its_warm_start(self):
        self.train(0, "solver.epochs=1", "output.keep_seen=true")
        job = self.start_job(2, *LONG, "model.warm_start=out/model", options=("--max-restarts", 1, "--min-ranks", 1))
        job.await_epoch()
        self.call(PROGRAM, "update", "out/model", "text/test.txt", "--out", "out/model")
        updated = self.factors()
        self.signal_rank(0)
        job.await_line("rank 0 has joined")
        self.assertIn("was replaced after it was read", job.await_end(1))
        self.assertTrue(self.factors() == updated)
        self.assertIn("model.unpublished", self.outputs())


if __name__ == "__main__":
    unittest.main()
