"""Kills or freezes one of four workers in each phase of a job, and compares the saved model with an undisturbed one."""
import json
import os
import pathlib
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from typing import Any

# Each phase lies between two lines of the log. Faults come at these fractions of its undisturbed duration.
PHASES = {"meeting": ("running on", "reading train.csv", 0.3),
          "parsing": ("reading train.csv", " read as", 0.3),
          "sorting": ("test.csv is read as", "interactions have a user", 0.5),
          "starting": ("hyperparameters chosen", "completed the rendezvous", 0.2),
          "training": ("epoch 1/", "epoch 2/", 0.5),
          "evaluating": ("epoch 2/", "epoch 3/", 0.7),
          "writing": ("epoch 3/", "the model is written", 0.6)}
SETTINGS = ("solver.epochs=3", "cluster.heartbeat_ms=200", "cluster.dead_after_ms=2000")


class DisturbedJobs:
    """`folder` contains train.csv and test.csv."""

    def __init__(self, programs: pathlib.Path, folder: pathlib.Path) -> None:
        self.programs, self.folder = programs, folder

    def log_of_job(self) -> Iterator[str]:
        shutil.rmtree(self.folder / "model", ignore_errors=True)
        command = [f"{self.programs}/concerto-launch", "--nproc-per-node", "4", "--", "sh", "-c",
                   'echo $$ > pid.$CONCERTO_RANK; exec "$@"', "sh", f"{self.programs}/concerto", "train", "train.csv",
                   "--test", "test.csv", "--objective", "implicit", "--threads", "1", "--out", "model", "--report",
                   "report.json", *(f"--set={one}" for one in SETTINGS)]
        with subprocess.Popen(command, cwd=self.folder, text=True, stdout=subprocess.DEVNULL,
                              stderr=subprocess.PIPE) as process:
            yield from process.stderr or ()
        yield f"exit status {process.returncode}"

    def quality(self) -> list[float]:
        """Returns the final loss, and the metrics of the saved model."""
        subprocess.run([self.programs / "concerto", "evaluate", "model", "--data", "test.csv", "--report", "test.json"],
                       cwd=self.folder, check=True, capture_output=True)
        report, scores = (json.loads((self.folder / name).read_text()) for name in ("report.json", "test.json"))
        return [report["final"]["loss"], *scores["final"]["metrics"].values()]

    def disturb(self, after: str, delay: float, rank: int, fault: signal.Signals) -> str:
        log = ""
        for line in self.log_of_job():
            if after in line and after not in log:
                time.sleep(delay)
                os.kill(int((self.folder / f"pid.{rank}").read_text()), fault)
            log += line
        return log

    def trials(self) -> Iterator[tuple[str, dict[str, Any]]]:
        lines = [(time.monotonic(), line) for line in self.log_of_job()]
        expected = self.quality()
        for phase, (first, last, fraction) in PHASES.items():
            begin, end = (next(at for at, line in lines if words in line) for words in (first, last))
            for fault in (signal.SIGKILL, signal.SIGSTOP):
                for rank in (0, 2):
                    log = self.disturb(first, fraction * (end - begin), rank, fault)
                    outcome: dict[str, Any] = {"failure": [line for line in log.splitlines() if "error:" in line]}
                    if log.endswith("exit status 0"):
                        differences = (abs(got / due - 1) for got, due in zip(self.quality(), expected, strict=True))
                        outcome = {"was_lost": "is lost" in log, "largest_relative_difference": max(differences)}
                    yield f"{phase}, {fault.name}, rank {rank}", outcome
