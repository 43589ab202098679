"""Install Concerto, test it on this machine's NVIDIA GPUs, and save a report.

Your Python environment is not changed. The report is saved as the steps run, so it survives a crash or a hang. The
exit status is 1 if a step fails or times out.
"""

import argparse
import contextlib
import math
import os
import pathlib
import platform
import signal
import tempfile
import time

from .installing import Installation
from .steps import PROGRESS_S, Step, StepError, table
from .training import Training

# The time limits in seconds. The limits of `TESTS` add up to 15 minutes.
PREPARATION = {"machine": 60, "install": 7200, "libraries": 1200}
TESTS = {"self_check": 90, "dense": 150, "sparse": 270, "implicit": 150, "two_gpus": 150, "eventual": 90}


class Report:
    """The steps of one run, and the file that describes them."""

    def __init__(self, path: pathlib.Path, limits: dict[str, float]) -> None:
        self.path = path
        self.shown = 0.0  # When progress was last printed.
        self.steps = {name: Step(name, limit, self.update) for name, limit in limits.items()}
        self.heading = ["## Concerto GPU report", "", time.strftime("- Started: %Y-%m-%d %H:%M UTC", time.gmtime()),
                        f"- System: {platform.platform()}, {os.cpu_count()} CPUs, Python {platform.python_version()}"]

    def update(self, step: Step) -> None:
        """Save the report, and show the progress of a step that has changed."""
        self.save()
        if step.status != "running":
            print(f"{step.name}: {step.status} after {step.seconds:.0f} s", flush=True)
        elif not step.command or time.monotonic() - self.shown >= PROGRESS_S:
            self.shown = time.monotonic()
            print(f"{step.name}: running for {step.seconds:.0f} s", *step.tail[-1:], sep=" | ", flush=True)

    def save(self) -> None:
        partial = self.path.with_name(self.path.name + ".partial")
        with partial.open("w", encoding="utf-8") as file:
            file.write(self.text())
            file.flush()
            os.fsync(file.fileno())  # A faulty GPU kernel may crash the whole machine.
        partial.replace(self.path)

    def failures(self) -> list[Step]:
        return [step for step in self.steps.values() if step.status not in ("passed", "skipped", "not started")]

    def text(self) -> str:
        steps = self.steps.values()
        backends = sorted({row["backend"] for step in steps for row in step.rows if "backend" in row})
        lines = [*self.heading, *(f"- Backend: {backend}" for backend in backends)]
        lines += table(["Step", "Status", "Seconds", "Details"],
                       [[step.name, step.status, f"{step.seconds:.0f}", "; ".join(step.problems + step.notes)]
                        for step in steps])
        lines += table(["Step", "Run", "Median ms per epoch", "Loss"],
                       [[step.name, row["name"], f"{row['median_ms']:.2f}", str(row.get("loss", ""))]
                        for step in steps for row in step.rows])
        return "\n".join(lines + [line for step in self.failures() for line in step.details()]) + "\n"


def run_steps(steps: dict[str, Step], installation: Installation, tiny: bool) -> None:
    def test(step: Step) -> None:
        if step.name in ("two_gpus", "eventual") and installation.gpus < 2:
            raise StepError("it needs two GPUs", "skipped")
        with tempfile.TemporaryDirectory(dir=installation.work) as work:
            training = Training(step, installation.programs / "concerto", installation.programs / "concerto-launch",
                                installation.environment, pathlib.Path(work), tiny)
            getattr(training, step.name)()

    for name, action in (("machine", installation.find_gpus), ("install", installation.install_concerto)):
        steps[name].attempt(action)
        if steps[name].status != "passed":
            return
    steps["libraries"].attempt(installation.install_libraries)  # If this fails, the machine's libraries may work.
    for name, step in steps.items():
        if name in TESTS:
            step.attempt(test)


def main() -> int:
    parser = argparse.ArgumentParser(prog="gpu_report", description=__doc__)
    parser.add_argument("--out", type=pathlib.Path, default="gpu-report.md", metavar="FILE",
                        help="file for the report (default: %(default)s)")
    parser.add_argument("--only", nargs="+", choices=TESTS, default=TESTS, metavar="STEP",
                        help=f"run only these tests: {', '.join(TESTS)}")
    parser.add_argument("--limit-scale", type=float, default=1, metavar="FACTOR",
                        help="multiplier for the time limits of the tests")
    parser.add_argument("--tiny", action="store_true", help="use tiny data sets, whose times mean nothing")
    arguments = parser.parse_args()
    if not 0 < arguments.limit_scale < math.inf:
        parser.error("--limit-scale must be a positive number")
    if arguments.out.is_dir():
        parser.error(f"{arguments.out} is a directory; pass a file name to --out")
    limits = {name: limit * arguments.limit_scale for name, limit in TESTS.items() if name in arguments.only}
    report = Report(arguments.out, {**PREPARATION, **limits})
    try:
        report.save()
    except OSError as error:
        parser.error(f"cannot write {arguments.out}: {error.strerror}")
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:  # nohup must keep working.
            signal.signal(number, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="concerto-") as work, contextlib.suppress(KeyboardInterrupt):
        run_steps(report.steps, Installation(pathlib.Path(work)), arguments.tiny)
    print(f"\n{report.text()}\nThe report is saved as {arguments.out}.")
    return int(any(step.status not in ("passed", "skipped") for step in report.steps.values()))
