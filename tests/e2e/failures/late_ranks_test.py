#!/usr/bin/env python3
"""Ranks that were not there at the start: what has changed meanwhile, and what they report of the run."""
import os
import shutil
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from training_jobs import CONFIG

PACED = "emulation.pace=20"
EXACT = ("solver.inner=cholesky", "compute.deterministic=true")
NO_RESTARTS = ("--max-restarts", 0, "--min-ranks", 1)


class LateRanksTest(ElasticJobsTest):
    def restart(self, job, rank):
        self.signal_rank(rank)
        job.await_line(rf"\[rank {rank}\].*opening data")
        job.await_line(rf"\[rank {rank}\].*training continues")

    def assert_as_undisturbed(self, *settings):
        final = self.read_json("report.json")["final"]
        epochs = final["kept_epoch"]
        self.train(0, *EXACT, *settings, f"solver.epochs={epochs}", "output.model=whole")
        self.assertTrue(self.factors(final["model"]) == self.factors("whole"))

    def test_the_report_tells_of_the_time_before_its_writer_joined(self):
        job = self.start_job(3, PACED, "output.tag=monday", "output.checkpoints=snaps", "output.checkpoint_every=2")
        job.await_line("epoch 10/")
        for rank in (1, 0):
            self.restart(job, rank)
        self.assertNotIn("different location", job.stop())
        report = self.read_json("report.json")
        membership, final = report["membership"], report["final"]
        self.assertEqual([(one["change"], one["rank"], one["blocks_moved"] > 0) for one in membership["changes"]],
                         [("lost", 1, True), ("joined", 1, True), ("lost", 0, True), ("joined", 0, True)])
        self.assertNotIn(None, [one["resumed_seconds"] for one in membership["changes"]])
        self.assertEqual(len(report["epochs"]), final["kept_epoch"])
        self.assertGreaterEqual(len(report["replication"]["bytes_sent"]), final["kept_epoch"])
        self.assertGreater(final["total_seconds"], report["replication"]["seconds"])

    def start_automatic_job(self, options=()):
        """The comparisons run all epochs, so this job cannot be endless. Only the training after them is paced."""
        (self.scratch / "run.toml").write_text(CONFIG.replace("regularization = 0.05, ", ""))
        job = self.start_job(2, "--auto", "solver.epochs=1000", "emulation.pace=200", options=options)
        job.await_epoch()
        return job

    def assert_choices_are_reported(self, job):
        log = job.stop()
        choices = self.read_json("report.json")["choices"]
        self.assertGreater(len(choices), 1)
        for choice in choices:
            self.assertIn(choice["text"], log)

    def test_a_survivor_reports_the_choices_of_a_lost_worker(self):
        job = self.start_automatic_job(NO_RESTARTS)
        self.signal_rank(0)
        job.await_line("training continues")
        self.assert_choices_are_reported(job)

    def test_a_replacement_reports_the_choices_of_a_lost_worker(self):
        job = self.start_automatic_job()
        self.restart(job, 0)
        self.assert_choices_are_reported(job)

    def test_a_warm_start_that_is_gone(self):
        self.train(0, "solver.epochs=1", "output.model=old")
        (self.scratch / "run.toml").write_text(CONFIG.replace("rank = 6, ", ""))
        job = self.start_job(2, PACED, *EXACT, "model.warm_start=old")
        job.await_epoch()
        (self.scratch / "old").rename(self.scratch / "away")
        self.restart(job, 0)
        job.stop()
        report = self.read_json("report.json")
        self.assertEqual(report["config"]["model"]["warm_start"], "old")
        (self.scratch / "away").rename(self.scratch / "old")
        self.assert_as_undisturbed("model.warm_start=old")

    def test_a_warm_start_that_has_come(self):
        job = self.start_job(2, PACED, "model.warm_start=out/model", "replication.level=bounded")
        job.await_line("epoch 5/")
        self.train(0, "solver.epochs=1", "model.rank=2")
        self.restart(job, 0)
        shutil.rmtree(self.scratch / "out/model")
        job.stop()
        self.assertIsNone(self.read_json("report.json")["config"]["model"]["warm_start"])

    def lose_a_rank_after_preparing_other_data(self, *options):
        job = self.start_job(2, PACED, *EXACT, options=options)
        job.await_line("epoch 2/")
        shutil.copytree(self.scratch / "data", self.scratch / "before")
        self.call(PROGRAM, "synth", "--users", 300, "--items", 100, "--entries", 4000, "--out", "new")
        self.call(PROGRAM, "prepare", "new/train.txt", "--test", "new/test.txt", "--out", "data")
        self.signal_rank(1)
        return job

    def test_survivors_go_on_with_the_data_that_they_began_with(self):
        job = self.lose_a_rank_after_preparing_other_data(*NO_RESTARTS)
        job.await_line("training continues")
        job.await_epoch()
        job.stop()
        self.assert_as_undisturbed("data.train=before", "data.test=before")

    def test_a_new_life_with_other_data_is_refused(self):
        self.assertRegex(self.lose_a_rank_after_preparing_other_data().await_end(2),
                         "the workers of this job do not match: .* may have changed since the job started")
        self.assertEqual(self.outputs(), ["model.partial"])

    def test_a_rank_that_comes_after_training_changes_nothing(self):
        # Its launcher would end it first, so it waits in a session of its own. The run waits to write its report.
        for name in ("go", "report.json"):
            os.mkfifo(self.scratch / name)
        late = """echo $$ > late; timeout 300 cat go && "$@"; echo $? > status"""
        job = self.start_job(2, PACED, script=f"""[ $CONCERTO_INCARNATION = 1 ] && exec "$@"
                                                  setsid sh -c '{late}' sh "$@" > said 2>&1 & wait""")
        job.await_line("epoch 2/")
        self.signal_rank(1)
        self.await_files("late")
        job.process.terminate()
        job.await_line("the model is written")
        (self.scratch / "go").write_text("")
        self.assertEqual(self.await_files("status"), [0], (self.scratch / "said").read_text())
        self.assertIn("training ended before this worker joined", (self.scratch / "said").read_text())
        self.assertEqual(self.read_json("report.json")["membership"]["members"], [0])
        job.await_end(4)

    def test_a_model_that_lands_elsewhere_is_a_warning(self):
        other = self.scratch / "other"
        shutil.copytree(self.scratch / "data", other / "data")
        shutil.copy(self.scratch / "run.toml", other)
        job = self.start_job(2, PACED, options=NO_RESTARTS, script='[ $CONCERTO_RANK = 0 ] || cd other; exec "$@"')
        job.await_line("epoch 2/")
        self.signal_rank(0)
        job.await_line("training continues")
        self.assertRegex(job.stop(), f"warning: .*/other/out/model.*{self.scratch.name}/out/model is NOT updated")
        self.assertTrue(self.factors("other/out/model.partial"))


if __name__ == "__main__":
    unittest.main()
