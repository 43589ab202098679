#!/usr/bin/env python3
"""With placement = "leased" work goes from a slow rank to the others."""
import shutil
import signal
import unittest

from elastic_jobs import ElasticJobsTest

LEASED = ("replication.placement=leased", "emulation.pace=10", "emulation.slow_ranks=1", "emulation.slow_factor=8")
SGD = ("solver.kind=sgd", "solver.learning_rate=0.05")


class LeasesTest(ElasticJobsTest):
    def take_factors(self):
        factors = self.factors()
        shutil.rmtree(self.scratch / "out/model")
        return factors

    def test_blocks_move_and_the_factors_are_those_of_one_process(self):
        exact = ("solver.kind=als", "solver.inner=cholesky", "model.rank=24", "replication.collective=factors")
        # How soon a busy machine lets speeds be told apart is not known.
        for epochs in (6, 24, 96, 384):
            said = self.train(3, *LEASED, *exact, f"solver.epochs={epochs}")
            report, factors = self.read_json("report.json"), self.take_factors()
            leases = report["replication"]["leases"]
            if leases["moves"] and leases["shares"][2] < 0.2:
                break
        self.assertLess(leases["shares"][2], 0.2)
        self.assertAlmostEqual(sum(leases["shares"]), 1.0)
        self.assertIn("leases: " + leases["moves"][0]["reason"], said)
        self.assertEqual(report["membership"]["changes"], [])
        self.train(0, *exact, f"solver.epochs={epochs}")
        self.assertTrue(factors == self.take_factors())

    def test_sgd_does_not_depend_on_who_is_slow(self):
        strong = (*SGD, "replication.control=manual", "solver.epochs=4")
        self.train(3, *strong)
        factors = self.take_factors()
        self.train(3, *strong, *LEASED[1:])
        self.assertTrue(factors == self.take_factors())

    def test_the_model_has_the_users_of_sgd_from_their_last_owners(self):
        job = self.start_job(4, *LEASED, *SGD, "replication.replicas=1", "model.rank=64", "emulation.pace=20")
        job.await_line("leases: ")
        moved_in = job.await_epoch()
        while job.await_epoch() < moved_in + 25:
            pass
        self.assertNotIn("no worker had the latest state", job.stop())
        self.assertEqual(self.read_json("report.json")["membership"]["changes"], [])
        losses = [epoch["loss"] for epoch in self.read_json("report.json")["epochs"] if epoch["loss"]]
        self.assertLess(losses[-1], 1.05 * max(losses[-6:-1]), "the last one is measured on the model")

    def test_sgd_goes_on_when_the_rank_that_moved_blocks_is_lost_and_comes_back(self):
        job = self.start_job(3, *LEASED, *SGD)
        moved = job.await_line(r"leases: (rank .*)")[1]
        while job.await_epoch() < 25:
            pass
        self.signal_rank(0, signal.SIGKILL)
        job.await_line(r"\[rank 0\].*training continues with 3 workers")
        for _ in range(3):
            job.await_line(r"\[rank 0\].*epoch \d+/")
        job.stop()
        report = self.read_json("report.json")
        self.assertEqual(report["replication"]["leases"]["moves"][0]["reason"], moved)
        self.train(0, *SGD, "solver.epochs=12")
        self.assertLess(report["final"]["metrics"]["rmse"],
                        1.04 * self.read_json("report.json")["final"]["metrics"]["rmse"])


if __name__ == "__main__":
    unittest.main()
