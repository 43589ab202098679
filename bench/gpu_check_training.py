#!/usr/bin/env python3
"""The steps of gpu-check that train with the `concerto` program: on two GPUs, and beside implicit's GPU solver.

When run as a program, this file times implicit on a text file of user-item pairs, and prints the result as JSON.
"""
import dataclasses
import json
import os
import pathlib
import statistics
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import Any

Word = str | int | pathlib.Path
Settings = Mapping[str, str | float]

FACTORS = 64
EPOCHS = 5
TWO_GPU_DATA = {"users": 100_000, "items": 10_000, "entries": 5_000_000}
IMPLICIT_DATA = {"users": 138_493, "items": 26_744, "entries": 10_000_000}  # The dimensions of MovieLens 20M.
# The largest relative difference between the losses of one and two workers. SGD updates in a different order on two.
LOSS_TOLERANCES = {"als": 1e-3, "sgd": 0.05}
ALPHA = 4.0
REGULARIZATION = 60.0


class CommandError(Exception):
    """A command failed or ran out of time. `tail` holds the last lines of its output."""

    def __init__(self, reason: str, tail: list[str], timed_out: bool = False) -> None:
        super().__init__(reason)
        self.tail = tail
        self.timed_out = timed_out


@dataclasses.dataclass
class Training:
    """Runs one step in the directory `work`. The measurements and problems remain available if a command fails."""

    concerto: pathlib.Path
    launcher: pathlib.Path
    work: pathlib.Path
    run: Callable[[Sequence[Word]], str]  # Returns a command's output, or raises CommandError.
    rows: list[dict[str, Any]] = dataclasses.field(default_factory=list)
    problems: list[str] = dataclasses.field(default_factory=list)
    notes: list[str] = dataclasses.field(default_factory=list)

    def generate(self, shape: Mapping[str, int], objective: str) -> pathlib.Path:
        """Write synthetic interactions as text, and in binary form for `train`. Return the text file."""
        sizes = [word for name, size in shape.items() for word in (f"--{name}", str(size))]
        options = ["--implicit"] if objective == "implicit" else []
        self.run([self.concerto, "synth", *sizes, *options, "--test-share", 0, "--out", self.work / "text"])
        text = self.work / "text" / "train.txt"
        self.run([self.concerto, "prepare", text, "--objective", objective, "--out", self.work / "data"])
        return text

    def train(self, name: str, workers: int, settings: Settings) -> dict[str, Any]:
        """Train on the generated data, add a row with the time per epoch, and return the run's report."""
        out = self.work / f"run-{len(self.rows)}"
        out.mkdir()
        launch: list[Word] = [self.launcher, "--nproc-per-node", workers, "--max-restarts", 0, "--"]
        options = [word for key, value in settings.items() for word in ("--set", f"{key}={value}")]
        self.run([*(launch if workers > 1 else []), self.concerto, "train", self.work / "data", "--backend", "cuda",
                  "--factors", FACTORS, "--epochs", EPOCHS, "--out", out / "model", "--report", out / "report.json",
                  *options])
        report: dict[str, Any] = json.loads((out / "report.json").read_text())
        self.rows.append({"name": name, "median_ms": steady_ms([epoch["seconds"] for epoch in report["epochs"]]),
                          "loss": report["final"]["loss"], "backend": report["machine"]["backend"]})
        return report

    def two_gpus(self) -> None:
        """Train with one worker and with two workers over NCCL, and compare the losses."""
        self.generate(TWO_GPU_DATA, "explicit")
        for solver, tolerance in LOSS_TOLERANCES.items():
            settings: Settings = {"solver.kind": solver, "model.regularization": 0.05}
            one = self.train(f"{solver} epoch, 1 GPU", 1, settings)
            two = self.train(f"{solver} epoch, 2 GPUs", 2, {**settings, "cluster.collectives": "nccl"})
            workers, transport = two["replication"]["ranks"], two["replication"]["collectives"]
            if (workers, transport) != (2, "nccl"):
                self.problems.append(f"{solver}: expected 2 workers over nccl, found {workers} over {transport}")
            expected, actual = one["final"]["loss"], two["final"]["loss"]
            if None in (expected, actual) or not abs(actual - expected) <= tolerance * abs(expected):
                self.problems.append(f"{solver}: the loss is {expected} on one GPU, but {actual} on two")

    def beside_implicit(self) -> None:
        """Time ALS epochs of Concerto and implicit with the same data and objective, and 3 conjugate gradient steps."""
        text = self.generate(IMPLICIT_DATA, "implicit")
        self.train("Concerto, ALS epoch", 1, {
            "model.objective": "implicit", "model.confidence": "product", "model.alpha": ALPHA,
            "model.regularization": REGULARIZATION, "model.regularization_exponent": 0, "solver.kind": "als",
            "solver.inner": "cg", "solver.cg_steps": 3})
        try:
            output = self.run([sys.executable, pathlib.Path(__file__).resolve(), text])
        except CommandError as error:  # A fault of implicit is not a fault of Concerto.
            self.notes.append(f"implicit did not run: {error.tail[-1] if error.tail else error}")
            return
        theirs = json.loads([line for line in output.splitlines() if line.startswith("{")][-1])
        self.rows.append({"name": f"implicit {theirs['version']}, ALS epoch",
                          "median_ms": steady_ms(theirs["seconds"])})


def steady_ms(seconds: Sequence[float]) -> float:
    """Return the median time of the epochs after the first, which includes one-time work."""
    return 1e3 * statistics.median(seconds[1:])


def visible_gpus(listing: str) -> int:
    """Count the GPUs in the output of `nvidia-smi -L`, up to the number that CUDA_VISIBLE_DEVICES names."""
    installed = sum(line.startswith("GPU ") for line in listing.splitlines())
    chosen = os.environ.get("CUDA_VISIBLE_DEVICES")
    return installed if chosen is None else min(installed, len([name for name in chosen.split(",") if name.strip()]))


def time_implicit(path: str) -> dict[str, Any]:
    """Train implicit's GPU solver. The libraries are imported here because gpu-check works without them."""
    import implicit.gpu  # type: ignore[import-not-found]

    if not implicit.gpu.HAS_CUDA:
        sys.exit("it was built without CUDA, or cannot load its CUDA libraries")
    import implicit.gpu.als  # type: ignore[import-not-found]
    import numpy as np
    import scipy.sparse

    users, items = np.fromfile(path, dtype=np.int32, sep=" ").reshape(-1, 2).T
    clicks = scipy.sparse.csr_matrix((np.ones(len(users), dtype=np.float32), (users, items)))
    model = implicit.gpu.als.AlternatingLeastSquares(factors=FACTORS, regularization=REGULARIZATION, alpha=ALPHA,
                                                     iterations=EPOCHS, random_state=1)
    seconds: list[float] = []
    model.fit(clicks, show_progress=False, callback=lambda _epoch, elapsed, _loss: seconds.append(elapsed))
    return {"version": getattr(implicit, "__version__", "unknown"), "seconds": seconds}


if __name__ == "__main__":
    print(json.dumps(time_implicit(sys.argv[1])))
