"""Under strong, ranks are killed, join and leave, and the model is that of a run that nothing has disturbed."""
import signal
import unittest

from elastic_jobs import ElasticJobsTest

IDLE = "emulation.pace=100"
EXCHANGED = ("solver.inner=cg", "solver.accelerate=false", "replication.collective=factors")
SUMMED = ("solver.inner=cholesky", "solver.accelerate=false", "replication.collective=grams")
SGD = ("solver.kind=sgd",)


class RecoveryTest(ElasticJobsTest):
    def start_endless(self, ranks, settings, epochs=3):
        job = self.start_job(ranks, IDLE, *settings, options=["--max-restarts", 0, "--min-ranks", 1])
        while job.await_epoch() < epochs:
            pass
        return job

    def await_ranks(self, job, count):
        job.await_line(f"training continues with {count} worker")
        job.await_epoch()

    def compare_with_undisturbed(self, settings, tolerance=None):
        """By bytes, or by test RMSE within a share of it. Returns what the report has said of members."""
        report = self.read_json("report.json")
        factors = self.factors(report["final"]["model"])
        epochs = [record["epoch"] for record in report["epochs"]]
        self.assertEqual(epochs, list(range(1, len(epochs) + 1)))
        self.train(2, *settings, f"solver.epochs={len(epochs)}", "output.model=out/undisturbed")
        if tolerance is None:
            self.assertTrue(factors == self.factors("out/undisturbed"))
        else:
            expected = self.read_json("report.json")["final"]["metrics"]["rmse"]
            self.assertAlmostEqual(report["final"]["metrics"]["rmse"], expected, delta=tolerance * expected)
        return report["membership"]

    def lose_the_first_and_then_two_at_once(self, settings, tolerance=None, epochs=3):
        job = self.start_endless(4, settings, epochs)
        self.signal_rank(0)
        self.await_ranks(job, 3)
        for number in (signal.SIGSTOP, signal.SIGKILL):
            self.signal_rank(1, number)
            self.signal_rank(3, number)
        self.await_ranks(job, 1)
        job.stop()
        membership = self.compare_with_undisturbed(settings, tolerance)
        self.assertEqual(membership["ranks_lost"], 3)
        return membership

    def test_exchanged_factors_keep_their_bytes(self):
        self.assertEqual(self.lose_the_first_and_then_two_at_once(EXCHANGED)["blocks_recomputed"], 0)

    def test_summed_systems_recompute_the_lost_users(self):
        self.assertGreater(self.lose_the_first_and_then_two_at_once(SUMMED, 1e-4)["blocks_recomputed"], 0)

    def test_sgd_goes_on_from_its_replicas(self):
        membership = self.lose_the_first_and_then_two_at_once((*SGD, "replication.replicas=3"), 0.03, epochs=40)
        self.assertEqual([membership["blocks_recomputed"], membership["blocks_restored"]], [0, 0])

    def test_sgd_without_replicas_takes_the_lost_users_from_a_snapshot(self):
        job = self.start_endless(2, (*SGD, "replication.replicas=1", "output.checkpoints=snaps",
                                     "output.checkpoint_every=2"), epochs=8)
        self.signal_rank(1)
        self.await_ranks(job, 1)
        job.stop()
        self.assertGreater(self.read_json("report.json")["membership"]["blocks_restored"], 0)

    def test_a_new_owner_names_damaged_entries_and_keeps_the_last_epoch(self):
        job = self.start_endless(2, EXCHANGED)
        largest = max((self.scratch / "data").iterdir(), key=lambda path: (path.stat().st_size, path.name))
        with largest.open("r+b") as file:
            file.write(bytes(largest.stat().st_size))
        self.signal_rank(1)
        said = job.await_end(2)
        self.assertIn(largest.name, said)
        self.assertIn("model.partial", self.outputs(), said)

    def test_a_run_of_one_rank_is_joined_and_its_founder_leaves(self):
        job = self.start_endless(1, SUMMED)
        joiner = self.join(IDLE, *SUMMED)
        self.await_ranks(job, 2)
        self.control("leave", 0)
        self.await_ranks(joiner, 1)
        self.signal_rank(1, signal.SIGTERM)
        joiner.await_end(4)
        job.await_end(4)
        membership = self.compare_with_undisturbed(SUMMED, 1e-4)
        self.assertEqual([membership[key] for key in ("ranks_joined", "ranks_left", "blocks_recomputed")], [1, 1, 0])


if __name__ == "__main__":
    unittest.main()
