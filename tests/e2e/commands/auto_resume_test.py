#!/usr/bin/env python3
"""`train --auto-resume` continues exactly the unfinished runs of the same data and settings."""
import unittest

from training_jobs import TrainingJobsTest

SETTINGS = ("solver.epochs=6", "solver.kind=als", "output.checkpoints=snaps", "output.checkpoint_every=2")


class AutoResumeTest(TrainingJobsTest):
    def leave_unfinished(self, ranks, *settings):
        """As after a kill in epoch 5."""
        self.train(ranks, *SETTINGS, *settings, "--auto-resume")
        (self.scratch / "snaps/.finished").unlink()
        for file in (newest := max((self.scratch / "snaps").glob("*-epoch-6"))).iterdir():
            file.unlink()
        newest.rmdir()

    def resumed_epoch(self, ranks, *settings):
        self.said = self.train(ranks, *SETTINGS, *settings, "--auto-resume")
        return self.read_json("report.json")["snapshots"]["resumed_epoch"] or 0

    def checkpoints(self):
        return sorted(path.name[7:] for path in (self.scratch / "snaps").glob("0*"))

    def test_without_checkpoints_it_changes_nothing(self):
        self.train(2, "solver.epochs=1", "--auto-resume")

    def test_an_unfinished_run_is_continued_and_a_finished_one_is_not(self):
        text = ("data.train=text/train.txt", "data.test=text/test.txt", "data.validation=0.1", "solver.stop_after=9")
        for before, after, settings in ((0, 0, ()), (2, 3, ()), (0, 2, text), (2, 0, text),
                                        (2, 2, ("model.warm_start=out/model",))):
            with self.subTest(before=before, after=after, settings=settings):
                self.leave_unfinished(before, *settings)
                self.assertEqual(self.resumed_epoch(after, *settings), 4, self.said)
                self.assertEqual(self.resumed_epoch(after, *settings), 0)
                self.assertEqual(self.checkpoints(), ["epoch-2", "epoch-4", "epoch-6"])

    def test_other_settings_start_anew_and_the_newest_checkpoint_is_kept(self):
        for ranks, setting in ((0, "model.rank=5"), (2, "solver.epochs=8")):
            self.leave_unfinished(ranks)
            self.assertEqual(self.resumed_epoch(ranks, setting), 0)
            self.assertIn(setting.partition("=")[0] + " was 6", self.said)
        self.assertEqual(self.checkpoints().count("epoch-4.set-aside"), 2)

    def test_a_rejected_run_changes_no_checkpoint(self):
        self.leave_unfinished(0)
        for ranks in (0, 2):
            self.train(ranks, *SETTINGS, "model.rank=5", "model.warm_start=out/model", "--auto-resume", status=2)
        self.assertEqual(self.resumed_epoch(0), 4)

    def test_one_changed_value_starts_anew_as_if_there_had_been_no_run(self):
        text = ("data.train=text/train.txt", "data.test=text/test.txt")
        self.leave_unfinished(2, *text)
        first, rest = (self.scratch / "text/train.txt").read_text().split("\n", 1)
        (self.scratch / "text/train.txt").write_text(" ".join([*first.split()[:2], "2.125"]) + "\n" + rest)
        self.assertEqual(self.resumed_epoch(2, *text), 0)
        self.assertIn("the data has changed", self.said)
        self.train(2, *SETTINGS[:2], *text, "output.model=out/fresh")
        self.assertTrue(self.factors() == self.factors("out/fresh"))

    def test_damaged_checkpoints_start_anew(self):
        self.leave_unfinished(0)
        for part in (self.scratch / "snaps").glob("*/part-0.bin"):
            part.write_bytes(bytes(part.stat().st_size))
        self.assertEqual(self.resumed_epoch(0), 0)


if __name__ == "__main__":
    unittest.main()
