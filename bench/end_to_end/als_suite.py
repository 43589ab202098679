"""The suites `als` and `speed`: seconds of an ALS epoch on clicks beside libraries from PyPI, and both losses."""
import dataclasses
import pathlib
import statistics
from collections.abc import Iterator
from typing import Any

from measure import Row, comparison, steady_median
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


def large_data_sets(bench: Bench) -> list[Clicks]:
    return [Clicks("synthetic 90M", bench.netflix_shaped(implicit=True), True),
            Clicks("synthetic sparse", bench.sparse(), True)]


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
    """Of the same, each solver's nearest peers; and large data. Concerto also runs with bf16 gathers."""
    implicit, irspack = PEERS[:2]
    movies, large = data_sets(bench)
    netflix, sparse = large_data_sets(bench)
    cases = [(peer, movies, solver, rank) for peer, solver in ((implicit, "cg"), (irspack, "cg"), (irspack, "cholesky"))
             for rank in (64, 128)]
    cases += [(implicit, large, "cg", 64), (irspack, sparse, "cg", 64), (implicit, netflix, "cg", 64),
              (irspack, netflix, "cholesky", 64)]
    yield from recall_with_bf16(bench, movies)
    for peer, clicks, solver, rank in cases:
        yield from als_pair(bench, bench.peer_jobs(peer.name, "als_jobs.py"), peer, clicks, solver, rank,
                            ("fp32", "bf16"))


def recall_with_bf16(bench: Bench, movies: Clicks) -> Iterator[Row]:
    """Recall@20 of the default squared loss with both precisions, as the mean of three seeds."""
    test = bench.plain("ml-1m-rank/test.txt.gz")
    for solver in ("cg", "cholesky"):
        settings = {"data.train": str(movies.path), "data.test": str(test), "model.objective": "implicit",
                    "model.loss": "squared", "solver.kind": "als", "solver.inner": solver, "evaluate.every": 0,
                    "evaluate.metrics": ["recall@20"]}
        recalls = []
        for gather in ("bf16", "fp32"):
            reports = [bench.concerto.train(bench.work / "als-ours", {**settings, "compute.backend": "cpu",
                                                                      "compute.gather": gather, "model.seed": seed})[1]
                       for seed in (1, 2, 3)]
            recalls.append([statistics.mean(report["final"]["metrics"]["recall@20"] for report in reports)])
        yield comparison(f"Recall@20 with bf16, {solver}, {movies.name}, against fp32", "recall", recalls[0],
                         recalls[1], False)


def als_pair(bench: Bench, jobs: PythonJobs, peer: Peer, clicks: Clicks, solver: str, rank: int,
             gathers: tuple[str, ...] = ("fp32",)) -> list[Row]:
    """One data set, solver and rank: a row of seconds and a row of losses for each precision."""
    theirs_folder = bench.work / "als-theirs"
    settings = settings_of(clicks, solver, rank)
    epochs = clicks.epochs(solver)
    data: dict[str, Any] = {"data": str(clicks.path), "cache": str(bench.work), **IMPLICIT_OBJECTIVE}
    options = {"slice_columns": SLICE} if solver == "subspace" else {}

    def loss(factors: pathlib.Path) -> float:
        return float(jobs.run("alpha_loss", factors=str(factors), **data)["loss"])

    def ours(gather: str) -> float:
        _, report = bench.concerto.train(bench.work / f"als-{gather}", {**settings, "compute.gather": gather})
        return steady_median(epoch_seconds(report))

    def theirs() -> float:
        run = jobs.run(f"{peer.name}_als", rank=rank, solver=solver, iterations=epochs, threads=bench.threads, seed=1,
                       out=str(theirs_folder), **options, **data)
        return steady_median(run["seconds"])

    rounds = [([ours(gather) for gather in gathers], theirs()) for _ in range(clicks.rounds(bench))]
    notes: dict[str, Any] = {"settings": {key: value for key, value in settings.items() if not key.startswith("data.")}}
    if peer.made_equal:
        notes["made_equal"] = peer.made_equal
    their_loss = loss(theirs_folder)  # Seeds make it that of each round.
    rows = []
    for place, gather in enumerate(gathers):
        method = solver if gather == "fp32" else f"{solver} with {gather}"
        name = f"ALS epoch, {method}, f={rank}, {clicks.name}, against {peer.name}"
        our_loss = loss(bench.concerto.export_npy(bench.work / f"als-{gather}"))
        rows += [comparison(name, "seconds", [a[place] for a, _ in rounds], [b for _, b in rounds], True, **notes),
                 comparison(f"loss after {epochs} epochs of: {name}", "objective", [our_loss], [their_loss], True)]
    return rows
