#!/usr/bin/env python3
"""Relaxed SGD with partitioned users: early losses, and survivors that have no memory for a lost share."""
import json
import shutil
import signal
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import long_only
from training_jobs import CONFIG

SGD = ("solver.kind=sgd", "solver.learning_rate=0.05", "replication.layout=partitioned")
EVENTUAL = (*SGD, "replication.level=eventual")
BOUNDED = (*SGD, "replication.level=bounded", "replication.max_lag=1")
# The last worker never finishes its first step, so it publishes none of its users.
STUCK = ("emulation.pace=40", "emulation.slow_ranks=1", "emulation.slow_factor=1000000")
NO_RESTARTS = ("--max-restarts", 0, "--min-ranks", 1)
GATED = 'until [ $CONCERTO_INCARNATION = 1 ] || [ -e go.$CONCERTO_RANK ]; do sleep 0.05; done; exec "$@"'
NO_COPY = "no worker had the latest state of some blocks"
WAITING = "the model needs the memory of 3 workers, and only (2 remain|1 remains); waiting"


class PartitionedSgdTest(ElasticJobsTest):
    def use_tall_data(self, users, entries):
        self.call(PROGRAM, "synth", "--users", users, "--items", 200, "--entries", entries, "--out", "long")
        self.call(PROGRAM, "prepare", "long/train.txt", "--out", "tall")
        (self.scratch / "run.toml").write_text(CONFIG.replace('train = "data", test = "data"', 'train = "tall"'))

    def zero_users(self, model="out/model", rank=6):
        factors = (self.scratch / model / "user_factors.bin").read_bytes()
        return sum(not any(factors[at:at + 4 * rank]) for at in range(0, len(factors), 4 * rank))


class EarlyLossTest(PartitionedSgdTest):
    def lose_a_worker_before_it_publishes(self, *settings):
        """Checks the model and the first checkpoint, which is taken right after the loss. Returns the log."""
        self.use_tall_data(2000, 60000)  # enough blocks that some go to a worker without their replica
        settings = (*SGD, "output.checkpoints=snaps", "output.checkpoint_every=1", "output.checkpoint_keep=1000",
                    *settings)
        job = self.start_job(4, *settings, *STUCK, "replication.level=bounded", options=NO_RESTARTS)
        job.await_line("the job uses level bounded")
        while json.loads(self.control("status", "--json").stdout)["stage"] != "training":
            pass
        self.signal_rank(3)
        job.await_line("training continues with 3 workers")
        while not any(self.scratch.glob("snaps/0*-epoch-*")):
            job.await_epoch()
        said = job.stop()
        self.assertEqual(self.zero_users("out/model.partial"), 0)

        first = min(self.scratch.glob("snaps/0*-epoch-*")).name
        self.call(PROGRAM, "checkpoint", "rollback", "snaps", first)
        self.train(0, *settings, f"solver.epochs={int(first.split('-')[2])}", "output.model=out/first", "--resume")
        self.assertEqual(self.zero_users("out/first"), 0)
        return said

    def test_unpublished_users_come_from_their_replica(self):
        self.assertNotIn(NO_COPY, self.lose_a_worker_before_it_publishes())

    def test_unpublished_users_without_a_replica_are_recomputed(self):
        said = self.lose_a_worker_before_it_publishes("replication.replicas=1")
        self.assertRegex(said, NO_COPY + r": [1-9]\d* recomputed, 0 restored")


class EpochCountTest(PartitionedSgdTest):
    def test_a_fast_worker_reports_no_more_epochs_than_were_asked_for(self):
        self.train(2, *EVENTUAL, "solver.epochs=6", "emulation.pace=20", "emulation.slow_ranks=1",
                   "emulation.slow_factor=20")
        self.assertLessEqual(len(self.read_json("report.json")["epochs"]), 6)
        self.assertLessEqual(self.read_json("out/model/manifest.json")["trained"]["epochs"], 6)


@unittest.skipIf("asan" in str(PROGRAM) or "tsan" in str(PROGRAM), "sanitizers take memory of their own")
class TooFewWorkersTest(PartitionedSgdTest):
    def start_tight_job(self, *settings):
        """Starts three workers with a memory limit that is too low for two. A restart waits for the file go.RANK."""
        self.use_tall_data(40000, 160000)
        self.settings = ("model.rank=512", *settings)
        self.start_job(3, *self.settings, "solver.epochs=1").await_end(0)
        self.users_without_data = self.zero_users(rank=512)
        shutil.rmtree(self.scratch / "out/model")
        limit = int(1.15 * self.read_json("report.json")["replication"]["predicted_peak_bytes"])
        self.settings += (f"compute.memory_limit_bytes={limit}",)
        job = self.start_job(3, *self.settings, script=GATED)
        while job.await_epoch() < 5:
            pass
        return job

    @long_only
    def test_survivors_wait_for_the_restarted_workers(self):
        job = self.start_tight_job(*BOUNDED)
        for ranks in ((1,), (0, 2)):
            for number in (signal.SIGSTOP, signal.SIGKILL):
                for rank in ranks:
                    self.signal_rank(rank, number)
            for rank in ranks:
                job.await_line(WAITING)
                (self.scratch / f"go.{rank}").touch()
            job.await_line(rf"\[rank {ranks[-1]}\].*training continues with 3 workers")
            epoch = job.await_epoch()
            while job.await_epoch() < epoch + 3:
                pass
            if len(ranks) == 1:
                self.assertNotIn(NO_COPY, "".join(job.lines))
        self.assertNotRegex(job.stop(), "training continues with [12] worker")
        self.assertEqual(self.read_json("report.json")["membership"]["ranks_lost"], 3)
        self.assertEqual(self.zero_users("out/model.partial", rank=512), self.users_without_data)

    @long_only
    def test_without_a_replacement_the_job_saves_its_last_epoch(self):
        job = self.start_tight_job(*BOUNDED)
        self.signal_rank(1)
        job.await_line(WAITING)
        self.signal_rank(0, signal.SIGTERM)
        self.assertIn("no other worker has joined", job.await_end(2))
        self.assertTrue(self.read_json("out/model.partial/manifest.json")["trained"]["failed_run"])

    @long_only
    def test_a_worker_may_leave_only_after_another_has_joined(self):
        job = self.start_tight_job(*BOUNDED)
        self.assertIn("would not have enough memory for the model, which needs 3 workers",
                      self.control("leave", 2, status=2).stderr)
        fourth = self.join(*self.settings)
        fourth.await_line("training continues with 4 workers")
        self.control("leave", 2)
        job.stop()
        fourth.await_end(4)
        self.assertEqual(self.read_json("report.json")["membership"]["ranks_left"], 1)


if __name__ == "__main__":
    unittest.main()
