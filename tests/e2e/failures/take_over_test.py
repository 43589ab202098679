#!/usr/bin/env python3
"""Under bounded and eventual ranks are lost, come back, join and leave, and the job goes on."""
import shutil
import signal
import unittest

from elastic_jobs import ElasticJobsTest
from long_runs import long_only

PACED = "emulation.pace=40"
BOUNDED = ("replication.level=bounded", "replication.max_lag=1", PACED)
EVENTUAL = ("replication.level=eventual", PACED)
SGD = ("solver.kind=sgd", "solver.learning_rate=0.05")
NO_RESTARTS = ("--max-restarts", 0, "--min-ranks", 1)
NO_COPY = "no worker had the latest state of some blocks"
TRAINED = 25  # epochs after which rows that fall back to their initial values show in the error


class TakeOverTest(ElasticJobsTest):
    def start_trained(self, ranks, *settings, options=()):
        job = self.start_job(ranks, *settings, options=options)
        while job.await_epoch() < TRAINED:
            pass
        return job

    def finish(self, job, *solver):
        """Stops at once, so that training does not mend what a change has spoilt. The report, and what was said."""
        said = job.stop()
        report = self.read_json("report.json")
        self.train(0, *solver, f"solver.epochs={TRAINED // 2}")
        shutil.rmtree(self.scratch / "out/model")
        # With SGD a rank's users show in the error. The other solvers make them anew, but have local minima.
        allowed = 1.04 if solver == SGD else 1.15
        self.assertLess(report["final"]["metrics"]["rmse"],
                        allowed * self.read_json("report.json")["final"]["metrics"]["rmse"])
        if report["replication"]["level"] == "bounded":
            self.assertLessEqual(report["replication"]["lag"]["max"], 1)
        return report, said

    def kill_together(self, *ranks):
        for number in (signal.SIGSTOP, signal.SIGKILL):
            for rank in ranks:
                self.signal_rank(rank, number)

    def test_the_first_rank_is_killed_and_its_next_life_speaks_for_the_run(self):
        for level, solver in ((EVENTUAL, ("solver.kind=als",)), (BOUNDED, SGD)):
            with self.subTest(solver=solver):
                job = self.start_trained(3, *level, *solver)
                self.signal_rank(0)
                job.await_line(r"\[rank 0\].*training continues with 3 workers")
                epoch = int(job.await_line(r"\[rank 0\].*epoch (\d+)/")[1])
                report, said = self.finish(job, *solver)
                self.assertIn("rank 0 is lost", said)
                if solver == SGD:  # ALS solves the lost rows again.
                    self.assertNotIn(NO_COPY, said)
                self.assertEqual([change["change"] for change in report["membership"]["changes"]], ["lost", "joined"])
                self.assertGreaterEqual(epoch, TRAINED - 4, "the learning rate goes on where it was")
                self.assertGreater(report["epochs"][0]["seconds"], 0.0, "it has the records of before its life")

    def test_three_copies_outlast_two_ranks(self):
        job = self.start_trained(4, *BOUNDED, *SGD, "replication.replicas=3", options=NO_RESTARTS)
        self.kill_together(0, 2)
        job.await_line("training continues with 2 workers")
        report, said = self.finish(job, *SGD)
        self.assertEqual(report["membership"]["ranks_lost"], 2)
        self.assertNotIn(NO_COPY, said)

    def test_users_without_a_copy_are_recomputed_and_that_is_said(self):
        job = self.start_trained(2, *BOUNDED, *SGD, "replication.replicas=1", options=NO_RESTARTS)
        self.signal_rank(1)
        blocks = job.await_line(NO_COPY + r": ([1-9]\d*) recomputed, 0 restored")[1]
        report, _ = self.finish(job, *SGD)
        self.assertEqual(report["membership"]["blocks_recomputed"], int(blocks))

    def test_users_without_a_copy_come_from_the_last_snapshot(self):
        job = self.start_trained(2, *BOUNDED, *SGD, "replication.replicas=1", "output.checkpoints=snapshots",
                                 f"output.checkpoint_every={TRAINED}", options=NO_RESTARTS)
        while not any(self.scratch.glob("snapshots/0*-epoch-*")):
            self.assertLess(job.await_epoch(), 200 * TRAINED, "no snapshot is taken")
        self.signal_rank(0)
        job.await_line(NO_COPY + r": 0 recomputed, [1-9]\d* restored")
        self.finish(job, *SGD)

    @long_only
    def test_a_fifth_rank_takes_its_share_and_no_more(self):
        solver = ("solver.kind=subspace", "solver.slice=3")
        job = self.start_trained(4, *BOUNDED, *solver, "output.factor_log=versions")
        fifth = self.join(*BOUNDED, *solver, "output.factor_log=versions")
        fifth.await_line("training continues with 5 workers")
        report, _ = self.finish(job, *solver)
        fifth.await_end(4)
        (change,) = report["membership"]["changes"]
        self.assertTrue(0 < change["blocks_moved"] <= 1.1 / 5 * change["blocks"], change)
        self.assertGreater(report["replication"]["compute_seconds_of_ranks"][4], 0.0)
        self.assertEqual(len(list(self.scratch.glob("versions/joined-4-*"))), 1)

    def test_ranks_that_leave_hand_over_the_only_copies_of_their_users(self):
        job = self.start_trained(3, *BOUNDED, *SGD, "replication.replicas=1")
        for rank in (0, 2):
            self.control("leave", rank)
            job.await_line(f"rank {rank} has left")
        report, said = self.finish(job, *SGD)
        self.assertEqual((report["membership"]["ranks_left"], report["membership"]["ranks_lost"]), (2, 0))
        self.assertNotIn(NO_COPY, said)


if __name__ == "__main__":
    unittest.main()
