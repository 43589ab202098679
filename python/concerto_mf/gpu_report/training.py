"""The steps that run the `concerto` program on a GPU. bench/gpu-check runs two of them too."""

import dataclasses
import json
import math
import pathlib
import pkgutil
import statistics
import sys
from collections.abc import Mapping, Sequence
from typing import Any

from .steps import Step, StepError, Word

Settings = Mapping[str, str | float]
Report = dict[str, Any]

# The numbers of users, items and interactions.
DENSE_DATA = (20_000, 10_000, 4_000_000)
SPARSE_DATA = (400_000, 20_000, 3_600_000)
TWO_GPU_DATA = (100_000, 10_000, 5_000_000)
IMPLICIT_DATA = (138_493, 26_744, 10_000_000)  # The dimensions of MovieLens 20M.
TINY_DATA = (60, 40, 500)

FACTORS = 64
EPOCHS = 5
ALPHA = 4.0
REGULARIZATION = 60.0
IMPLICIT_ALS: Settings = {"model.objective": "implicit", "solver.kind": "als"}
EXPLICIT_ALS: Settings = {"solver.kind": "als", "model.regularization": 0.05}
SGD: Settings = {"solver.kind": "sgd", "model.regularization": 0.05}

# The largest relative differences between two losses. A GPU may read factors in bf16, which the CPU does not. With SGD
# and at the level `eventual`, two workers update in a different order than one.
CPU_TOLERANCE = 2e-3
WORKER_TOLERANCE = 1e-3
ORDER_TOLERANCE = 0.05


