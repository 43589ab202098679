#!/usr/bin/env python3
"""Jobs that need the package concerto_mf: training by it, and recommending beside implicit in one process."""
import functools
import importlib
import pathlib
import time
from collections.abc import Callable
from typing import Any

import numpy as np
from data_files import read_clicks
from job import run_job


def als_of(module: str) -> Any:
    """The class that both packages have under the same name."""
    return importlib.import_module(module).AlternatingLeastSquares


def status_bytes(field: str) -> int:
    """A size of this process: VmRSS is what it holds now, VmHWM the most it held."""
    lines = pathlib.Path("/proc/self/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(field + ":")) * 1024


def fit(data: str, cache: str, rank: int, iterations: int, regularization: float, alpha: float, threads: int,
        seed: int) -> dict[str, Any]:
    """Seconds of each iteration, and of what `fit` does before the first."""
    matrix = read_clicks(data, cache)
    model = als_of("concerto_mf.als")(factors=rank, regularization=regularization, alpha=alpha, iterations=iterations,
                                      num_threads=threads, random_state=seed)
    seconds: list[float] = []
    marks = [time.perf_counter()]

    def callback(iteration: int, elapsed: float, loss: float | None) -> None:
        marks.append(time.perf_counter())
        seconds.append(elapsed)

    model.fit(matrix, show_progress=False, callback=callback)
    return {"seconds": seconds, "seconds_before": marks[1] - marks[0] - seconds[0]}


def keep_matrix(data: str, cache: str, out: str) -> dict[str, Any]:
    """Writes the clicks as a matrix for `fit_memory`, whose process must not have held more than that."""
    import scipy.sparse

    scipy.sparse.save_npz(out, read_clicks(data, cache), compressed=False)
    return {}


def fit_memory(matrix_file: str, rank: int, threads: int) -> dict[str, Any]:
    """The most memory that `fit` takes beyond what the process holds before it, and the shape of the matrix."""
    import scipy.sparse

    matrix = scipy.sparse.load_npz(matrix_file)
    model = als_of("concerto_mf.als")(factors=rank, iterations=2, num_threads=threads, random_state=1)
    before = status_bytes("VmRSS")
    model.fit(matrix, show_progress=False)
    return {"fit_bytes": status_bytes("VmHWM") - before, "before_bytes": before, "entries": int(matrix.nnz),
            "rows": int(sum(matrix.shape))}


def random_factors(generator: np.random.Generator, rows: int, rank: int, popular: bool) -> Any:
    """Normal factors; popular: lengths fall by a power law over the rows in random order, as those of items do."""
    factors = generator.standard_normal((rows, rank), dtype=np.float32) / np.float32(rank**0.5)
    if popular:
        factors *= (generator.permutation(rows) + 1.0).astype(np.float32)[:, None] ** np.float32(-0.25)
    return factors


def recommend(users: int, items: int, rank: int, top: int, liked: int, threads: int, rounds: int) -> dict[str, Any]:
    """Seconds of `recommend` to all users by concerto_mf and by implicit in turn, and the share of items in both lists.

    `liked`: so many random items of each user are left out; 0: none are.
    """
    import scipy.sparse

    generator = np.random.default_rng(1)
    factors = random_factors(generator, users, rank, False), random_factors(generator, items, rank, True)
    seen = None
    if liked:
        drawn = generator.integers(0, items, users * liked, dtype=np.int32)
        seen = scipy.sparse.csr_matrix((np.ones(len(drawn), dtype=np.float32), drawn, np.arange(users + 1) * liked),
                                       shape=(users, items))
        seen.sum_duplicates()
    ids = np.arange(users)
    seconds: dict[str, list[float]] = {"ours": [], "theirs": []}
    lists = {}
    for _ in range(rounds):
        for side, kind in (("ours", als_of("concerto_mf.als")), ("theirs", als_of("implicit.cpu.als"))):
            model = kind(factors=rank, num_threads=threads)
            model.user_factors, model.item_factors = factors
            begin = time.perf_counter()
            lists[side] = model.recommend(ids, seen, N=top, filter_already_liked_items=bool(liked))[0]
            seconds[side].append(time.perf_counter() - begin)
    few = range(min(users, 1000))
    shared = sum(len(np.intersect1d(lists["ours"][user], lists["theirs"][user])) for user in few)
    return {**seconds, "same_items": shared / (len(few) * top)}


def rank_all(model: str, threads: int) -> dict[str, Any]:
    """Seconds for opening a model, and for computing the lists of all its users as arrays."""
    package = importlib.import_module("concerto_mf")
    begin = time.perf_counter()
    loaded = package.Factorization.open(model, threads=threads)
    opened = time.perf_counter()
    loaded.recommend(loaded.user_ids_, 10)
    return {"opening": opened - begin, "ranking": time.perf_counter() - opened}


def seconds_of_call(call: Callable[[], Any]) -> float:
    """The mean over at least 20 ms, after a pause in which the other library's idle threads stop spinning."""
    time.sleep(0.02)
    begin, count = time.perf_counter(), 0
    while time.perf_counter() - begin < 0.02:
        call()
        count += 1
    return (time.perf_counter() - begin) / count


def calls(items: int, rank: int, threads: int, rounds: int) -> dict[str, Any]:
    """Seconds of calls with 1 to 1,000 queries, by concerto_mf and by implicit in turn. Each user has seen 30 items."""
    import scipy.sparse

    generator = np.random.default_rng(1)
    factors = random_factors(generator, 1000, rank, False), random_factors(generator, items, rank, True)
    seen = scipy.sparse.csr_matrix((np.ones(30_000, dtype=np.float32), generator.integers(0, items, 30_000),
                                    np.arange(1001) * 30), shape=(1000, items))
    seen.sum_duplicates()
    tenth = generator.permutation(items)[:items // 10]
    models = {"ours": als_of("concerto_mf.als")(factors=rank, num_threads=threads),
              "theirs": als_of("implicit.cpu.als")(factors=rank, num_threads=threads)}
    for model in models.values():
        model.user_factors, model.item_factors = factors
    variants: dict[str, dict[str, Any]] = {"": {}, ", N=100": {"N": 100}, ", filter_items": {"filter_items": tenth},
                                           ", items": {"items": tenth}}
    found: dict[str, dict[str, list[float]]] = {}
    for count in (1, 8, 100, 1000):
        ids = np.arange(count) % items if count > 1 else 0
        for method, arguments in (("recommend", (ids, seen[:count])), ("similar_items", (ids,))):
            for variant, options in variants.items():
                if variant and count not in (1, 8):
                    continue
                sides = {side: functools.partial(getattr(model, method), *arguments, **options)
                         for side, model in models.items()}
                seconds = found[f"{method} for {count:,}{variant}"] = {side: [] for side in sides}
                for _ in range(rounds + 1):
                    for side, call in sides.items():
                        seconds[side].append(seconds_of_call(call))
                for samples in seconds.values():
                    del samples[0]  # In its first call, implicit computes the norms that it then keeps.
    return {"calls": found}


if __name__ == "__main__":
    run_job(fit, keep_matrix, fit_memory, recommend, rank_all, calls)
