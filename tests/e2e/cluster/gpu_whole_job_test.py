#!/usr/bin/env python3
"""What surrounds the epochs on a simulated GPU: --auto, recency, updates and capped lists."""
import array
import random
import subprocess
import unittest

from long_runs import long_only, variants
from mock_gpus import EMULATED, PARTITIONED, PRECONDITIONED, REPLICATED, SOFTMAX, SimulatedJobs

CLICKS = ("data.train=clicks.csv", "model.objective=implicit", "output.keep_seen=true", "compute.gather=fp32")
RATINGS = ("data.train=text/train.txt", "model.biases=true", "output.keep_seen=true")


class GpuWholeJobTest(SimulatedJobs):
    def run_alone(self, *arguments, gpu="late"):
        environment = self.environment | {"SIMULATED_GPU": f"{gpu},counts={self.scratch}"}
        return subprocess.run([EMULATED, *map(str, arguments)], cwd=self.scratch, env=environment, capture_output=True,
                              text=True, check=False)

    def run_well(self, *arguments, **more):
        """Returns the output and the counts of the GPU."""
        (self.scratch / "0.json").unlink(missing_ok=True)
        done = self.run_alone(*arguments, **more)
        self.assertEqual(done.returncode, 0, done.stderr)
        counts = self.read("0.json")
        self.assertEqual(counts["unchecked"], "")
        return done.stdout, counts

    def write_clicks(self, users=120, items=80, each=6):
        """Each user clicks within one of four categories. The catalog has three items that nobody clicks."""
        draw = random.Random(1)
        rows = (f"{user},{user % 4 * (items // 4) + item},{1_700_000_000 + draw.randrange(5_000_000)}\n"
                for user in range(users) for item in draw.sample(range(items // 4), each))
        (self.scratch / "clicks.csv").write_text("user,item,time\n" + "".join(rows))
        (self.scratch / "items.csv").write_text(
            "item,category\n" + "".join(f"{item},c{item * 4 // items % 4}\n" for item in range(items + 3)))
        (self.scratch / "today.csv").write_text(
            "user,item,time\n" + "".join(f"{user},{item},1705000100\n" for user, item in
                                         ((1, 2), (5, 70), (users + 1, 3), (users + 1, 9), (7, items + 1))))

    def assert_same_factors(self, one, other, tolerance=2e-3):
        for side in ("user", "item"):
            ones, others = (array.array("f", (self.scratch / name / f"{side}_factors.bin").read_bytes())
                            for name in (one, other))
            self.assertEqual(len(ones), len(others))
            distance = sum((a - b) ** 2 for a, b in zip(ones, others, strict=True)) / sum(a * a for a in ones)
            self.assertLess(distance ** 0.5, tolerance, side)

    def test_memory_that_a_candidate_has_freed_is_free_for_the_next(self):
        self.write_clicks(users=100_000, each=3)
        train = ("train", "clicks.csv", "--objective", "implicit", "--factors", 128, "--epochs", 1, "--backend", "cuda",
                 "--set", "model.loss=squared", "--set", "model.recency=0", "--out", "model")
        sizes = (f"late,no_kernels,memory={mib << 20}" for mib in range(200, 600, 40))
        enough = next(gpu for gpu in sizes if self.run_alone(*train, gpu=gpu).returncode == 0)
        self.run_well(*train, "--auto", gpu=enough)

    def test_recency_runs_on_the_gpu_and_gives_the_users_of_the_cpu(self):
        self.write_clicks()
        for workers, settings in variants((1, ("data.item_features=items.csv",)),
                                          long=[(2, PARTITIONED), (2, REPLICATED)]):
            with self.subTest(settings=settings):
                settings = (*CLICKS, *settings, "solver.inner=cholesky" if workers == 1 else "solver.inner=pcg")
                self.train(workers, *settings)
                without = self.read("0.json")["bytes_to_host"]
                self.train(workers, *settings, "model.recency=1")
                self.assertGreater(self.read("0.json")["bytes_to_host"], without)
                (self.scratch / "model").rename(self.scratch / f"gpu{workers}{len(settings)}")
                self.train(workers, *settings, "model.recency=1", "compute.backend=cpu")
                self.assert_same_factors("model", f"gpu{workers}{len(settings)}")

    def assert_updates_agree(self, settings, data="today.csv", tolerance=2e-3):
        self.train(1, *settings, "compute.backend=cpu")
        _, on_cpu = self.run_well("update", "model", data, "--out", "cpu")
        self.assertNotIn("kernel_launches", on_cpu, "a small update starts no GPU")
        _, on_gpu = self.run_well("update", "model", data, "--out", "gpu", "--backend", "cuda")
        self.assertGreater(on_gpu["kernel_launches"], 0)
        self.assert_same_factors("cpu", "gpu", tolerance)

    def test_an_update_on_the_gpu_gives_the_factors_of_the_cpu(self):
        self.write_clicks()
        self.make_data()
        (self.scratch / "more.txt").write_text("1 2 5\n900 3 1\n900 901 4\n")
        recent = (*CLICKS, "model.recency=1")
        for settings, data, tolerance in variants(
                ((*recent, "data.item_features=items.csv"), "today.csv", 2e-3),
                ((*recent, *SOFTMAX), "today.csv", 0.02),
                long=[(RATINGS, "more.txt", 2e-3), ((*RATINGS, "solver.kind=sgd"), "more.txt", 2e-3),
                      ((*CLICKS, "model.nonnegative=true", "data.item_features=items.csv"), "today.csv", 2e-3),
                      ((*CLICKS, "model.rank=300", "data.item_features=items.csv"), "today.csv", 2e-3)]):
            with self.subTest(settings=settings):
                self.assert_updates_agree(settings, data, tolerance)

    def test_an_update_rejects_a_wrong_backend_even_if_it_computes_nothing(self):
        self.write_clicks()
        self.train(1, *CLICKS, "compute.backend=cpu")
        for name, message in (("gpu", 'for a GPU use "cuda"'), ("reference", "must be auto, cpu, cuda or cuda:N"),
                              ("cuda:2", "there is no GPU 2")):
            done = self.run_alone("update", "model", "--remove-users", 1, "--out", "less", "--backend", name)
            self.assertRegex(done.stderr, f"--backend.*{message}")
            self.assertFalse((self.scratch / "less").exists())

    @long_only
    def test_an_update_sums_the_users_that_it_does_not_hold_on_the_gpu(self):
        self.write_clicks(users=140_000, items=4000, each=2)
        for loss in ((), SOFTMAX):
            with self.subTest(loss=loss):
                self.assert_updates_agree((*CLICKS, *loss, "model.rank=64"), tolerance=0.02 if loss else 2e-3)

    def test_capped_lists_wait_as_often_for_more_users(self):
        self.write_clicks(items=160)
        self.train(1, *CLICKS, "model.rank=4", "compute.backend=cpu")
        waits = []
        for users in (6, 14):
            lists = ("recommend", "model", "--users", ",".join(map(str, range(users))), "--top", 4, "--catalog",
                     "items.csv", "--cap", "category=2")
            output, counts = self.run_well(*lists)
            waits.append(counts["synchronizations"])
            items = [[line.split("\t")[:2] for line in text.splitlines()]
                     for text in (output, self.run_well(*lists, "--backend", "cpu")[0])]
            self.assertEqual(len(items[0]), 4 * users)
            self.assertEqual(items[0], items[1])
        self.assertEqual(waits[0], waits[1])

    @long_only
    def test_many_short_rows_give_the_same_model_in_every_layout(self):
        self.write_clicks(users=200_000, items=400, each=2)
        settings = (*CLICKS, *PRECONDITIONED, "compute.gather=bf16", "model.rank=64", "solver.epochs=1")
        factors, loss = self.train(1, *settings)
        self.assertEqual(self.train(2, *settings, *REPLICATED)[0], factors)
        self.assertAlmostEqual(self.train(2, *settings, *PARTITIONED)[1] / loss, 1, delta=1e-3)
        self.assertAlmostEqual(self.train(1, *settings, "compute.backend=cpu")[1] / loss, 1, delta=1e-3)


if __name__ == "__main__":
    unittest.main()