@dataclasses.dataclass
class Training:
    """Runs one step in the folder `work`, and records the measurements and problems in that step."""

    step: Step
    concerto: pathlib.Path
    launcher: pathlib.Path
    environment: Mapping[str, str]
    work: pathlib.Path
    tiny: bool = False

    def self_check(self) -> None:
        """Run the self-check for ALS, SGD and iALS++."""
        for settings in (IMPLICIT_ALS, EXPLICIT_ALS, SGD, {**IMPLICIT_ALS, "solver.kind": "subspace"}):
            output = self._run(self.concerto, "doctor", *options({"compute.backend": "cuda", **settings}))
            if "the self-check passed" not in output:
                raise StepError("the self-check did not run")
        self.step.notes += [line.removeprefix("ok") for line in output.splitlines() if " nccl " in line]

    def dense(self) -> None:
        """Compare training and recommendations with the CPU, for users with 200 interactions on average."""
        self._against_cpu(DENSE_DATA)
        scores = {}
        for backend in ("cpu", "cuda"):
            self._run(self.concerto, "recommend", self.work / "model", "--users", "all", "--backend", backend,
                      "--out", self.work / "lists.tsv")
            scores[backend] = [float(line.split()[2]) for line in (self.work / "lists.tsv").read_text().splitlines()]
        # Items with nearly equal scores may change places, so this compares the score at each position.
        wrong = sum(not math.isclose(*pair, rel_tol=1e-3, abs_tol=1e-4) for pair in zip(*scores.values(), strict=True))
        findings = self.step.problems if wrong else self.step.notes
        findings.append(f"{wrong} of {len(scores['cpu'])} recommendations differ from the CPU's")

    def sparse(self) -> None:
        """Compare training with the CPU, for many users with 9 interactions on average."""
        self._against_cpu(SPARSE_DATA)

    def implicit(self) -> None:
        """Time ALS epochs of Concerto and implicit with the same data and objective, and 3 conjugate gradient steps."""
        text = self._generate(IMPLICIT_DATA, "implicit")
        self._train("Concerto, ALS epoch", {
            **IMPLICIT_ALS, "model.confidence": "product", "model.alpha": ALPHA, "model.regularization": REGULARIZATION,
            "model.regularization_exponent": 0, "solver.inner": "cg", "solver.cg_steps": 3})
        script = self.work / "time_implicit.py"  # Python cannot run a single file inside a wheel.
        script.write_bytes(pkgutil.get_data(__name__, script.name) or b"")
        parameters = {"factors": FACTORS, "regularization": REGULARIZATION, "alpha": ALPHA, "iterations": EPOCHS}
        try:
            output = self.step.run([sys.executable, script, text, json.dumps(parameters)])
        except StepError as error:  # A fault of implicit is not a fault of Concerto.
            self.step.notes.append(f"implicit did not run: {'; '.join([*self.step.tail[-1:], str(error)])}")
            return
        theirs = json.loads([line for line in output.splitlines() if line.startswith("{")][-1])
        self.step.rows.append({"name": f"implicit {theirs['version']}, ALS epoch",
                               "median_ms": steady_ms(theirs["seconds"])})

    def two_gpus(self) -> None:
        """Compare one GPU with two at the level `strong`, which exchange their factors through NCCL."""
        nccl = {"replication.level": "strong", "cluster.collectives": "nccl"}
        for objective, solvers in (("implicit", {"implicit als": IMPLICIT_ALS}),
                                   ("explicit", {"als": EXPLICIT_ALS, "sgd": SGD})):
            self._generate(TWO_GPU_DATA, objective)
            for name, settings in solvers.items():
                tolerance = ORDER_TOLERANCE if settings is SGD else WORKER_TOLERANCE
                job = self._against_one_gpu(name, settings, nccl, tolerance)
                transport, counts = job["replication"]["collectives"], job["final"]["device_counts"]
                calls = counts["sends"]
                if transport != "nccl" or not calls:
                    self.step.problems.append(f"{name}: expected NCCL, found {transport} and {calls} calls of NCCL")

    def eventual(self) -> None:
        """Compare one GPU with two at the level `eventual`, where the factors pass through queues on the host."""
        self._generate(TWO_GPU_DATA, "implicit")
        job = self._against_one_gpu("implicit als", IMPLICIT_ALS, {"replication.level": "eventual"}, ORDER_TOLERANCE)
        sent = sum(job["replication"]["bytes_by_kind"][kind] for kind in ("rows", "sums"))
        findings = self.step.notes if sent else self.step.problems
        findings.append(f"the queues carried {sent} bytes of factors and sums")

    def _against_cpu(self, shape: Sequence[int]) -> None:
        self._generate(shape, "implicit")
        for factors in (FACTORS, 256):
            cpu = self._train(f"{factors} factors, CPU", IMPLICIT_ALS, backend="cpu", factors=factors)
            gpu = self._train(f"{factors} factors, GPU", IMPLICIT_ALS, factors=factors)
            self._compare(f"{factors} factors", {"the CPU": cpu, "the GPU": gpu}, CPU_TOLERANCE)

    def _against_one_gpu(self, name: str, settings: Settings, of_job: Settings, tolerance: float) -> Report:
        one = self._train(f"{name} epoch, 1 GPU", settings)
        two = self._train(f"{name} epoch, 2 GPUs", {**settings, **of_job}, workers=2)
        self._compare(name, {"one GPU": one, "two": two}, tolerance)
        workers, level = two["replication"]["ranks"], two["replication"]["level"]
        if (workers, level) != (2, of_job["replication.level"]):
            self.step.problems.append(f"{name}: the job ran with {workers} workers at the level {level}")
        return two

    def _compare(self, name: str, reports: Mapping[str, Report], tolerance: float) -> None:
        (first, expected), (second, actual) = ((place, report["final"]["loss"]) for place, report in reports.items())
        if None in (expected, actual) or not abs(actual - expected) <= tolerance * abs(expected):
            self.step.problems.append(f"{name}: the loss is {expected} on {first}, but {actual} on {second}")

    def _generate(self, shape: Sequence[int], objective: str) -> pathlib.Path:
        """Write synthetic interactions as text, and in binary form for `concerto train`. Return the text file."""
        users, items, entries = TINY_DATA if self.tiny else shape
        text = self.work / f"{objective}-text/train.txt"
        self._run(self.concerto, "synth", "--users", users, "--items", items, "--entries", entries, "--test-share", 0,
                  *(["--implicit"] if objective == "implicit" else []), "--out", text.parent)
        self._run(self.concerto, "prepare", text, "--objective", objective, "--out", self.work / "data")
        self.step.notes.append(f"{objective} data with {users} users, {items} items and {entries} interactions")
        return text

    def _train(self, name: str, settings: Settings, backend: str = "cuda", factors: int = FACTORS,
               workers: int = 1) -> Report:
        """Train on the generated data, add a row with the time per epoch, and return the run's report."""
        path = self.work / f"report-{len(self.step.rows)}.json"
        launch: list[Word] = [self.launcher, "--nproc-per-node", workers, "--max-restarts", 0, "--"]
        self._run(*(launch if workers > 1 else []), self.concerto, "train", self.work / "data", "--backend", backend,
                  "--factors", factors, "--epochs", EPOCHS, "--out", self.work / "model", "--report", path,
                  *options(settings))
        report: Report = json.loads(path.read_text())
        used = report["machine"]["backend"]
        self.step.rows.append({"name": name, "median_ms": steady_ms([epoch["seconds"] for epoch in report["epochs"]]),
                               "loss": report["final"]["loss"], "backend": used})
        if not used.startswith(backend):
            self.step.problems.append(f"{name}: expected the backend {backend}, found {used}")
        return report

    def _run(self, *command: Word) -> str:
        return self.step.run(command, self.environment)


def options(settings: Settings) -> list[str]:
    return [word for key, value in settings.items() for word in ("--set", f"{key}={value}")]


def steady_ms(seconds: Sequence[float]) -> float:
    """Return the median time of the epochs after the first, which includes one-time work."""
    return 1e3 * statistics.median(seconds[1:])
