"""Time to a result, not of an epoch: to implicit's ranking quality, and to a loss with and without acceleration."""
import itertools
import pathlib
import random
from collections.abc import Iterator
from typing import Any

from als_suite import IMPLICIT_OBJECTIVE, Clicks, settings_of
from measure import Row, comparison, in_turn, single
from programs import BenchError, Settings, epoch_seconds
from workbench import Bench

EPOCHS = 15  # implicit's default, and ours for clicks
MODELS: dict[str, dict[str, Any]] = {
    "ratings": {"model.objective": "explicit"},
    "ratings, weak penalty": {"model.objective": "explicit", "model.regularization": 0.01},
    "clicks": {"model.objective": "implicit"},
    "clicks, weak penalty": {"model.objective": "implicit", "model.regularization": 0.01, "model.alpha": 40},
}


def split_clicks(bench: Bench) -> tuple[pathlib.Path, pathlib.Path]:
    """The training file of ml-1m-rank, and a drawn fifth taken out of it for validation."""
    train, validation = bench.work / "clicks-train.txt", bench.work / "clicks-validation.txt"
    draws = random.Random(1)
    with open(bench.plain("ml-1m-rank/train.txt.gz")) as lines, open(train, "w") as kept, open(validation, "w") as held:
        for line in lines:
            (held if draws.random() < 0.2 else kept).write(line)
    return train, validation


def ndcg(bench: Bench) -> Iterator[Row]:
    """From process start to a written model that has implicit's final NDCG@20, on its objective, f = 64."""
    jobs = bench.peer_jobs("implicit", "als_jobs.py")
    train, validation = split_clicks(bench)
    ours_folder, theirs_folder = bench.work / "ndcg-ours", bench.work / "ndcg-theirs"

    def score(factors: pathlib.Path) -> float:
        return float(jobs.run("ndcg_at_20", data=str(train), held_out=str(validation), factors=str(factors))["ndcg"])

    def theirs(epochs: int = EPOCHS) -> float:
        return float(jobs.run("implicit_als", data=str(train), cache="", rank=64, solver="cg", iterations=epochs,
                              threads=bench.threads, seed=1, out=str(theirs_folder),
                              **IMPLICIT_OBJECTIVE)["process_seconds"])

    def row(is_accelerated: bool, wanted: float) -> Row:
        settings = {**settings_of(Clicks("", train, False), "cg", 64), "solver.accelerate": is_accelerated}

        def ours() -> float:
            return bench.concerto.train(ours_folder, settings)[0].seconds

        for epochs in range(1, 3 * EPOCHS):
            settings["solver.epochs"] = epochs
            ours()
            if (reached := score(bench.concerto.export_npy(ours_folder))) >= wanted:
                name = f"to implicit's NDCG@20, process start to model written{', accelerated' * is_accelerated}"
                return comparison(name, "seconds", *in_turn(bench.rounds, ours, theirs), True, epochs=epochs,
                                  ndcg={"ours": reached, "theirs": wanted})
        raise BenchError(f"implicit's NDCG@20 of {wanted:.4f} was not reached")

    theirs()
    wanted = score(theirs_folder)
    yield from (row(is_accelerated, wanted) for is_accelerated in (False, True))
    for fewest in range(1, EPOCHS + 1):
        seconds = theirs(fewest)
        if score(theirs_folder) >= wanted:
            yield single("implicit itself to that NDCG@20, stopped as early", "seconds", seconds, True, epochs=fewest)
            return


def trained(bench: Bench, settings: Settings, epochs: int) -> tuple[float, float]:
    """Seconds of all epochs, and the last loss."""
    everything = {"solver.kind": "als", "solver.inner": "cg", "evaluate.every": 0, **settings, "solver.epochs": epochs}
    _, report = bench.concerto.train(bench.work / "acceleration", everything)
    return sum(epoch_seconds(report)), report["epochs"][-1]["loss"]


def time_to_loss(bench: Bench, name: str, plain: Settings, change: Settings) -> Row:
    wanted = trained(bench, plain, EPOCHS)[1]
    changed = {**plain, **change}
    epochs = next((count for count in range(4, 3 * EPOCHS) if trained(bench, changed, count)[1] <= wanted), None)
    if epochs is None:
        raise BenchError(f"{name}: the loss of {EPOCHS} plain epochs was not reached")
    times = in_turn(bench.rounds, lambda: trained(bench, changed, epochs)[0], lambda: trained(bench, plain, EPOCHS)[0])
    return comparison(f"to the loss of {EPOCHS} plain epochs, {name}", "seconds", *times, True, epochs=epochs)


def acceleration(bench: Bench) -> Iterator[Row]:
    """What `solver.accelerate` and `solver.cg_tolerance` save, and whether accelerated runs ever end higher."""
    fast = {"solver.accelerate": True}
    for objective, file in (("implicit", "ml-1m-rank"), ("explicit", "ml-1m")):
        plain = {"data.train": str(bench.plain(f"{file}/train.txt.gz")), "model.objective": objective}
        yield time_to_loss(bench, f"{file}, accelerated", plain, fast)
        yield time_to_loss(bench, f"{file}, 10 steps, tolerance 0.1", {**plain, "solver.cg_steps": 10},
                           {"solver.cg_tolerance": 0.1})
        yield time_to_loss(bench, f"{file}, 3 steps, tolerance 0.1", plain, {"solver.cg_tolerance": 0.1})
    ratios = {}
    small = str(bench.plain("ml-100k/u.data.gz"))
    for name, inner, rank, epochs in itertools.product(MODELS, ("cg", "cholesky"), (8, 128), (3, 7, 15)):
        settings = {"data.train": small, "solver.inner": inner, "model.rank": rank, **MODELS[name]}
        ratios[f"{name}, {inner}, f={rank}, {epochs} epochs"] = (trained(bench, settings | fast, epochs)[1]
                                                                 / trained(bench, settings, epochs)[1])
    yield single(f"last loss with acceleration over that without, highest of {len(ratios)} runs on ml-100k", "times",
                 max(ratios.values()), True, samples=ratios)
