#!/usr/bin/env python3
"""Trains the peers of ALS, each by a Python that has it, and computes the loss of anybody's exported factors.

All get the objective of implicit: over all pairs c (p - x.y)^2 + regularization (|X|^2 + |Y|^2), where p is 1 and c is
alpha for a click, else 0 and 1. All losses come from the same function here, never from what a program says about
itself.
"""
import itertools
import pathlib
import time
from typing import Any

import numpy as np
import numpy.typing as npt
from data_files import read_clicks, read_pairs
from job import run_job

Factors = npt.NDArray[np.float32]


def keep_factors(out: str, users: Factors, items: Factors) -> None:
    folder = pathlib.Path(out)
    folder.mkdir(parents=True, exist_ok=True)
    np.save(folder / "users.npy", users)
    np.save(folder / "items.npy", items)


def implicit_als(data: str, cache: str, rank: int, solver: str, iterations: int, regularization: float, alpha: float,
                 threads: int, seed: int, out: str) -> dict[str, Any]:
    """Trains implicit's AlternatingLeastSquares; returns seconds of each iteration and writes the factors."""
    from implicit.cpu.als import AlternatingLeastSquares  # type: ignore[import-not-found]

    model = AlternatingLeastSquares(factors=rank, regularization=regularization, alpha=alpha, iterations=iterations,
                                    num_threads=threads, use_cg=solver == "cg", random_state=seed)
    seconds: list[float] = []
    model.fit(read_clicks(data, cache), show_progress=False,
              callback=lambda iteration, elapsed, loss: seconds.append(elapsed))
    keep_factors(out, model.user_factors, model.item_factors)
    return {"seconds": seconds}


def irspack_als(data: str, cache: str, rank: int, solver: str, iterations: int, regularization: float, alpha: float,
                threads: int, seed: int, out: str, slice_columns: int = 64) -> dict[str, Any]:
    """The same of irspack's IALSRecommender; `subspace` is its iALS++."""
    from irspack import IALSRecommender  # type: ignore[import-not-found]

    # Its confidence of a click is alpha0 + value, and nu = 0 leaves the regularization as it is given.
    model = IALSRecommender(
        read_clicks(data, cache, alpha - 1), n_components=rank, alpha0=1.0, reg=regularization, nu=0.0,
        loss_type="ORIGINAL", solver_type={"cg": "CG", "cholesky": "CHOLESKY", "subspace": "IALSPP"}[solver],
        max_cg_steps=3, ialspp_subspace_dimension=slice_columns, random_seed=seed, n_threads=threads)
    model.start_learning()
    seconds = []
    for _ in range(iterations):
        begin = time.perf_counter()
        model.run_epoch()
        seconds.append(time.perf_counter() - begin)
    keep_factors(out, model.get_user_embedding(), model.get_item_embedding())
    return {"seconds": seconds}


def buffalo_data(path: str, cache: str) -> Any:
    """Clicks as buffalo's database, kept in `cache` for the next time."""
    from buffalo.data.mm import MatrixMarket, MatrixMarketOptions  # type: ignore[import-not-found]

    kept = pathlib.Path(cache) / (pathlib.Path(path).resolve().as_posix().replace("/", "_") + ".buffalo")
    options = MatrixMarketOptions().get_default_option()
    options.data.validation = {}
    options.data.tmp_dir = cache
    if not kept.exists():
        staged = kept.with_name(kept.name + ".tmp")
        options.data.path = str(staged)
        options.input.main = read_clicks(path, cache)
        MatrixMarket(options).create()
        staged.replace(kept)
    options.input.main = ""
    data = MatrixMarket(options)
    data.open(str(kept))
    return data


def buffalo_als(data: str, cache: str, rank: int, solver: str, iterations: int, regularization: float, alpha: float,
                threads: int, seed: int, out: str) -> dict[str, Any]:
    """The same of buffalo's ALS."""
    from buffalo.algo.als import ALS  # type: ignore[import-not-found]
    from buffalo.algo.options import ALSOption  # type: ignore[import-not-found]

    marks = []

    class Timed(ALS):  # type: ignore[misc]
        def early_stopping(self, loss: float) -> Any:  # called after each iteration
            marks.append(time.perf_counter())
            return super().early_stopping(loss)

    options = ALSOption().get_default_option()
    # Its confidence of a click is 1 + alpha value.
    options.update({"d": rank, "num_iters": iterations, "num_workers": threads, "random_seed": seed, "alpha": alpha - 1,
                    "reg_u": regularization, "reg_i": regularization, "num_cg_max_iters": 3,
                    "optimizer": {"cg": "manual_cg", "cholesky": "llt"}[solver], "compute_loss_on_training": False})
    model = Timed(options, data=buffalo_data(data, cache))
    model.initialize()
    # Its own first factors are so near to zero (1 / rank^2) that few iterations leave it behind.
    generator = np.random.default_rng(seed)
    for factors in (model.P, model.Q):
        factors[:] = 0.01 * generator.standard_normal(factors.shape, dtype=np.float32)
    marks.append(time.perf_counter())
    model.train()
    keep_factors(out, model.P, model.Q)
    return {"seconds": [after - before for before, after in itertools.pairwise(marks)]}


def alpha_loss(data: str, cache: str, factors: str, regularization: float, alpha: float) -> dict[str, Any]:
    """The objective above, of the factors in a folder. Sums in double."""
    users, items = read_pairs(data, cache)
    x = np.load(pathlib.Path(factors) / "users.npy").astype(np.float64)
    y = np.load(pathlib.Path(factors) / "items.npy").astype(np.float64)
    loss = float(np.sum((x.T @ x) * (y.T @ y)))
    for begin in range(0, len(users), 1_000):
        part = slice(begin, begin + 1_000)
        score = np.einsum("ij,ij->i", x[users[part]], y[items[part]])
        loss += float(np.sum(alpha * (1.0 - score) ** 2 - score**2))
    return {"loss": loss + regularization * float(np.sum(x**2) + np.sum(y**2))}


def ndcg_at_20(data: str, held_out: str, factors: str) -> dict[str, Any]:
    """The mean over users with held-out clicks; clicks of `data` are not ranked. All scores are in memory at once."""
    scores = np.load(pathlib.Path(factors) / "users.npy") @ np.load(pathlib.Path(factors) / "items.npy").T
    scores[read_pairs(data, "")] = -np.inf
    users, items = read_pairs(held_out, "")
    wanted = np.zeros((len(scores), max(scores.shape[1], int(items.max()) + 1)), dtype=bool)
    wanted[users, items] = True
    best = np.argpartition(-scores, 20)[:, :20]
    best = np.take_along_axis(best, np.argsort(-np.take_along_axis(scores, best, 1)), 1)
    gains = 1.0 / np.log2(np.arange(2, 22))
    counts = np.minimum(wanted.sum(axis=1), 20)
    shares = np.take_along_axis(wanted, best, 1) @ gains / np.cumsum(gains)[counts - 1]
    return {"ndcg": float(shares[counts > 0].mean())}


if __name__ == "__main__":
    run_job(implicit_als, irspack_als, buffalo_als, alpha_loss, ndcg_at_20)
