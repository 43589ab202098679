"""The suites `als` and `speed`: seconds of an ALS epoch on clicks beside libraries from PyPI, and both losses."""
import dataclasses
import pathlib
from collections.abc import Iterator
from typing import Any

from measure import Row, comparison, in_turn, steady_median
from programs import PythonJobs, epoch_seconds
from skip import Skip
from workbench import Bench

# What all are given: Hu, Koren and Volinsky's objective with c = alpha r and unscaled lambda.
IMPLICIT_OBJECTIVE: dict[str, Any] = {"regularization": 60.0, "alpha": 4.0}
SLICE = 32  # columns that subspace solvers solve at a time


@dataclasses.dataclass(frozen=True)
class Peer:
    """A library, those of our solvers that it has too, and what gives it the objective of implicit."""

    name: str
    solvers: tuple[str, ...]
    made_equal: str | None = None


PEERS = (Peer("implicit", ("cg", "cholesky")),
         Peer("irspack", ("cg", "cholesky", "subspace"), "loss_type ORIGINAL, alpha0 1, values alpha - 1, nu 0"),
         Peer("buffalo", ("cg", "cholesky"), "alpha - 1, adaptive_reg off, first factors of deviation 0.01, no loss"))


@dataclasses.dataclass(frozen=True)
class Clicks:
    """A data set of the suite; `rounds` are of the same length on each."""

    name: str
    path: pathlib.Path
    is_large: bool

    def epochs(self, solver: str) -> int:
        return (3 if solver == "cholesky" else 5) if self.is_large else 15

    def rounds(self, bench: Bench) -> int:
        return max(1, bench.rounds // 2) if self.is_large else bench.rounds


def data_sets(bench: Bench) -> list[Clicks]:
    return [Clicks("ml-1m-rank", bench.plain("ml-1m-rank/train.txt.gz"), False),
            Clicks("synthetic 9M", bench.synthetic(implicit=True), True)]


def settings_of(clicks: Clicks, solver: str, rank: int) -> dict[str, Any]:
    """Concerto's settings for the objective that implicit has."""
    inner = ({"solver.kind": "subspace", "solver.slice": SLICE} if solver == "subspace"
             else {"solver.kind": "als", "solver.inner": solver, "solver.cg_steps": 3})
    return {
        "data.train": str(clicks.path), "model.objective": "implicit", "model.rank": rank,
        "model.confidence": "product", "model.alpha": IMPLICIT_OBJECTIVE["alpha"],
        "model.regularization": IMPLICIT_OBJECTIVE["regularization"], "model.regularization_exponent": 0.0, **inner,
        "solver.epochs": clicks.epochs(solver), "evaluate.every": 0,
        # Few epochs of much data get further from near zero, where the others start too.
        "model.init_stddev": 0.01 if clicks.is_large else 0.1}


def als(bench: Bench) -> Iterator[Row]:
    """Seconds of an ALS epoch against each peer's, exact and by 3 CG steps, f = 64 and 128; losses of both by us."""
    sets = data_sets(bench)
    # A Python that was given has implicit alone.
    for peer in PEERS[:1] if bench.peers_python else PEERS:
        try:
            jobs = (bench.need_jobs("scipy", peer.name, script="als_jobs.py") if bench.peers_python
                    else bench.peer_jobs(peer.name, "als_jobs.py"))
        except Skip as reason:
            bench.skip("als", reason)
            continue
        for clicks in sets:
            for solver in peer.solvers:
                for rank in (64, 128):
                    yield from als_pair(bench, jobs, peer, clicks, solver, rank)


def speed(bench: Bench) -> Iterator[Row]:
    """Of the same, each solver's nearest peers; and 90 million entries."""
    implicit, irspack = PEERS[:2]
    movies, large = data_sets(bench)
    for peer, solver in ((implicit, "cg"), (irspack, "cg"), (irspack, "cholesky")):
        for rank in (64, 128):
            yield from als_pair(bench, bench.peer_jobs(peer.name, "als_jobs.py"), peer, movies, solver, rank)
    for clicks in (large, Clicks("synthetic 90M", bench.netflix_shaped(implicit=True), True)):
        yield from als_pair(bench, bench.peer_jobs(implicit.name, "als_jobs.py"), implicit, clicks, "cg", 64)


def als_pair(bench: Bench, jobs: PythonJobs, peer: Peer, clicks: Clicks, solver: str, rank: int) -> list[Row]:
    """Both programs on one data set, one solver and one rank: a row of seconds and a row of losses."""
    ours_folder, theirs_folder = bench.work / "als-ours", bench.work / "als-theirs"
    settings = settings_of(clicks, solver, rank)
    epochs = clicks.epochs(solver)
    data: dict[str, Any] = {"data": str(clicks.path), "cache": str(bench.work), **IMPLICIT_OBJECTIVE}
    options = {"slice_columns": SLICE} if solver == "subspace" else {}

    def loss(factors: pathlib.Path) -> float:
        return float(jobs.run("alpha_loss", factors=str(factors), **data)["loss"])

    def ours() -> float:
        _, report = bench.concerto.train(ours_folder, settings)
        return steady_median(epoch_seconds(report))

    def theirs() -> float:
        run = jobs.run(f"{peer.name}_als", rank=rank, solver=solver, iterations=epochs, threads=bench.threads, seed=1,
                       out=str(theirs_folder), **options, **data)
        return steady_median(run["seconds"])

    a, b = in_turn(clicks.rounds(bench), ours, theirs)
    name = f"ALS epoch, {solver}, f={rank}, {clicks.name}, against {peer.name}"
    notes: dict[str, Any] = {"settings": {key: value for key, value in settings.items() if not key.startswith("data.")}}
    if peer.made_equal:
        notes["made_equal"] = peer.made_equal
    return [comparison(name, "seconds", a, b, True, **notes),
            comparison(f"loss after {epochs} epochs of: {name}", "objective",  # seeds make it that of each round
                       [loss(bench.concerto.export_npy(ours_folder))], [loss(theirs_folder)], True)]
