#!/usr/bin/env python3
"""The relaxed levels with workers that are slow, stand still, die and join."""
import json
import math
import signal
import struct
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
RATINGS = """
data = {train = "text/train.txt", test = "text/test.txt"}
compute = {backend = "cpu", threads = 1}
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
        self.assertLess(final["loss"] / expected["final"]["loss"], 1.02 if is_softmax else 1.005)
        if not is_softmax:  # On so little data, the recall of softmax differs by 8 % between seeds.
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

    def item_lengths(self):
        rows = struct.iter_unpack("<16f", (self.scratch / "out/model/item_factors.bin").read_bytes())
        return [math.hypot(*row) for row in rows]

    def test_late_items_do_not_stay_at_their_start(self):
        (self.scratch / "groups.txt").write_text("".join(f"{user} {user % 12}\n" for user in range(3600)) + "0 1\n")
        self.train(3, EVENTUAL, "data.train=groups.txt", "data.test=", *SLOW, "emulation.pace=100")
        self.assertGreater(min(self.item_lengths()), 0.5 * max(self.item_lengths()))
        stopping = ("data.validation=0.1", "solver.stop_after=1", "evaluate.every=1")
        alone = self.report_of(1, *stopping)
        job = self.report_of(3, EVENTUAL, *stopping, *SLOW, "emulation.slow_factor=10")
        self.assertEqual(job["final"]["kept_epoch"], alone["final"]["kept_epoch"])
        self.assertAlmostEqual(job["final"]["loss"] / alone["final"]["loss"], 1, places=3)
        self.assertGreater(min(self.item_lengths()), 0)

    def test_separate_catalogs_that_miss_the_first_sweep_are_trained(self):
        pairs = (f"{user} {user % 3000}\n" for user in range(36000))
        (self.scratch / "groups.txt").write_text("".join(pairs) + "0 1\n")
        settings = ("data.train=groups.txt", "data.test=", "model.rank=64", "model.regularization=0.01")
        self.train(3, EVENTUAL, *settings, *SLOW, "emulation.slow_factor=10", "solver.epochs=8")
        self.assertGreater(min(self.item_lengths()), 0.01 * max(self.item_lengths()))

    def test_a_solver_without_a_stopping_rule_runs_all_epochs(self):
        self.assertEqual(len(self.report_of(2, EVENTUAL, "solver.kind=subspace", "solver.tolerance=0.1")["epochs"]), 15)

    def test_a_stop_during_a_standstill_keeps_the_epochs_before_it(self):
        job = self.start_job(2, EVENTUAL, "solver.epochs=10000", "emulation.pace=5", "cluster.dead_after_ms=600000")
        while (before := job.await_epoch()) < 20:
            pass
        self.signal_rank(1, signal.SIGSTOP)
        time.sleep(1)
        self.signal_rank(0, signal.SIGTERM)
        self.signal_rank(1, signal.SIGCONT)
        job.await_end(4)
        self.assertGreaterEqual(self.read_json("report.json")["final"]["kept_epoch"], before)

    def train_with_a_pause(self, *settings):
        job = self.start_job(2, EVENTUAL, "emulation.pace=20", *settings)
        job.await_epoch()
        self.signal_rank(1, signal.SIGSTOP)
        time.sleep(1.5)
        self.signal_rank(1, signal.SIGCONT)
        job.await_end(0)
        return self.read_json("report.json")

    def test_a_pause_is_not_taken_for_convergence(self):
        settings = ("solver.epochs=200", "solver.tolerance=0.001")
        alone = self.report_of(1, *settings)
        self.assertTrue(self.train_with_a_pause(*settings)["final"]["converged"])
        self.assert_as_good(alone)

    def test_a_pause_does_not_use_up_a_short_job(self):
        shorter = self.report_of(1, "solver.epochs=4")
        self.assertLess(self.train_with_a_pause("solver.epochs=5")["final"]["loss"], shorter["final"]["loss"])

    def test_a_job_of_two_epochs_misses_no_deadline(self):
        self.assertEqual(self.report_of(2, EVENTUAL, "solver.epochs=2", *SLOW)["replication"]["lag"]["max"], 0)

    def test_epochs_are_scored_behind_a_very_slow_worker(self):
        job = self.report_of(2, EVENTUAL, *SLOW, "emulation.pace=2", "emulation.slow_factor=30", "solver.epochs=20",
                             "data.validation=0.1", "solver.stop_after=20", "evaluate.every=1")
        self.assertGreaterEqual(sum(bool(epoch["validation"]) for epoch in job["epochs"]), 5)

    def work_of(self, rank):
        workers = (json.loads(self.control("status", "--json").stdout)["progress"] or {}).get("workers", [])
        return sum(worker["compute_seconds"] for worker in workers if worker["rank"] == rank)

    def test_one_of_two_workers_trains_on_while_the_other_stands_still(self):
        job = self.start_job(2, EVENTUAL, "solver.epochs=1000000", "emulation.pace=5", "cluster.dead_after_ms=600000",
                             "cluster.stalled_after_ms=600000")
        job.await_epoch()
        for stopped in (0, 1):
            self.signal_rank(stopped, signal.SIGSTOP)
            seen, limit = set(), time.monotonic() + SECONDS
            while len(seen) < 4 and time.monotonic() < limit:
                seen.add(self.work_of(1 - stopped))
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

    def use_wide_rows(self):
        """Returns the settings, and the report of one process."""
        self.call(PROGRAM, "synth", "--implicit", "--rank", 8, "--users", 12000, "--items", 1000, "--entries", 60000,
                  "--zipf", 1.2, "--test-share", 0.2, "--out", "clicks")
        settings = ("model.rank=32", "solver.epochs=20", "solver.tolerance=0")
        return settings, self.report_of(1, *settings)

    def test_wide_rows_behind_a_slow_worker_converge(self):
        settings, alone = self.use_wide_rows()
        self.train(2, *settings, EVENTUAL, *SLOW, "emulation.pace=4")
        self.assert_as_good(alone)

    def test_a_partitioned_job_with_wide_rows_survives_a_kill(self):
        settings, alone = self.use_wide_rows()
        for level in variants("eventual", long=["bounded"]):
            with self.subTest(level):
                job = self.start_job(3, *settings, f"replication.level={level}", *SLOW, "emulation.pace=4",
                                     options=("--min-ranks", 2, "--max-restarts", 0))
                job.await_line(r"partitioned.* with more than [1-9]\d* interactions are solved from sums")
                job.await_line("epoch 3/")
                self.signal_rank(1)
                job.await_line("training continues with 2 workers")
                job.await_end(0)
                self.assert_as_good(alone)
                self.assertGreater(self.read_json("report.json")["replication"]["lag"]["max"], 0)

    def test_a_job_resumes_from_any_checkpoint_with_prepared_data(self):
        self.call(PROGRAM, "prepare", "clicks/train.txt", "--objective", "implicit", "--split", 0.1,
                  "--out", "prepared")
        settings = (EVENTUAL, "data.train=prepared", "data.test=", "evaluate.every=1", "output.checkpoints=checkpoints",
                    "output.checkpoint_every=2", "output.checkpoint_keep=100", *SLOW)
        first = self.report_of(2, *settings)
        for epoch in first["epochs"][-2:]:
            self.assertAlmostEqual(epoch["loss"] / first["final"]["loss"], 1, delta=0.01)
        for checkpoint in sorted((self.scratch / "checkpoints").glob("0*-epoch-*[0-9]"))[1:]:
            checkpoint.rename(self.scratch / checkpoint.name)
        self.assertIn(" of 15 epochs", self.train(3, *settings, "--resume"))
        self.assert_as_good(first)


class RatingsTest(ElasticJobsTest):
    def rmse(self):
        return self.read_json("report.json")["final"]["metrics"]["rmse"]

    def test_a_paused_worker_does_not_spoil_the_model(self):
        self.call(PROGRAM, "synth", "--users", 3000, "--items", 1000, "--entries", 200000, "--out", "text")
        (self.scratch / "run.toml").write_text(RATINGS)
        for solver in ("solver.kind=als", "solver.kind=sgd"):
            with self.subTest(solver):
                self.train(3, solver)
                strong = self.rmse()
                job = self.start_job(3, solver, EVENTUAL, "emulation.pace=2", "cluster.dead_after_ms=600000")
                job.await_epoch()
                self.signal_rank(1, signal.SIGSTOP)
                time.sleep(1.5)
                self.signal_rank(1, signal.SIGCONT)
                job.await_end(0)
                self.assertLess(self.rmse(), 1.005 * strong)
                self.assertGreater(self.read_json("report.json")["replication"]["lag"]["max"], 0)


if __name__ == "__main__":
    unittest.main()
