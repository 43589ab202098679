"""What the tests of jobs on simulated GPUs share."""
import json
import os
import pathlib
import unittest

from launching import TIMEOUT_FACTOR, LaunchingTest, clean_environment

EMULATED = os.environ.get("CONCERTO_EMULATED", "")
CONFIG = f"""
[data]
train = "data"

[model]
defaults = "fixed"
rank = 12
regularization = 0.05

[solver]
epochs = 3

[compute]
backend = "cuda"
threads = 1

[replication]
digest_every = 1

[cluster]
stalled_after_ms = {30000 * TIMEOUT_FACTOR}  # Under a sanitizer, a simulated kernel can outlast the default.

[output]
model = "model"
report = "report.json"
"""
IMPLICIT = ("model.objective=implicit",)
PRECONDITIONED = (*IMPLICIT, "solver.inner=pcg")
REPLICATED = ("replication.layout=replicated", "replication.collective=factors")
PARTITIONED = ("replication.layout=partitioned",)
SYSTEMS = ("replication.collective=grams", "solver.inner=cholesky")
SGD = ("solver.kind=sgd", "compute.deterministic=true")
EVENTUAL = ("replication.level=eventual",)
SOFTMAX = (*IMPLICIT, "model.loss=softmax", "model.regularization=", "solver.negatives=64")


def mock_environment(folder):
    """Makes `folder` with the mock NCCL and CUDA runtime in it, and returns an environment that loads them."""
    folder.mkdir()
    (folder / "libnccl.so.2").symlink_to(os.environ["CONCERTO_FAKE_NCCL"])
    (folder / "libcudart.so.13").symlink_to(os.environ["CONCERTO_FAKE_CUDART"])
    return clean_environment(LD_LIBRARY_PATH=str(folder), FAKE_NCCL_PROCESSES="1")


def is_rank(process, rank):
    try:
        return f"CONCERTO_RANK={rank}" in pathlib.Path(f"/proc/{process}/environ").read_text().split("\0")
    except OSError:
        return False


@unittest.skipUnless(pathlib.Path(EMULATED).is_file(), "this build has no program with the GPU emulator")
class SimulatedJobs(LaunchingTest):
    def setUp(self):
        super().setUp()
        self.environment = mock_environment(self.scratch / "lib")
        (self.scratch / "run.toml").write_text(CONFIG)

    def make_data(self, users=260, items=130, entries=2000):
        sizes = ("--users", users, "--items", items, "--entries", entries, "--rank", 4)
        for arguments in (("synth", *sizes, "--out", "text"), ("prepare", "text/train.txt", "--out", "data")):
            finished = self.launch("--nproc-per-node", 1, "--", EMULATED, *arguments)
            self.assertEqual(finished.returncode, 0, finished.stderr)

    def make_features(self, users=270, items=140):
        for name, count in (("items", items), ("users", users)):
            (self.scratch / f"{name}.csv").write_text("id,kind\n" + "".join(f"{k},k{k % 5}\n" for k in range(count)))
        return "data.item_features=items.csv", "data.user_features=users.csv"

    def job(self, workers, settings, gpu, launcher):
        options = [word for setting in settings for word in ("--set", setting)]
        environment = self.environment | {"SIMULATED_GPU": f"{gpu},counts={self.scratch}"}
        return ("--nproc-per-node", workers, "--devices", ",".join(map(str, range(workers))), *launcher, "--", EMULATED,
                "train", "run.toml", *options), environment

    def attempt(self, workers, *settings, gpu="late", launcher=("--max-restarts", 0)):
        arguments, environment = self.job(workers, settings, gpu, launcher)
        return self.launch(*arguments, environment=environment)

    def read(self, name):
        return json.loads((self.scratch / name).read_text())

    def factors(self):
        return {path.name: path.read_bytes() for path in (self.scratch / "model").iterdir()
                if path.name.endswith(("_factors.bin", "_biases.bin"))}

    def train(self, workers, *settings, **more):
        """Returns the model's files and the loss."""
        finished = self.attempt(workers, *settings, **more)
        self.assertEqual(finished.returncode, 0, finished.stderr)
        self.assertGreaterEqual(len(self.factors()), 2)
        for rank in range(workers):
            self.assertEqual(self.read(f"{rank}.json")["unchecked"], "", "the self-check did not run these kernels")
            if self.read("report.json").get("replication", {}).get("collectives") == "nccl":
                self.assertNotIn("beside_nccl", self.read(f"{rank}.json"), "a call could block behind a transfer")
        return self.factors(), self.read("report.json")["final"]["loss"]

    def counts_per_epoch(self, workers, *settings):
        counts = []
        for epochs in (2, 4):
            self.train(workers, *settings, "model.rank=64", f"solver.epochs={epochs}", gpu="late,no_kernels")
            counts.append(self.read("0.json"))
            for name, reported in self.read("report.json")["final"]["device_counts"].items():
                if name == "host_agreements":  # The GPU does not see these.
                    counts[-1][name] = reported
                self.assertEqual(reported, counts[-1].get(name, 0), name)
        return {name: (counts[1].get(name, 0) - counts[0].get(name, 0)) / 2
                for name in self.read("report.json")["final"]["device_counts"]}
