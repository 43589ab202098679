#!/usr/bin/env python3
"""Runs on simulated GPUs with test sets, early stopping and features, and what happens if a GPU is too small."""
import json
import math
import re
import subprocess
import unittest

from long_runs import long_only, variants
from mock_gpus import EMULATED, EVENTUAL, IMPLICIT, PARTITIONED, REPLICATED, SGD, SOFTMAX, SimulatedJobs

TESTED = ("data.train=text/train.txt", "data.test=text/test.txt", "output.keep_seen=true")
STOPPING = ("data.train=text/train.txt", "data.validation=text/test.txt", "solver.stop_after=9")
RANKINGS = ("recall@5", "recall_capped@2", "precision@7", "ndcg@20", "map@20", "mrr@20", "hr@3", "coverage@2")


class GpuDefaultsTest(SimulatedJobs):
    def run_alone(self, *arguments, gpu="late"):
        environment = self.environment | {"SIMULATED_GPU": f"{gpu},counts={self.scratch}"}
        return subprocess.run([EMULATED, *arguments], cwd=self.scratch, env=environment, capture_output=True, text=True,
                              check=False)

    @long_only
    def test_nothing_large_returns_to_the_host(self):
        self.make_data(users=160000, items=4000, entries=400000)
        features = (*TESTED, *IMPLICIT, *self.make_features(160000, 4000))
        for workers, settings in ((1, (*TESTED, "solver.kind=sgd", "model.biases=true")), (1, (*STOPPING, *IMPLICIT)),
                                  (2, STOPPING), (1, features), (2, (*features, *PARTITIONED))):
            with self.subTest(workers=workers, settings=settings):
                counts = self.counts_per_epoch(workers, *settings)
                self.assertLess(counts["bytes_to_device"] + counts["bytes_to_host"], 100000)
                self.assertLessEqual(counts["synchronizations"], 7)

    def test_the_best_epoch_stays_on_the_gpu_if_there_is_room(self):
        self.make_data()
        results, downloaded = [], []
        for gpu in ("late", f"late,memory={100 << 20}"):
            results.append(self.train(1, *STOPPING, "solver.epochs=8", "model.regularization=0.2", gpu=gpu))
            downloaded.append(self.read("0.json")["bytes_to_host"])
        self.assertEqual(results[0], results[1])
        self.assertGreater(downloaded[1] - downloaded[0], (260 + 130) * 16 * 4)

    def test_the_gpu_measures_what_a_cpu_measures_of_the_same_model(self):
        self.make_data()
        with open(self.scratch / "text/test.txt", "a") as test:
            test.write("3 900 2\n900 3 4\n901 901 1\n")
        names = (*RANKINGS, "rmse", "mae")
        for workers, settings in variants((2, EVENTUAL), long=[(1, SGD), (2, PARTITIONED)]):
            with self.subTest(settings=settings):
                self.train(workers, *TESTED, *settings, "model.biases=true", f"evaluate.metrics={json.dumps(names)}")
                done = self.run_alone("evaluate", "model", "--data", "text/test.txt", "--backend", "cpu", "--metrics",
                                      ",".join(names), "--report", "cpu.json")
                self.assertEqual(done.returncode, 0, done.stderr)
                for name in names:
                    self.assertAlmostEqual(self.read("report.json")["final"]["metrics"][name],
                                           self.read("cpu.json")["final"]["metrics"][name], delta=1e-6, msg=name)

    def test_parts_and_priors_of_relaxed_workers_give_the_loss_of_cpus(self):
        self.make_data()
        for settings in variants((*SGD[:1], "model.biases=true"), long=[(*IMPLICIT, *self.make_features())]):
            with self.subTest(settings=settings):
                settings = (*TESTED, *settings, "replication.level=bounded", "replication.max_lag=0", "solver.epochs=6")
                on_cpus = self.train(2, *settings, "compute.backend=cpu")[1]
                self.assertAlmostEqual(self.train(2, *settings)[1] / on_cpus, 1, delta=0.03)

    def test_the_threshold_for_sums_depends_on_the_backend_and_the_links(self):
        self.make_data(users=160000, items=4000, entries=300000)
        thresholds = []
        for setting in ("cluster.collectives=auto", "cluster.collectives=gloo"):
            self.train(2, *IMPLICIT, "model.rank=64", "solver.epochs=1", "replication.digest_every=0", setting,
                       gpu="late,no_kernels")
            replication = self.read("report.json")["replication"]
            self.assertEqual(replication["layout"], "partitioned")
            found = re.search(r"more than (\d+) interactions", replication["collective"])
            thresholds.append(int(found[1]) if found else math.inf)
        self.assertGreater(*thresholds)

    def test_commands_of_one_process_launch_only_checked_kernels_on_their_gpu(self):
        self.make_data()
        features = self.make_features()
        trainings = [["train", "run.toml", *(word for setting in (*TESTED, *settings) for word in ("--set", setting))]
                     for settings in (SOFTMAX, (*SGD, *features), ("model.nonnegative=true",), (*IMPLICIT, *features))]
        uses = (["evaluate", "model", "--data", "text/test.txt"], ["similar", "model", "--items", "all"],
                ["recommend", "model", "--history", "text/test.txt"])
        for arguments in (*trainings, *uses):
            with self.subTest(arguments=arguments):
                done = self.run_alone(*arguments, "--backend", "cuda:1")
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertEqual(self.read("0.json")["unchecked"], "")
                self.assertGreater(self.read("0.json")["allocations_on_gpu_1"], 0)
                self.assertNotIn("allocations_on_gpu_0", self.read("0.json"))
        for name, message in (("cuda:2", "no GPU 2"), ("cuda:", "give its number"), ("cuda:-1", "give its number")):
            self.assertIn(message, self.run_alone("train", "run.toml", "--backend", name).stderr)
        self.assertIn("--devices", self.attempt(2, "compute.backend=cuda:1").stderr)

    def test_a_small_gpu_is_left_with_a_warning(self):
        self.make_data()
        for arguments in (("train", "run.toml"), ("evaluate", "model", "--data", "text/test.txt"),
                          ("recommend", "model", "--history", "text/test.txt"), ("similar", "model", "--items", "3")):
            with self.subTest(command=arguments[0]):
                done = self.run_alone(*arguments, "--backend", "auto", gpu=f"memory={12 << 20}")
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertRegex(done.stderr, "warning: .*using the CPU")
                if arguments[0] != "train":
                    self.assertEqual(done.stdout, self.run_alone(*arguments, "--backend", "cpu").stdout)

    @long_only
    def test_doctor_says_how_many_gpus_are_enough(self):
        self.make_data(users=160000, items=400, entries=300000)
        gpu = f"late,no_kernels,memory={400 << 20}"
        done = self.run_alone("doctor", "run.toml", "--set", "model.rank=256", gpu=gpu)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        enough = int(re.search(r"the data needs (\d+) such GPUs", " ".join(done.stdout.split()))[1])
        self.assertIn("use more GPUs", self.attempt(enough - 1, "model.rank=256", gpu=gpu).stderr)
        self.train(enough, "model.rank=256", "solver.epochs=1", gpu=gpu)

    def test_gloo_is_a_warning_unless_it_was_asked_for(self):
        self.make_data()
        (self.scratch / "lib/libnccl.so.2").unlink()  # A library without its functions takes its place.
        (self.scratch / "lib/libnccl.so.2").symlink_to(self.scratch / "lib/libcudart.so.13")
        self.assertRegex(self.attempt(2, *REPLICATED).stderr, "warning: .*through TCP.*libnccl")
        self.assertNotIn("through TCP", self.attempt(2, *REPLICATED, "cluster.collectives=gloo").stderr)


if __name__ == "__main__":
    unittest.main()
