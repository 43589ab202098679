"""Loss and metrics of each epoch, and early stopping, at the relaxed levels."""
import re
import unittest

from elastic_jobs import ElasticJobsTest

EVENTUAL = "replication.level=eventual"
NO_LAG = ("replication.level=bounded", "replication.max_lag=0", "replication.precision=fp32", "evaluate.every=1")
EXACT = ("solver.inner=cholesky", "replication.collective=factors")
# Far too many factors: the validation error is lowest after a few epochs.
OVERFITTING = (*EXACT, "data.train=text/train.txt", "data.test=text/test.txt", "data.validation=0.2", "model.rank=12",
               "model.regularization=0.002")
SURVIVING = ("--max-restarts", 0, "--min-ranks", 1)


class EpochsTest(ElasticJobsTest):
    def report(self):
        """It has the loss of every epoch."""
        report = self.read_json("report.json")
        self.assertEqual([one["epoch"] for one in report["epochs"] if one.get("loss")],
                         list(range(1, len(report["epochs"]) + 1)))
        return report

    def trained(self, *settings):
        said = self.train(2, *settings)
        report = self.report()
        self.assertEqual(re.findall(r"epoch (\d+)/.*loss", said), [str(one["epoch"]) for one in report["epochs"]])
        return report

    def assert_same_figures(self, report, expected):
        for one, other in zip(report["epochs"], expected["epochs"], strict=True):
            self.assertAlmostEqual(one["loss"] / other["loss"], 1, delta=1e-5)
            for part in ("metrics", "validation"):
                for name, value in other.get(part, {}).items():
                    self.assertAlmostEqual(one[part][name], value, delta=1e-6)

    def assert_best_is_kept(self, report):
        best = min(report["epochs"], key=lambda one: one["validation"]["rmse"])
        self.assertEqual(report["final"]["kept_epoch"], best["epoch"])
        return best["validation"]["rmse"]

    def test_a_bound_of_zero_has_the_rankings_and_the_implicit_loss_of_strong(self):
        settings = (*EXACT, "solver.epochs=3", "model.objective=implicit", "model.biases=false", "model.alpha=2",
                    'evaluate.metrics=["ndcg@10","coverage@5"]')
        report = self.trained(*NO_LAG, *settings)
        self.assertEqual(list(report["epochs"][0]["metrics"]), ["ndcg@10", "coverage@5"])
        self.assert_same_figures(report, self.trained(*settings))

    def test_a_bound_of_zero_stops_early_where_strong_does_and_keeps_the_same_model(self):
        expected = self.trained(*OVERFITTING, "solver.stop_after=2")
        factors = self.factors()
        report = self.trained(*NO_LAG, *OVERFITTING, "solver.stop_after=2")
        self.assert_same_figures(report, expected)
        self.assert_best_is_kept(report)
        self.assertEqual(report["final"]["ended"], "early")
        self.assertTrue(self.factors() == factors)

    def test_bounded_stops_early(self):
        report = self.trained("replication.level=bounded", *OVERFITTING, "solver.stop_after=3")
        self.assert_best_is_kept(report)
        self.assertEqual(report["final"]["ended"], "early")

    def test_eventual_measures_only_where_that_is_asked_for(self):
        settings = (EVENTUAL, "solver.kind=sgd", "solver.epochs=6")
        self.assertEqual(self.trained(*settings, "evaluate.every=1")["final"]["kept_epoch"], 6)
        self.train(2, *settings)
        self.assertFalse(any(one.get("metrics") for one in self.read_json("report.json")["epochs"][:-1]))

    def test_records_and_the_best_epoch_outlive_the_coordinator_and_a_stop(self):
        settings = (*NO_LAG, *OVERFITTING, "solver.stop_after=100000", "output.checkpoints=snapshots")
        job = self.start_job(3, *settings, "emulation.pace=10", options=SURVIVING)
        job.await_line("epoch 12/")
        self.signal_rank(0)
        job.await_line(r"\[rank 1\].*epoch \d+/")
        job.stop()
        stopped = self.report()
        self.assertAlmostEqual(self.assert_best_is_kept(stopped), stopped["final"]["validation"]["rmse"], delta=1e-4)
        self.train(2, *settings, f"solver.epochs={len(stopped['epochs']) + 2}", "--resume")
        resumed = self.report()
        self.assertEqual(resumed["final"]["kept_epoch"], stopped["final"]["kept_epoch"])
        self.assertAlmostEqual(self.assert_best_is_kept(resumed), resumed["final"]["validation"]["rmse"], delta=1e-4)

    def test_a_restarted_coordinator_has_the_earlier_epochs_and_does_not_show_them_again(self):
        job = self.start_job(2, *NO_LAG, "emulation.pace=20", options=("--max-restarts", 1, "--min-ranks", 1))
        job.await_line("epoch 5/")
        self.signal_rank(0)
        job.await_line("continues with 2 workers")
        job.await_line(r"\[rank 0\].*epoch \d+/")
        self.assertEqual(job.stop().count("epoch 1/"), 1)
        self.assertGreaterEqual(len(self.report()["epochs"]), 5)

    def test_the_last_epoch_is_kept_although_a_slow_worker_skipped_steps(self):
        for more in ((), ("evaluate.every=0",)):
            self.train(2, EVENTUAL, "solver.epochs=20", "emulation.pace=3",
                       "emulation.slow_ranks=1", "emulation.slow_factor=4", *more)
            final = self.read_json("report.json")["final"]
            self.assertEqual(final["kept_epoch"], 20)
            self.assertGreater(final["loss"], 0)

    def test_divergence_ends_the_run(self):
        said = self.train(2, *NO_LAG, "solver.kind=sgd", "solver.learning_rate=1e6", status=1)
        self.assertIn("training diverged", said)
        self.assertEqual(self.outputs(), [])


if __name__ == "__main__":
    unittest.main()
