#!/usr/bin/env python3
"""Training on simulated GPUs (tests/support/fake_nccl/simulated_gpu.hpp) whose factors stay in device memory."""
import os
import re
import signal
import unittest

from launching import children_of
from long_runs import long_only, sized, variants
from mock_gpus import (
    EVENTUAL,
    IMPLICIT,
    PARTITIONED,
    PRECONDITIONED,
    REPLICATED,
    SGD,
    SOFTMAX,
    SYSTEMS,
    SimulatedJobs,
    is_rank,
)


class SimulatedGpuTest(SimulatedJobs):
    def test_exchanges_in_place_give_the_model_of_one_gpu(self):
        self.make_data()
        for settings in variants(PRECONDITIONED, long=[(), ("solver.kind=subspace", "solver.slice=6")]):
            with self.subTest(settings=settings):
                expected = self.train(1, *settings)
                self.assertEqual(self.train(3, *settings, *REPLICATED), expected)
                self.assertEqual(self.train(2, *settings, *REPLICATED, gpu="late,eager_copies"), expected)

    def test_a_worker_without_users_passes_the_items_of_sgd_on(self):
        self.make_data(users=60, items=40, entries=500)
        self.train(1, "solver.kind=sgd")
        expected = self.read("report.json")["final"]["loss"]
        self.train(2, "solver.kind=sgd")
        self.assertAlmostEqual(self.read("report.json")["final"]["loss"] / expected, 1, delta=0.1)

    @long_only
    def test_sweeps_of_several_rounds_give_the_model_of_one_gpu(self):
        self.make_data(users=26000, items=100, entries=30000)
        settings = ("model.rank=4", "solver.epochs=2", "model.biases=true")
        self.assertEqual(self.train(1, *settings), self.train(2, *settings, *REPLICATED))
        self.assertEqual(self.read("report.json")["replication"]["rounds"], 2)

    def test_nccl_gives_the_model_of_gloo_and_the_loss_of_cpus(self):
        self.make_data()
        for settings in variants((*PARTITIONED, *PRECONDITIONED), SGD, (*SYSTEMS, *IMPLICIT),
                                 long=[(*PARTITIONED, "model.biases=true"), (*SYSTEMS, "model.biases=true")]):
            with self.subTest(settings=settings):
                settings = (*settings, "compute.gather=fp32")
                factors, loss = self.train(3, *settings)
                self.assertEqual(self.read("report.json")["replication"]["collectives"], "nccl")
                self.assertEqual((factors, loss), self.train(3, *settings, "cluster.collectives=gloo"))
                on_cpus = self.train(3, *settings, "compute.backend=cpu")[1]
                self.assertAlmostEqual(loss / on_cpus, 1, delta=0.02 if "solver.kind=sgd" in settings else 1e-4)

    @long_only
    def test_partitioned_items_give_the_loss_of_one_cpu(self):
        self.make_data(users=130, items=260)
        for settings in (PRECONDITIONED, ("model.biases=true",)):
            with self.subTest(settings=settings):
                loss = self.train(3, *settings, *PARTITIONED, "compute.gather=fp32")[1]
                self.assertEqual(self.read("report.json")["replication"]["partitioned_side"], "items")
                self.assertAlmostEqual(loss / self.train(1, *settings, "compute.backend=cpu")[1], 1, delta=1e-3)

    def test_side_features_give_the_loss_of_cpus(self):
        self.make_data()
        features = (*self.make_features(), "compute.gather=fp32", "solver.inner=cholesky")
        for workers, settings in variants((2, (*IMPLICIT, *REPLICATED)),
                                          long=[(1, ("model.biases=true",)), (2, PARTITIONED)]):
            with self.subTest(settings=settings):
                on_cpu = self.train(1, *features, *settings, "compute.backend=cpu")[1]
                self.assertAlmostEqual(self.train(workers, *features, *settings)[1] / on_cpu, 1, delta=1e-3)

    @long_only
    def test_rows_that_the_gpu_rounds_agree_between_workers(self):
        self.make_data()
        settings = ("data.train=text/train.txt", "data.test=text/test.txt", "model.biases=true", "solver.epochs=10",
                    "model.regularization=0.2")
        errors = []
        for workers, level in ((1, "strong"), (2, "bounded")):
            self.train(workers, *settings, f"replication.level={level}")
            errors.append(self.read("report.json")["final"]["metrics"]["rmse"])
        self.assertAlmostEqual(errors[1] / errors[0], 1, delta=0.05)

    @long_only
    def test_early_stopping_and_checkpoints_see_current_factors(self):
        self.make_data()
        settings = ("data.train=text/train.txt", "data.validation=text/test.txt", "solver.stop_after=2",
                    "solver.epochs=8", "model.regularization=0.001")
        self.assertEqual(self.train(2, *settings, *REPLICATED), self.train(1, *settings))
        settings = (*PARTITIONED, "solver.accelerate=false", "output.checkpoints=snapshots",
                    "output.checkpoint_every=2")
        self.train(2, *settings, "solver.epochs=2")
        arguments, environment = self.job(2, (*settings, "solver.epochs=4"), "late", ())
        finished = self.launch(*arguments, "--resume", environment=environment)
        self.assertIn("resuming from checkpoint", finished.stderr)
        resumed = self.factors()
        self.assertEqual(resumed, self.train(2, *settings[:2], "solver.epochs=4")[0])

    def test_a_checkpoint_that_is_copied_during_the_next_epoch_resumes_exactly(self):
        self.make_data()
        for workers, settings in variants((1, IMPLICIT), long=[(1, SGD), (2, REPLICATED)]):
            with self.subTest(workers=workers, settings=settings):
                settings = (*settings, "solver.epochs=5", f"output.checkpoints=snapshots{workers}{len(settings)}",
                            "output.checkpoint_every=3")
                expected = self.train(workers, *settings)[0]
                arguments, environment = self.job(workers, settings, "late", ())
                finished = self.launch(*arguments, "--resume", environment=environment)
                self.assertRegex(finished.stderr, "resuming from checkpoint .*: 3 of 5 epochs")
                self.assertEqual(self.factors(), expected)

    @long_only
    def test_every_wait_is_needed(self):
        self.make_data()
        expected = self.train(2, *REPLICATED)
        waits = self.read("0.json")["waits"]
        self.assertGreaterEqual(len(waits), 6)

        def shows(site, gpu):
            finished = self.attempt(2, *REPLICATED, gpu=f"{gpu},drop_wait={site}")
            return finished.returncode != 0 or self.factors() != expected[0]

        unnoticed = [hex(site) for site in waits if not (shows(site, "late") or shows(site, "late,eager_copies"))]
        self.assertEqual(unnoticed, [])

    def test_an_epoch_moves_no_factors_to_or_from_the_host(self):
        self.make_data(users=160000, items=4000, entries=300000)  # The items take 1 MB, and the users 41 MB.
        for workers, settings in variants((3, (*PARTITIONED, *IMPLICIT)),
                                          long=[(1, ()), (3, (*REPLICATED, *IMPLICIT)), (3, SYSTEMS),
                                                (3, ("solver.kind=sgd",))]):
            with self.subTest(workers=workers, settings=settings):
                counts = self.counts_per_epoch(workers, *settings)
                # For these short implicit rows, the host gets the Gram matrix and returns its eigenvectors twice.
                decompositions = int(IMPLICIT[0] in settings)
                self.assertLess(counts["bytes_to_device"] + counts["bytes_to_host"],
                                50000 + decompositions * 3 * 64 * 64 * 4)
                self.assertLessEqual(counts["synchronizations"], 4 + decompositions)
                self.assertEqual(counts["nccl_groups"] > 0, workers > 1)
                self.assertLessEqual(counts["host_agreements"], counts["nccl_groups"])

    def test_the_fixed_costs_of_an_epoch_do_not_grow_with_the_catalog(self):
        for items in variants(4000, long=[64000]):
            with self.subTest(items=items):
                self.make_data(users=160000, items=items, entries=600000)
                counts = self.counts_per_epoch(sized(3, long=8), *PRECONDITIONED)
                self.assertLess(counts["nccl_groups"], 100)
                self.assertLessEqual(counts["host_agreements"], 2)

    def test_a_job_that_is_accepted_fits(self):
        self.make_data(users=160000, items=4000, entries=300000)
        for settings in variants(PARTITIONED, long=[REPLICATED, SYSTEMS, ("solver.kind=sgd",), EVENTUAL]):
            with self.subTest(settings=settings):
                settings = (*settings, "model.rank=64")
                self.train(2, *settings, gpu="late,no_kernels")
                peak = self.read("0.json")["peak_bytes"]
                finished = self.attempt(2, *settings, gpu=f"late,no_kernels,memory={peak}")
                self.assertRegex(finished.stderr, "needs about .*, but the GPU has only")

    @long_only
    def test_a_job_of_many_mirrors_fetches_them_before_they_fill_the_gpu(self):
        self.make_data(users=2000000, items=2000000, entries=16000000)
        settings = (*PARTITIONED, *IMPLICIT, "model.rank=64", "solver.epochs=1")
        self.train(4, *settings, gpu="late,no_kernels")
        peak = self.read("0.json")["peak_bytes"]
        finished = self.attempt(4, *settings, gpu=f"late,no_kernels,memory={peak - 1}")
        self.assertRegex(finished.stderr, "fetches in [0-9]+ rounds")
        self.assertEqual(finished.returncode, 0, finished.stderr)

    def test_the_softmax_loss_trains_in_every_layout(self):
        self.make_data()
        settings = (*SOFTMAX, "model.rank=20")
        self.assertEqual(self.train(1, *settings), self.train(2, *settings, *REPLICATED))
        on_cpus = self.train(2, *settings, *PARTITIONED, "compute.backend=cpu")[1]
        self.assertAlmostEqual(self.train(2, *settings, *PARTITIONED)[1] / on_cpus, 1, delta=0.06)
        # A few more epochs make up for stale rows.
        self.assertLess(self.train(2, *settings, "solver.epochs=12", "replication.level=bounded")[1], 1.1 * on_cpus)

    @long_only
    def test_the_softmax_loss_only_queues_work_and_fits(self):
        self.make_data(users=160000, items=4000, entries=300000)
        for workers, layout in ((1, ()), (2, PARTITIONED), (2, ("replication.collective=grams",))):
            with self.subTest(layout=layout):
                counts = self.counts_per_epoch(workers, *SOFTMAX, *layout)
                self.assertLessEqual(counts["synchronizations"], 4)
                self.assertLess(counts["bytes_to_host"], 50000)
                gpu = f"late,no_kernels,memory={self.read('0.json')['peak_bytes']}"
                finished = self.attempt(workers, *SOFTMAX, *layout, "model.rank=64", gpu=gpu)
                self.assertRegex(finished.stderr, "needs about .*, but the GPU has only")

    def lose_a_worker(self, settings, launcher, epoch=2):
        arguments, environment = self.job(3, settings, "late", launcher)
        process = self.start(*arguments, environment=environment)
        seen = self.await_words(process, f"epoch {epoch}/")
        descendants = [child for guard in children_of(process.pid) for child in (guard, *children_of(guard))]
        (victim,) = [child for child in descendants if is_rank(child, 1)]
        os.kill(victim, signal.SIGKILL)
        _, err = process.communicate(timeout=120)
        return process.returncode, f"{seen}{err}"

    def test_survivors_return_to_the_last_complete_epoch(self):
        self.make_data()
        for settings in variants(REPLICATED, long=[(*PARTITIONED, *self.make_features()), SGD]):
            with self.subTest(settings=settings):
                settings = (*settings, "solver.epochs=15")
                factors, loss = self.train(3, *settings)
                epoch = 9 if SGD[0] in settings else 2  # SGD sends its first replicas after the eighth epoch.
                status, log = self.lose_a_worker(settings, ("--max-restarts", 0, "--min-ranks", 2), epoch)
                self.assertEqual(status, 0, log)
                self.assertEqual(self.read("report.json")["replication"]["ranks"], 2, log)
                self.assertAlmostEqual(self.read("report.json")["final"]["loss"] / loss, 1, delta=0.05)
                if REPLICATED[0] in settings:
                    self.assertEqual(self.factors(), factors)

    @long_only
    def test_a_failed_job_saves_a_complete_epoch(self):
        self.make_data()
        settings = (*REPLICATED, "solver.accelerate=false")
        _, log = self.lose_a_worker((*settings, "solver.epochs=1000"), ("--max-restarts", 0))
        (self.scratch / "model.partial").rename(self.scratch / "model")
        saved = self.factors()
        epoch = re.search(r"epoch (\d+), the last complete epoch, was saved", log)
        self.assertTrue(epoch, log)
        self.assertEqual(saved, self.train(1, *settings, f"solver.epochs={epoch[1]}")[0])


if __name__ == "__main__":
    unittest.main()
