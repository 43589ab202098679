"""The suite `many_cores`: what would limit a run on more cores than this machine has."""
import dataclasses
import itertools
import json
import os
import pathlib
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence

from als_suite import Clicks, large_data_sets, settings_of
from measure import Row, comparison, in_turn, single
from programs import BenchError, Concerto, Finished, Word, epoch_seconds, run_process
from skip import Skip
from workbench import Bench

MANY_THREADS = 64
WINDOW_SECONDS = 0.02  # The kernel updates the clock of another process only every few milliseconds.


@dataclasses.dataclass
class Usage:
    """Seconds of a run."""

    processor: float = 0.0
    serial: float = 0.0  # in which only one thread was busy
    idle: float = 0.0  # in which no thread was busy, which means waiting for the disk


def usage_of(samples: Sequence[tuple[float, float]]) -> Usage:
    """From (wall clock, processor clock) of a process with two threads.

    A window with a load above 1 is split into serial and parallel time, and one below 1 into idle and serial time.
    """
    usage = Usage()
    for (begin, used_before), (end, used_after) in itertools.pairwise(samples):
        wall, used = end - begin, used_after - used_before
        usage.processor += used
        usage.serial += min(used, 2 * wall - used)  # Not clamped: a window's error is made up by the next one.
        usage.idle += max(0.0, wall - used)
    return usage


class Watched(Concerto):
    """Samples the processor time of each command."""

    usage = Usage()

    def run(self, *arguments: Word, cores: int | None = None) -> Finished:
        with tempfile.TemporaryFile(mode="w+") as log:
            samples = [(time.monotonic(), 0.0)]
            with subprocess.Popen([str(word) for word in (self.program, *arguments)], stdin=subprocess.DEVNULL,
                                  stdout=log, stderr=log) as process:
                clock = (~process.pid << 3) | 2  # as clock_getcpuclockid(3) on Linux
                while os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is None:
                    time.sleep(WINDOW_SECONDS)
                    samples.append((time.monotonic(), time.clock_gettime(clock)))
            log.seek(0)
            if process.returncode != 0:
                raise BenchError(f"{self.program}: exit status {process.returncode}\n{log.read()[-1000:]}")
        self.usage = usage_of(samples)
        return Finished(samples[-1][0] - samples[0][0], 0, "", [])


def watch(program: Concerto, folder: pathlib.Path, clicks: Clicks, epochs: int) -> tuple[float, float]:
    """Returns the serial share of a run, and its seconds outside the epochs and apart from the disk."""
    watched = Watched(program.program, 2)
    finished, report = watched.train(folder, {**settings_of(clicks, "cg", 64), "solver.epochs": epochs})
    usage = watched.usage
    return usage.serial / usage.processor, finished.seconds - sum(epoch_seconds(report)) - usage.idle


def rows_of_run(bench: Bench, clicks: Clicks, origin: str) -> Iterator[Row]:
    folder = bench.work / "many-cores"
    share = watch(bench.concerto, folder, clicks, 15)[0]
    yield single(f"serial share of the processor time of 15 epochs, {clicks.name} from {origin}", "%", 100 * share,
                 True)
    name = f"time outside 3 epochs, without waiting for the disk, {clicks.name} from {origin}"
    baseline = bench.baseline

    def outside(program: Concerto = bench.concerto) -> float:
        return watch(program, folder, clicks, 3)[1]

    if baseline is None:
        yield single(name, "seconds", statistics.median(outside() for _ in range(clicks.rounds(bench))), True)
    else:
        ours, theirs = in_turn(clicks.rounds(bench), outside, lambda: outside(baseline))
        yield comparison(f"{name}, against the baseline", "seconds", ours, theirs, True)


def many_cores(bench: Bench) -> Iterator[Row]:
    """Serial time is measured with two threads, and the imbalance is predicted by simulating many."""
    simulation = bench.concerto.program.with_name("bench_imbalance")
    if not simulation.exists():
        raise Skip(f"{simulation} is missing; build with CONCERTO_BUILD_BENCH")
    if len(os.sched_getaffinity(0)) < 2:
        raise Skip("serial time can only be measured on two processors or more")
    for clicks in large_data_sets(bench):
        prepared = dataclasses.replace(clicks, path=clicks.path.with_name("prepared"))
        bench.concerto.run("prepare", clicks.path, "--implicit", "--out", prepared.path)
        yield from rows_of_run(bench, clicks, "text")
        yield from rows_of_run(bench, prepared, "prepared data")
        for solver in ("cg", "cholesky"):
            found = json.loads(run_process([simulation, prepared.path, MANY_THREADS, 64, solver]).output)
            yield single(f"predicted imbalance of an epoch on {MANY_THREADS} threads, {solver}, {clicks.name}", "%",
                         100 * found["epoch"], True, steps=[100 * step for step in found["steps"]])
