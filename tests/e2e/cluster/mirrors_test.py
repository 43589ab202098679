"""Jobs in which both matrices are partitioned, and each worker mirrors the rows that its interactions name."""
import re
import subprocess
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import long_only, variants

CONFIG = """
data = {train = "prepared"}
model = {objective = "implicit", rank = 32}
solver = {epochs = 4}
compute = {backend = "cpu", threads = 1}
replication = {digest_every = 1}
output = {model = "out/model", report = "report.json"}
"""
UNITS = {"KiB": 2**10, "MiB": 2**20}


class MirrorsTest(ElasticJobsTest):
    def make_data(self, users, items, entries, zipf):
        (self.scratch / "run.toml").write_text(CONFIG)
        self.call(PROGRAM, "synth", "--users", users, "--items", items, "--entries", entries, "--rank", 4, "--implicit",
                  "--zipf", zipf, "--out", "text")
        self.call(PROGRAM, "prepare", "text/train.txt", "--objective", "implicit", "--out", "prepared")

    def loss(self):
        return self.read_json("report.json")["final"]["loss"]

    def test_every_solver_has_the_loss_of_one_process_and_the_predicted_traffic(self):
        self.make_data(30000, 6000, 120000, 1.2)
        for settings in variants((), ("solver.kind=subspace", "solver.slice=16"),
                                 long=[("solver.inner=cholesky",), ("model.nonnegative=true",)]):
            with self.subTest(settings=settings):
                self.train(0, *settings)
                expected = self.loss()
                log = self.train(4, *settings)
                self.assertAlmostEqual(self.loss() / expected, 1, delta=1e-4)
                if not settings:
                    self.assertRegex(log, "with more than [1-9][0-9]* interactions are solved from sums")
                amount, unit = re.search(r"sends about ([\d.]+) (\w+) per epoch", log).groups()
                sent = self.read_json("report.json")["replication"]["bytes_sent"][-1]
                self.assertAlmostEqual(sent / (float(amount) * UNITS[unit]), 1, delta=0.15)

    @unittest.skipIf("asan" in str(PROGRAM) or "tsan" in str(PROGRAM), "sanitizers take memory of their own")
    @long_only
    def test_the_workers_that_doctor_names_are_enough(self):
        self.make_data(350000, 350000, 1500000, 0.1)
        for limit in (110_000_000, 130_000_000):
            settings = ("model.rank=64", "solver.epochs=1", f"compute.memory_limit_bytes={limit}")
            done = subprocess.run([PROGRAM, "doctor", "run.toml", *(f"--set={one}" for one in settings)],
                                  cwd=self.scratch, capture_output=True, text=True, check=False)
            self.train(int(re.search(r"(\d+)\s+workers\s+are\s+enough", done.stdout)[1]), *settings)

    @unittest.skipIf("asan" in str(PROGRAM) or "tsan" in str(PROGRAM), "sanitizers take memory of their own")
    @long_only
    def test_a_model_of_which_neither_matrix_fits_trains_and_survives_a_kill(self):
        self.make_data(350000, 350000, 1500000, 0.1)
        limit = 170_000_000
        settings = ("model.rank=128", "solver.inner=cg", "solver.cg_steps=1", "solver.epochs=5")
        self.train(0, *settings)
        expected = self.loss()
        for side in ("user", "item"):
            self.assertGreater((self.scratch / f"out/model/{side}_factors.bin").stat().st_size, limit)
        job = self.start_job(8, *settings, f"compute.memory_limit_bytes={limit}", options=("--max-restarts", 1))
        job.await_line("fetches in [0-9]+ rounds")
        job.await_line("epoch 2/")
        self.signal_rank(1)
        self.assertIn("training continues", job.await_end(0))
        self.assertAlmostEqual(self.loss() / expected, 1, delta=0.02)
        self.assertLess(self.read_json("report.json")["final"]["peak_rss_bytes"], limit)


if __name__ == "__main__":
    unittest.main()
