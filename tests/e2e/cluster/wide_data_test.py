"""Jobs with far more items than users, whose workers hold only their own items."""
import signal
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import long_only, variants

CONFIG = """
data = {train = "wide/train.txt", test = "wide/test.txt"}
model = {rank = 16}
compute = {backend = "cpu", threads = 1}
output = {model = "out/model", report = "report.json"}
"""
CLICKS = ("model.objective=implicit", 'evaluate.metrics=["recall@20", "ndcg@10", "coverage@5"]')
RATINGS = ("solver.kind=als", "solver.inner=cg", "model.biases=true", 'evaluate.metrics=["rmse", "ndcg@10"]')


class WideDataTest(ElasticJobsTest):
    def setUp(self):
        super().setUp()
        (self.scratch / "run.toml").write_text(CONFIG)
        self.call(PROGRAM, "synth", "--users", 400, "--items", 6000, "--entries", 50000, "--rank", 3, "--out", "wide")
        with (self.scratch / "wide/test.txt").open("a") as test:  # unknown ids, and a pair of the training set
            test.write("9000 1 5\n1 9000 1\n" + (self.scratch / "wide/train.txt").read_text().split("\n")[0] + "\n")

    def final(self):
        final = self.read_json("report.json")["final"]
        return {"loss": final["loss"], **final["metrics"]}

    def expect_near(self, found, expected, tolerance):
        for name, value in found.items():
            self.assertAlmostEqual(value / expected[name], 1, delta=tolerance * (1 if name == "loss" else 50), msg=name)

    def expect_reported_model(self):
        self.assertEqual(self.read_json("report.json")["replication"]["partitioned_side"], "items")
        self.call(PROGRAM, "evaluate", "out/model", "--data", "wide/test.txt", "--exclude", "wide/train.txt",
                  "--metrics", ",".join(list(self.final())[1:]), "--report", "evaluated.json")
        self.expect_near(self.read_json("evaluated.json")["final"]["metrics"], self.final(), 1e-6)

    def test_the_model_is_that_of_one_process(self):
        (self.scratch / "items.csv").write_text("item,kind\n" + "".join(f"{k},k{k % 7}\n" for k in range(6010)))
        for settings, tolerance in variants(
                (CLICKS, 2e-4), (["solver.kind=sgd"], 0.05),
                long=[(RATINGS, 2e-4), ([*CLICKS, "solver.inner=cholesky", "replication.layout=partitioned"], 2e-4),
                      ([*CLICKS, "data.item_features=items.csv"], 2e-3)]):
            with self.subTest(settings):
                self.train(0, *settings)
                expected = self.final()
                self.assertIn("are partitioned", self.train(3, *settings))
                self.expect_near(self.final(), expected, tolerance)
                self.expect_reported_model()

    def test_early_stopping_a_warm_start_and_a_condition(self):
        self.call(PROGRAM, "synth", "--users", 400, "--items", 3000, "--entries", 50000, "--rank", 3, "--implicit",
                  "--zipf", 0.1, "--signal", 3, "--out", "wide")
        self.train(0, *CLICKS, "solver.epochs=2", "output.model=out/first")
        settings = (*CLICKS, "model.warm_start=out/first", "data.validation=0.1", "solver.stop_after=2")
        self.train(0, *settings)
        expected = self.final()
        self.train(2, *settings, 'output.publish_if=["recall@20 >= 0.98 * previous"]')
        self.expect_near(self.final(), expected, 2e-4)
        self.train(2, *settings, 'output.publish_if=["recall@20 >= 1.02 * previous"]', status=3)

    def test_checkpoints_suit_every_layout(self):
        settings = (*RATINGS, "solver.accelerate=false")
        self.train(0, *settings, "solver.epochs=6")
        expected = self.final()
        for epochs, ranks in ((2, 3), (4, 0), (6, 2)):
            self.train(ranks, *settings, "output.checkpoints=snaps", "output.checkpoint_every=2",
                       f"solver.epochs={epochs}",
                       "--resume")
        self.assertEqual(self.read_json("report.json")["snapshots"]["resumed_epoch"], 4)
        self.expect_near(self.final(), expected, 2e-4)

    def test_the_users_of_an_epoch_with_momentum_are_solved_again(self):
        settings = (*RATINGS, "solver.accelerate=false", "solver.momentum=0.6", "data.validation=0.1",
                    "solver.stop_after=1", "model.regularization=0.02", "solver.epochs=50")
        self.train(0, *settings)
        expected = self.final()
        self.train(3, *settings)
        self.assertLess(self.read_json("report.json")["final"]["kept_epoch"], 50)
        self.assertAlmostEqual(self.final()["rmse"], expected["rmse"], delta=3e-4)

    @long_only
    def test_lost_items_are_recomputed(self):
        settings = (*CLICKS, "solver.epochs=40", "evaluate.every=1")
        self.train(0, *settings)
        expected = self.final()
        job = self.start_job(3, *settings, "emulation.pace=10")
        for rank in (1, 0):
            job.await_epoch()
            self.signal_rank(rank)
            job.await_line("training continues with 3 workers")
        job.await_end(0)
        self.expect_near(self.final(), expected, 5e-3)
        self.expect_reported_model()

    def test_a_failed_job_keeps_all_items(self):
        self.train(0, *RATINGS, "solver.epochs=6", "output.model=out/whole")
        job = self.start_job(3, *RATINGS, "solver.epochs=100000", "emulation.pace=30", options=["--max-restarts", 0])
        while job.await_epoch() < 6:
            pass
        self.signal_rank(1)
        self.assertIn("items that were lost", job.await_end(2, 128 + signal.SIGKILL))
        self.call(PROGRAM, "evaluate", "out/model.partial", "--data", "wide/test.txt", "--report", "evaluated.json")
        self.assertLess(self.read_json("evaluated.json")["final"]["metrics"]["rmse"], 1.03 * self.final()["rmse"])


if __name__ == "__main__":
    unittest.main()
