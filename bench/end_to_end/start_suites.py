"""What comes before training: the time to the first epoch, and preparing text that is larger than memory."""
import filecmp
import os
import pathlib
import shutil
import statistics
import time

from measure import Row, comparison, in_turn, single
from programs import BenchError, Concerto, Finished, Settings, Word, run_process
from workbench import Bench

# The epoch is not measured, and so it is a short one.
ONE_EPOCH = {"model.rank": 64, "solver.kind": "als", "solver.inner": "cg", "solver.cg_steps": 1, "solver.epochs": 1,
             "evaluate.every": 0, "compute.backend": "cpu"}
# Below this the program itself and its buffers are most of the memory.
LEAST_LIMIT_BYTES = 48_000_000


class Overheard(Concerto):
    """Its log is part of its output, whose lines are timed."""

    def run(self, *arguments: Word, cores: int | None = None) -> Finished:
        return run_process(["sh", "-c", 'exec "$@" 2>&1', "sh", self.program, *arguments], cores=cores)


def seconds_to_first_epoch(program: Concerto, folder: pathlib.Path, settings: Settings) -> float:
    """When the first epoch was logged, less what the report says that it took: any version can be measured so."""
    finished, report = Overheard(program.program, program.threads).train(folder, settings)
    for at, line in zip(finished.line_times, finished.output.split("\n"), strict=True):
        if " epoch 1/" in line:
            return float(at - report["epochs"][0]["seconds"] - report["epochs"][0]["eval_seconds"])
    raise BenchError(f"{program.program} has logged no epoch")


def start_row(bench: Bench, name: str, path: pathlib.Path, objective: str, rounds: int) -> Row:
    def seconds(program: Concerto, folder: str) -> float:
        settings = {"data.train": str(path), "model.objective": objective, **ONE_EPOCH}
        return seconds_to_first_epoch(program, bench.work / folder, settings)

    title = f"process start to the first epoch, f=64, {name}"
    baseline = bench.baseline
    if baseline is None:
        alone = [seconds(bench.concerto, "start") for _ in range(rounds)]
        return single(title, "seconds", statistics.median(alone), True)
    ours, theirs = in_turn(rounds, lambda: seconds(bench.concerto, "start"), lambda: seconds(baseline, "baseline"))
    return comparison(f"{title}, against the baseline", "seconds", ours, theirs, True)


def start(bench: Bench) -> list[Row]:
    """From text to the first epoch, against the program of --baseline if there is one. Short runs get more rounds."""
    movies = bench.plain("ml-1m/train.txt.gz")
    return [start_row(bench, "ml-1m", movies, "explicit", 3 * bench.rounds),
            start_row(bench, "ml-1m-rank", bench.plain("ml-1m-rank/train.txt.gz"), "implicit", 3 * bench.rounds),
            start_row(bench, "synthetic 9M", bench.synthetic(implicit=False), "explicit", bench.rounds)]


def drop_from_cache(path: pathlib.Path) -> None:
    with open(path, "rb") as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def seconds_to_read(path: pathlib.Path) -> float:
    """From the disk, doing nothing else."""
    drop_from_cache(path)
    block = bytearray(1 << 22)
    begin = time.monotonic()
    with open(path, "rb", buffering=0) as file:
        while file.readinto(block):
            pass
    return time.monotonic() - begin


def seconds_to_store(folder: pathlib.Path, copy: pathlib.Path) -> float:
    """The files of a folder, from the cache to the disk: no `prepare` that writes them can take less."""
    begin = time.monotonic()
    with open(copy, "wb", buffering=0) as out:
        for path in folder.iterdir():
            with open(path, "rb") as file:
                shutil.copyfileobj(file, out, 1 << 20)
        os.fsync(out.fileno())
    seconds = time.monotonic() - begin
    copy.unlink()
    return seconds


def spill(bench: Bench) -> list[Row]:
    """`prepare` of text that is twice its limit of memory, against reading that text; both read it from the disk."""
    path = bench.synthetic(implicit=False)
    size = path.stat().st_size
    limit = max(size // 2, LEAST_LIMIT_BYTES)

    def prepare(folder: str, limit_bytes: int) -> Finished:
        shutil.rmtree(bench.work / folder, ignore_errors=True)
        drop_from_cache(path)
        return bench.concerto.run("prepare", path, "--out", bench.work / folder, "--threads", bench.threads,
                                  "--memory-limit", limit_bytes)

    ours: list[float] = []
    others: dict[str, list[float]] = {"reading it": [], "no limit": [], "storing its result": []}
    peak = 0
    for _ in range(bench.rounds):
        spilled = prepare("spilled", limit)
        peak = max(peak, spilled.peak_bytes)
        ours.append(size / 1e6 / spilled.seconds)
        others["reading it"].append(size / 1e6 / seconds_to_read(path))
        others["no limit"].append(size / 1e6 / prepare("unspilled", 0).seconds)
        others["storing its result"].append(size / 1e6 / seconds_to_store(bench.work / "spilled", bench.work / "copy"))
    for file in (bench.work / "unspilled").iterdir():
        if not filecmp.cmp(file, bench.work / "spilled" / file.name, shallow=False):
            raise BenchError(f"{file.name} has other bytes where memory is limited")
    title = f"prepare of text {size / limit:.2g} times its memory"
    return [*(comparison(f"{title}, against {name}", "MB/s of text", ours, rates, False)
              for name, rates in others.items()),
            single(f"{title}: peak memory", "of the limit", peak / limit, True, peak_bytes=peak, limit_bytes=limit)]
