#!/usr/bin/env python3
"""Snapshots of `concerto train`, and going on from them with --resume."""
import shutil
import signal
import subprocess
import unittest

from launching import clean_environment
from training_jobs import TrainingJobsTest, train_command

SNAPSHOTS = ("output.checkpoints=out/snaps", "output.checkpoint_every=2")
EXACT = ("solver.inner=cholesky", "compute.deterministic=true")


def with_own_disk(rank, options="size=8m"):
    """A script by which this rank has another file system at out/snaps."""
    return (f"if [ $CONCERTO_RANK = {rank} ]; then mkdir -p out/snaps; exec unshare --mount sh -ec "
            f"""'mount -t tmpfs -o {options} none out/snaps; exec "$@"' sh "$@"; fi; exec "$@" """)


class ResumeTest(TrainingJobsTest):
    def snapshots(self):
        return sorted((self.scratch / "out/snaps").glob("[0-9]*-epoch-*"))

    def newest_epoch(self):
        return int(self.snapshots()[-1].name.rpartition("-")[2])

    def resume(self, ranks, *settings, more=3, **how):
        """Trains so many epochs beyond the newest snapshot; returns the setting of epochs."""
        epoch = self.newest_epoch()
        epochs = f"solver.epochs={epoch + more}"
        err = self.train(ranks, *SNAPSHOTS, *settings, epochs, "--resume", **how)
        self.assertIn(f"{epoch} of {epoch + more} epochs are done", err)
        self.assertNotIn(f"epoch {epoch}/", err)
        report = self.read_json("report.json")
        self.assertEqual(report["snapshots"]["resumed_epoch"], epoch)
        self.assertEqual(report["epochs"][0]["epoch"], 1)
        return epochs

    def assert_as_undisturbed(self, ranks, *settings):
        self.train(ranks, *settings, "output.model=whole")
        self.assertTrue(self.factors() == self.factors("whole"))

    def test_a_killed_launcher_and_other_numbers_of_ranks(self):
        process = self.start_ranks(3, *SNAPSHOTS, *EXACT, "--resume")
        self.await_words(process, "no checkpoint found in out/snaps")
        self.await_words(process, "is written")
        process.kill()
        self.await_end(process, -signal.SIGKILL)
        self.assert_gone(*self.await_files("pid.0", "pid.1", "pid.2"))
        self.assertEqual(len(list(self.snapshots()[-1].glob("part-*"))), 3)
        self.resume(0, *EXACT)
        self.assert_as_undisturbed(0, *EXACT, self.resume(2, *EXACT))

    def test_a_signal_leaves_a_snapshot_of_the_kept_epoch(self):
        settings = ("solver.kind=sgd", "output.checkpoints=out/snaps")
        for ranks, level in ((0, "strong"), (2, "strong"), (2, "bounded")):
            with self.subTest(ranks=ranks, level=level):
                if ranks == 0:
                    process = subprocess.Popen(train_command(*settings), cwd=self.scratch, text=True,
                                               stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=clean_environment())
                    self.addCleanup(self.end, process)
                else:
                    process = self.start_ranks(ranks, *settings, f"replication.level={level}")
                self.await_words(process, "epoch 6/")
                process.send_signal(signal.SIGINT)
                self.await_end(process, 4)
                self.assertEqual(self.newest_epoch(), self.read_json("report.json")["final"]["kept_epoch"])
                kept = self.factors("out/model.partial")
                self.resume(ranks, *settings, f"replication.level={level}", more=0)
                self.assertTrue(self.factors() == kept)
                if level == "strong":
                    self.assert_as_undisturbed(ranks, settings[0], self.resume(ranks, *settings))
                shutil.rmtree(self.scratch / "out/snaps")

    def check_killed_level(self, *settings, **how):
        process = self.start_ranks(2, *SNAPSHOTS, "output.checkpoint_every=30", *settings, **how)
        self.await_words(process, "is written")
        ranks = self.await_files("pid.0", "pid.1")
        self.signal_rank(1, signal.SIGSTOP)  # or it might have ended by itself when its turn comes
        self.signal_rank(0)
        self.signal_rank(1)
        self.await_end(process, 128 + signal.SIGKILL)
        self.assert_gone(*ranks)
        self.resume(3, *settings, more=1, **how)
        resumed = self.read_json("report.json")["epochs"][-1]["loss"]
        self.train(0, settings[0], "solver.epochs=10")
        self.assertLess(resumed, 1.1 * self.read_json("report.json")["epochs"][-1]["loss"])
        shutil.rmtree(self.scratch / "out/snaps")

    def test_levels_but_strong_go_on_from_the_states_of_their_blocks(self):
        self.check_killed_level("solver.kind=sgd", "replication.level=bounded")
        self.check_killed_level("solver.kind=als", "replication.level=eventual")

    def test_only_the_first_rank_needs_to_see_the_folder(self):
        self.require_mounts()
        blind = with_own_disk(1)
        self.check_killed_level("solver.kind=sgd", "replication.level=bounded", script=blind)
        err = self.train(3, *SNAPSHOTS, "solver.kind=sgd", "solver.epochs=5", script=blind)
        self.assertIn("rank 0 writes the checkpoints alone", err)
        self.assert_as_undisturbed(3, "solver.kind=sgd", self.resume(3, "solver.kind=sgd", script=blind))

    def test_a_full_disk_costs_the_snapshots_and_not_the_run(self):
        self.require_mounts()
        err = self.train(2, *SNAPSHOTS, *EXACT, "solver.epochs=5", script=with_own_disk(0, "size=12k"))
        self.assertRegex(err, "warning: a checkpoint was not written.*No space left on device")
        counts = self.read_json("report.json")["snapshots"]
        self.assertEqual((counts["finished"], counts["failed"]), (0, 2))
        self.assert_as_undisturbed(0, *EXACT, "solver.epochs=5")

    def test_what_does_not_fit_is_refused_and_what_is_damaged_passed_over(self):
        run = (*SNAPSHOTS, "solver.epochs=5")
        self.train(0, *run)
        before = self.snapshots()
        for ranks, more, words in (
                (0, [], "contains checkpoints of an earlier run; pass --resume"),
                (2, ["--resume", "model.rank=7", "model.seed=2"],
                 "model.rank was 6 and is now 7; model.seed was 1 and is now 2"),
                (0, ["--resume", "data.train=text/test.txt", "data.test="], "the data was (500 users"),
                (0, ["--resume", "solver.epochs=1"], ", but solver.epochs is 1")):
            self.assertIn(words, self.train(ranks, *run, *more, status=2))
        self.assertIn("--resume: output.checkpoints is not set", self.train(0, "--resume", status=2))
        self.assertEqual(self.snapshots(), before)
        expected = self.factors()
        part = before[-1] / "part-0.bin"
        part.write_bytes(part.read_bytes()[:-4] + b"torn")
        err = self.train(0, *run, "--resume")
        self.assertRegex(err, f"warning: .*{before[-1].name}")
        self.assertIn(f"resuming from checkpoint {before[-2].name}", err)
        self.assertTrue(self.factors() == expected)


if __name__ == "__main__":
    unittest.main()
