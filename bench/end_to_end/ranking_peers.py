"""Recall@20 against training time for implicit's BPR and LightFM's WARP, with 64 factors and two threads.

Each library's settings are chosen on a tenth of the training data, from a small grid. Recall is estimated from a
fifth of the users.
"""
import time
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import scipy.sparse
from implicit.cpu.bpr import BayesianPersonalizedRanking  # type: ignore[import-not-found]
from lightfm import LightFM  # type: ignore[import-not-found]

# Trains for more and more epochs, and yields the epochs, the seconds so far, and the factors of users and items.
Trainer = Callable[[Any, dict[str, Any], tuple[int, ...]], Iterator[tuple[int, float, Any, Any]]]


def bpr(train: Any, settings: dict[str, Any], lengths: tuple[int, ...]) -> Iterator[tuple[int, float, Any, Any]]:
    model = BayesianPersonalizedRanking(64, num_threads=2, random_state=np.random.default_rng(1), **settings)
    seconds = 0.0
    for before, epochs in zip((0, *lengths), lengths, strict=False):
        model.iterations = epochs - before
        began = time.monotonic()
        model.fit(train, show_progress=False)
        seconds += time.monotonic() - began
        yield epochs, seconds, model.user_factors, model.item_factors


def warp(train: Any, settings: dict[str, Any], lengths: tuple[int, ...]) -> Iterator[tuple[int, float, Any, Any]]:
    model = LightFM(64, loss="warp", random_state=1, **settings)
    seconds = 0.0
    for before, epochs in zip((0, *lengths), lengths, strict=False):
        began = time.monotonic()
        model.fit_partial(train, epochs=epochs - before, num_threads=2)
        seconds += time.monotonic() - began
        yield (epochs, seconds, np.c_[model.user_embeddings, np.ones_like(model.user_biases)],
               np.c_[model.item_embeddings, model.item_biases])


def recall(users: Any, items: Any, seen: Any, held_out: Any, one_in: int = 1) -> float:
    tested = np.flatnonzero(held_out.getnnz(1))[::one_in]
    total = 0.0
    for rows in np.array_split(tested, len(tested) // 500 + 1):
        scores = users[rows] @ items.T
        scores[seen[rows].nonzero()] = -np.inf
        lowest = np.partition(scores, -20, 1)[:, -20]
        places, wanted = held_out[rows].nonzero()
        total += np.sum((scores[places, wanted] >= lowest[places]) / held_out[rows].getnnz(1)[places])
    return float(total / len(tested))


def peer_curves(train_file: str, test_file: str) -> dict[str, Any]:
    pairs = [np.loadtxt(file, dtype=np.int32, usecols=(0, 1)) for file in (train_file, test_file)]
    shape = tuple(np.vstack(pairs).max(0) + 1)
    is_held = np.random.default_rng(1).random(len(pairs[0])) < 0.1
    train, test, fit, validation = (
        scipy.sparse.csr_matrix((np.ones(len(part), np.float32), tuple(part.T)), shape=shape)
        for part in (*pairs, pairs[0][~is_held], pairs[0][is_held]))
    peers: list[tuple[str, Trainer, list[dict[str, Any]], int, tuple[int, ...]]] = [
        ("implicit, BPR", bpr, [{"learning_rate": rate, "regularization": penalty} for rate in (0.03, 0.1)
                                for penalty in (0.001, 0.01)], 30, (10, 30, 100)),
        ("LightFM, WARP", warp, [{"learning_rate": rate, "max_sampled": sampled, "item_alpha": 1e-5, "user_alpha": 1e-5}
                                 for rate, sampled in ((0.05, 10), (0.05, 40), (0.1, 40))], 2, (2, 5, 12))]
    results = {}
    for label, trainer, grid, trial, lengths in peers:
        scores = [recall(*next(trainer(fit, settings, (trial,)))[2:], fit, validation, 15) for settings in grid]
        best = grid[int(np.argmax(scores))]
        results[label] = {"grid": grid, "validation": scores, "settings": best, "points": [
            {"epochs": epochs, "seconds": seconds, "recall@20": recall(users, items, train, test, 5)}
            for epochs, seconds, users, items in trainer(train, best, lengths)]}
    return results
