#!/usr/bin/env python3
"""Snapshots of a job whose members change, and going back to one while it runs."""
import signal
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM

SNAPSHOTS = ("output.checkpoints=snaps", "output.checkpoint_every=2", "output.checkpoint_keep=1000")
EXACT = ("solver.inner=cholesky", "compute.deterministic=true")
PACED = "emulation.pace=20"
WRITTEN = r"checkpoint (\d+-epoch-\d+) is written"


class RollbackTest(ElasticJobsTest):
    def await_snapshot_by(self, job, *ranks, after=""):
        """The name of the next one that exactly these ranks have written."""
        for _ in range(500):
            name = job.await_line(WRITTEN)[1]
            parts = {path.name for path in (self.scratch / "snaps" / name).glob("part-*")}
            if name > after and parts == {f"part-{rank}.bin" for rank in ranks}:
                return name
        return self.fail(job.digest())

    def assert_as_undisturbed(self):
        final = self.read_json("report.json")["final"]
        epochs = final["kept_epoch"]
        self.train(0, *EXACT, f"solver.epochs={epochs}", "output.model=whole")
        self.assertTrue(self.factors(final["model"]) == self.factors("whole"))

    def roll_back_amid_losses(self, *settings):
        job = self.start_job(3, *SNAPSHOTS, PACED, *settings, options=("--max-restarts", 1, "--min-ranks", 1))
        first = self.await_snapshot_by(job, 0, 1, 2)
        self.signal_rank(0)
        job.await_line("rank 0 has joined")
        later = self.await_snapshot_by(job, 0, 1, 2)
        self.control("rollback", first)
        self.signal_rank(0)
        self.await_snapshot_by(job, 1, 2, after=later)
        self.assertIn("concerto job rollback", self.call(PROGRAM, "checkpoint", "rollback", "snaps", 1,
                                                         status=2).stderr)
        job.stop()
        self.call(PROGRAM, "checkpoint", "verify", "snaps")
        names = {path.name for path in (self.scratch / "snaps").iterdir()}
        self.assertLessEqual({first, f"{later}.set-aside"}, names)
        self.assertEqual([name for name in names if name.startswith(".")], [".lock"])
        report = self.read_json("report.json")
        self.assertEqual(report["snapshots"]["finished"], len(names) - 1)
        self.assertEqual([(one["change"], one["rank"]) for one in report["membership"]["changes"]],
                         [("lost", 0), ("joined", 0), ("rolled_back", None), ("lost", 0)])
        self.assertEqual([one["epoch"] for one in report["epochs"]], list(range(1, len(report["epochs"]) + 1)))

    def test_strong(self):
        self.roll_back_amid_losses(*EXACT)
        self.assert_as_undisturbed()

    def test_bounded(self):
        self.roll_back_amid_losses("replication.level=bounded", "solver.kind=sgd")

    def test_eventual(self):
        self.roll_back_amid_losses("replication.level=eventual")

    def lose_the_member_that_grants(self, ranks, status):
        """Rank 0 dies when it sets the second snapshot aside, and rank 1 can read none."""
        script = self.with_faults({0: "kill 1 snaps/000002-epoch", 1: "unreadable 1 snaps/000001-epoch"}) + 'exec "$@"'
        job = self.start_job(ranks, *SNAPSHOTS, *EXACT, PACED, options=("--max-restarts", 0, "--min-ranks", 1),
                             script=script)
        job.await_line("checkpoint 000002-.* is written")
        self.control("rollback", 1, status=status)
        job.await_line("rank 1 cannot read the checkpoint for the rollback", since=0)
        return job

    def test_any_member_that_can_read_the_snapshot_will_do(self):
        job = self.lose_the_member_that_grants(3, status=0)
        job.await_line(r"\[rank 1\].*epoch \d+/")
        job.stop()
        self.assertEqual(len(list(self.scratch.glob("snaps/000002-*.set-aside"))), 1)
        self.assert_as_undisturbed()

    def test_where_none_can_the_last_epoch_is_kept(self):
        self.assertIn("no worker can read the checkpoint", self.lose_the_member_that_grants(2, status=1).await_end(1))
        self.assertEqual(self.outputs(), ["model.partial"])

    def test_only_a_sound_snapshot_is_gone_back_to(self):
        job = self.start_job(2, *SNAPSHOTS, *EXACT, PACED)
        sound, damaged = (self.await_snapshot_by(job, 0, 1) for _ in range(2))
        part = self.scratch / "snaps" / damaged / "part-1.bin"
        part.write_bytes(part.read_bytes()[:-4] + b"torn")
        self.assertIn("do not match their checksum", self.control("rollback", damaged, status=2).stderr)
        self.assertIn("no checkpoint named monday", self.control("rollback", "monday", status=2).stderr)
        number = int(sound.partition("-")[0])
        self.assertEqual(self.control("rollback", number).stdout, f"rolled back to checkpoint {number}\n")
        job.await_line(f"rolled back to checkpoint {number}")
        job.await_line(f"epoch {int(sound.rpartition('-')[2]) + 1}/")
        job.stop()
        self.assertEqual(self.read_json("report.json")["membership"]["rollbacks"], 1)
        self.assert_as_undisturbed()

    def test_resume_after_a_rank_and_then_the_launcher_of_the_store_are_killed(self):
        job = self.start_job(3, *SNAPSHOTS, *EXACT, PACED, options=("--max-restarts", 0, "--min-ranks", 1))
        job.await_epoch()
        self.signal_rank(0)
        self.await_snapshot_by(job, 1, 2)
        job.process.kill()
        job.await_end(-signal.SIGKILL)
        self.assert_gone(*self.await_files("pid.1", "pid.2"))
        newest = max((self.scratch / "snaps").glob("*-epoch-*")).name
        err = self.train(2, *SNAPSHOTS, *EXACT, f"solver.epochs={int(newest.rpartition('-')[2]) + 2}", "--resume")
        self.assertIn(f"resuming from checkpoint {newest}", err)
        self.assert_as_undisturbed()


if __name__ == "__main__":
    unittest.main()
