"""The suite `python`: the package concerto_mf beside the program and implicit, and what its import and memory cost."""
import functools
import pathlib
import statistics
import tempfile
from collections.abc import Iterator
from typing import Any

from als_suite import IMPLICIT_OBJECTIVE, data_sets, settings_of
from measure import Row, comparison, in_turn, single, steady_median
from peers import environment, requirement
from programs import PythonJobs, epoch_seconds, run_process
from skip import Skip
from workbench import Bench

IMPORTS = 20  # starts of a process; one alone says little about 0.1 seconds


def interpreter_with_package(bench: Bench) -> pathlib.Path:
    """A Python that has the wheel and implicit."""
    if bench.wheel is None:
        raise Skip("the package is not built: run scripts/test-python, or give --wheel FILE")
    return environment(bench.work / "peers" / "concerto_mf", [str(bench.wheel), requirement("implicit")],
                       ["concerto_mf.als", "implicit"])


def queries(bench: Bench) -> Iterator[Row]:
    """Single calls of `recommend` and `similar_items` against implicit's, for small and large catalogs."""
    jobs = PythonJobs(interpreter_with_package(bench), bench.threads, "package_jobs.py")
    for items, rank in ((300_000, 64), (300_000, 100), (20_000, 64), (2_000, 64)):
        count = max(100, int(items * bench.scale))
        run = jobs.run("calls", items=count, rank=rank, threads=bench.threads, rounds=bench.rounds)
        for name, seconds in run["calls"].items():
            yield comparison(f"{name}, {count:,} items, f={rank}, against implicit", "seconds", seconds["ours"],
                             seconds["theirs"], True)


def python(bench: Bench) -> Iterator[Row]:
    """Rows about recommending, importing and memory, from a wheel in an environment with implicit."""
    interpreter = interpreter_with_package(bench)
    jobs = PythonJobs(interpreter, bench.threads, "package_jobs.py")
    yield from imports(interpreter)
    yield from recommending(bench, jobs)
    yield from memory_of_fit(bench, jobs)


def front_ends(bench: Bench) -> Iterator[Row]:
    """What Python adds to an epoch, and what writing text adds to opening a model and ranking for all users."""
    jobs = PythonJobs(interpreter_with_package(bench), bench.threads, "package_jobs.py")
    yield from training(bench, jobs)
    folder = bench.work / "lists"
    bench.concerto.train(folder, {"data.train": str(bench.netflix_shaped(implicit=True)), "model.objective": "implicit",
                                  "output.keep_seen": True})
    yield lists(bench, jobs, folder / "model", folder, "on disk")
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
        yield lists(bench, jobs, folder / "model", pathlib.Path(memory), "in memory")


def lists(bench: Bench, jobs: PythonJobs, model: pathlib.Path, folder: pathlib.Path, where: str) -> Row:
    words = ("--users", "all", "--top", 10, "--threads", bench.threads, "--out", folder / "lists.tsv")
    command, arrays = in_turn(
        bench.rounds, lambda: {"seconds": bench.concerto.run("recommend", model, *words).seconds},
        lambda: jobs.run("rank_all", model=str(model), threads=bench.threads))
    return comparison(f"recommend for all users into a file {where}, against arrays in Python", "seconds",
                      [run["seconds"] for run in command], [run["opening"] + run["ranking"] for run in arrays], True,
                      ranking_seconds=[run["ranking"] for run in arrays])


def training(bench: Bench, jobs: PythonJobs) -> Iterator[Row]:
    """`fit` against `concerto train` with the same objective on the same data, by 3 steps of conjugate gradient."""
    for clicks in data_sets(bench):
        for rank in (64, 128):
            settings = settings_of(clicks, "cg", rank)

            def ours(path: pathlib.Path = clicks.path, rank: int = rank,
                     epochs: int = clicks.epochs("cg")) -> dict[str, Any]:
                return jobs.run("fit", data=str(path), cache=str(bench.work), rank=rank, iterations=epochs,
                                threads=bench.threads, seed=1, **IMPLICIT_OBJECTIVE)

            def theirs(settings: dict[str, Any] = settings) -> dict[str, Any]:
                return {"seconds": epoch_seconds(bench.concerto.train(bench.work / "python-program", settings)[1])}

            a, b = in_turn(bench.rounds, ours, theirs)
            epochs = [steady_median(run["seconds"]) for run in a]
            before = [run["seconds_before"] / epoch for run, epoch in zip(a, epochs, strict=True)]
            name = f"cg, f={rank}, {clicks.name}"
            yield comparison(f"epoch of the package's fit, {name}, against concerto train", "seconds", epochs,
                             [steady_median(run["seconds"]) for run in b], True)
            yield single(f"the package's fit before its first epoch, {name}", "epochs", statistics.median(before), True,
                         samples=before)


def recommending(bench: Bench, jobs: PythonJobs) -> Iterator[Row]:
    """`recommend` against implicit's on random factors; the lengths of items' fall by a power law, like popularity."""
    users = int(480_000 * bench.scale)
    for liked, what in ((0, "no filter"), (60, "60 liked items a user left out")):
        run = jobs.run("recommend", users=users, items=17_770, rank=64, top=20, liked=liked, threads=bench.threads,
                       rounds=bench.rounds)
        yield comparison(f"the package's recommend to {users:,} users over 17,770 items, f=64, top 20, {what}, "
                         "against implicit", "seconds", run["ours"], run["theirs"], True, same_items=run["same_items"])


def imports(interpreter: pathlib.Path) -> Iterator[Row]:
    """What importing the package takes beyond importing NumPy: whole processes, in turn."""
    for module in ("concerto_mf", "concerto_mf.als"):
        a, b = in_turn(IMPORTS, functools.partial(run_process, [interpreter, "-c", f"import numpy, {module}"]),
                       functools.partial(run_process, [interpreter, "-c", "import numpy"]))
        for unit, ours, theirs in (("seconds", [run.seconds for run in a], [run.seconds for run in b]),
                                   ("MB", [run.peak_bytes / 1e6 for run in a], [run.peak_bytes / 1e6 for run in b])):
            yield single(f"import {module} beyond import numpy", unit,
                         statistics.median(with_it - alone for with_it, alone in zip(ours, theirs, strict=True)),
                         True, samples={"ours": ours, "numpy": theirs})


def memory_of_fit(bench: Bench, jobs: PythonJobs) -> Iterator[Row]:
    """Peak memory of `fit` beyond the matrix that it is given, as a multiple of both orientations and factors."""
    matrix = str(bench.work / "python-clicks.npz")
    jobs.run("keep_matrix", data=str(bench.synthetic(implicit=True)), cache=str(bench.work), out=matrix)
    run = jobs.run("fit_memory", matrix_file=matrix, rank=64, threads=bench.threads)
    floor = 2 * run["entries"] * 8 + 8 * (run["rows"] + 2) + 64 * 4 * run["rows"]
    yield single("peak memory of the package's fit beyond its CSR, 9M entries, f=64",
                 "times (both orientations + factors)", run["fit_bytes"] / floor, True, floor_bytes=floor, **run)
