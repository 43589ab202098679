"""The training time to a given loss with the default solver settings, against other libraries and another version."""
import pathlib
import statistics
import tempfile
from collections.abc import Iterator
from typing import Any

from als_suite import IMPLICIT_OBJECTIVE, Clicks, large_data_sets
from measure import Row, comparison, in_turn
from programs import BenchError, Concerto, Settings, epoch_seconds
from skip import Skip
from workbench import Bench

EPOCHS = 15
IMPLICIT = {"model.objective": "implicit", "model.defaults": "auto", "compute.backend": "cpu"}
HELD_OUT: dict[str, str | None] = {
    **{f"{name}/train.txt.gz": f"{name}/test.txt.gz"
       for name in ("ml-1m-rank", "ml-1m-adjacency", "gowalla", "citeulike-a", "amazon-beauty")},
    "citeulike-t/train.csv.gz": "citeulike-t/test-warm.csv.gz", "ml-100k/u.data.gz": None,
    "ordered/online-retail.csv.gz": None, "ordered/amazon-beauty-5core.csv.gz": None}


def real(bench: Bench, name: str) -> Clicks:
    return Clicks(name, bench.plain(f"{name}/train.txt.gz"), False)


def seconds_to_loss(bench: Bench, settings: Settings, loss: float) -> dict[str, float]:
    """Adds up the epochs of a default run until one has reached the loss. If none has, a longer run is used."""
    for more in ({}, {"solver.epochs": 2 * EPOCHS}):
        finished, report = bench.concerto.train(bench.work / "equal-quality", {**settings, **more})
        for epoch in report["epochs"]:
            if epoch["loss"] <= loss:
                return {"seconds": sum(epoch_seconds(report)[:epoch["epoch"]]), "epoch": epoch["epoch"],
                        "epochs": len(report["epochs"]), "process_seconds": finished.seconds,
                        "final_loss": report["final"]["loss"], "wanted_loss": loss}
    raise BenchError(f"the loss {loss:g} was not reached")


def equal_quality(bench: Bench) -> Iterator[Row]:
    """Until the loss that 15 epochs of another library reach on the same objective, with 64 factors."""
    movies = real(bench, "ml-1m-rank")
    netflix, sparse = large_data_sets(bench)
    folder = str(bench.work / "als-theirs")
    for peer, clicks in (("implicit", movies), ("irspack", movies), ("implicit", netflix), ("irspack", sparse)):
        jobs = bench.peer_jobs(peer, "als_jobs.py")
        data: dict[str, Any] = {"data": str(clicks.path), "cache": str(bench.work), **IMPLICIT_OBJECTIVE}
        settings = {**IMPLICIT, "data.train": str(clicks.path), "model.confidence": "product",
                    **{f"model.{key}": value for key, value in IMPLICIT_OBJECTIVE.items()}}
        ours, theirs = [], []
        for _ in range(clicks.rounds(bench)):
            theirs.append(sum(jobs.run(f"{peer}_als", rank=64, solver="cg", iterations=EPOCHS, threads=bench.threads,
                                       seed=1, out=folder, **data)["seconds"]))
            ours.append(seconds_to_loss(bench, settings, jobs.run("alpha_loss", factors=folder, **data)["loss"]))
        exported = str(bench.concerto.export_npy(bench.work / "equal-quality"))
        if abs(jobs.run("alpha_loss", factors=exported, **data)["loss"] / ours[-1]["final_loss"] - 1) > 1e-5:
            raise BenchError(f"{clicks.name}: the reported loss is not that of the exported factors")
        yield comparison(f"ALS to equal loss, f=64, {clicks.name}, against {peer}", "seconds",
                         [run["seconds"] for run in ours], theirs, True, last_run=ours[-1])


def against_baseline(bench: Bench) -> Iterator[Row]:
    """The same against the default run of --baseline, with the time outside the epochs, the memory and the recall."""
    if bench.baseline is None:
        raise Skip("another version is missing; pass --baseline PROGRAM")
    large = large_data_sets(bench)
    for clicks in (real(bench, "ml-1m-rank"), real(bench, "gowalla"), *large):
        settings = {**IMPLICIT, "data.train": str(clicks.path)}
        ours, theirs = [], []
        for _ in range(clicks.rounds(bench)):
            finished, report = bench.baseline.train(bench.work / "baseline", settings)
            theirs.append({"seconds": sum(epoch_seconds(report)), "process_seconds": finished.seconds})
            same = {f"model.{key}": report["config"]["model"][key] for key in ("regularization", "unobserved_weight")}
            ours.append(seconds_to_loss(bench, {**settings, **same}, report["final"]["loss"]))
        for name, key in (("training to the baseline's loss", "seconds"), ("whole process", "process_seconds")):
            yield comparison(f"{name}, {clicks.name}", "seconds", [run[key] for run in ours],
                             [run[key] for run in theirs], True, last_run=ours[-1])
    yield from outside_epochs(bench, bench.baseline, large[-1])
    for train, test in HELD_OUT.items():
        yield comparison(f"Recall@20, mean of three seeds, {train}", "recall",
                         [mean_recall(bench, bench.concerto, train, test)],
                         [mean_recall(bench, bench.baseline, train, test)], False)


def outside_epochs(bench: Bench, baseline: Concerto, clicks: Clicks) -> Iterator[Row]:
    """A run of three epochs. The model is written to memory, so that the disk does not count."""
    def measure(program: Concerto) -> tuple[float, float]:
        with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
            finished, report = program.train(pathlib.Path(folder),
                                             {**IMPLICIT, "data.train": str(clicks.path), "solver.epochs": 3})
        return finished.seconds - sum(epoch_seconds(report)), finished.peak_bytes / 1e6

    ours, theirs = in_turn(bench.rounds, lambda: measure(bench.concerto), lambda: measure(baseline))
    for place, (name, unit) in enumerate((("time outside three epochs", "seconds"), ("peak memory", "MB"))):
        yield comparison(f"{name}, {clicks.name}", unit, [run[place] for run in ours], [run[place] for run in theirs],
                         True)


def mean_recall(bench: Bench, program: Concerto, train: str, test: str | None) -> float:
    held_out: Settings = {"data.test": str(bench.plain(test))} if test else {"data.split.test": 0.2}
    settings = {**IMPLICIT, "data.train": str(bench.plain(train)), "evaluate.every": 0, **held_out}
    reports = [program.train(bench.work / "recall", {**settings, "model.seed": seed})[1] for seed in (1, 2, 3)]
    return statistics.fmean(report["final"]["metrics"]["recall@20"] for report in reports)
