"""Lists of the best rows of a table, with what is to stand last."""

from __future__ import annotations

from typing import Any

import numpy as np
import numpy.typing as npt
import scipy.sparse

from . import _engine
from ._sparse import floats, to_engine

LOWEST = np.finfo(np.float32).min
_FEW = 4  # queries for which a table is not worth being made ready

Lists = tuple[npt.NDArray[np.int32], npt.NDArray[np.float32]]


def rank(factors: Any, candidates: Any, count: int, seen: Any, hidden: Any, among: Any, name: str, cosine: bool,
         threads: int) -> Lists:
    """The `count` best candidates for each row of `factors`.

    Of equal ones those with lower ids are taken, and stand with higher ids first, as in implicit.

    Args:
        seen: a CSR matrix with a row for each query; its columns stand last, with the lowest score.
        hidden: candidates that stand last for all.
        among: rank only these candidates; IndexError for those that are not there. Called `name`.
    """
    queries = np.atleast_2d(floats(factors))
    if queries.shape[1] != candidates.shape[1]:
        raise ValueError(f"user and item factors have different lengths: {queries.shape[1]} and {candidates.shape[1]}")
    if among is not None:
        among = _chosen(among, hidden, candidates.shape[0], name)
    excluded = _excluded(seen, hidden, among, len(queries), candidates.shape[0])
    if among is not None:
        candidates = candidates[among]
        count = min(count, len(among))
    if count < 1:
        ids, scores = np.empty((len(queries), 0), dtype=np.int32), np.empty((len(queries), 0), dtype=np.float32)
    elif len(queries) <= _FEW:
        ids, scores = _rank_few(queries, floats(candidates), count, excluded, cosine)
    else:
        rows = None if excluded is None else to_engine(excluded, "user_items", with_values=False)
        ids, scores = _engine.rank(queries, floats(candidates), count, rows, cosine, threads)
        _turn_equal(ids, scores)
    if count > 0 and (excluded is not None or count > candidates.shape[0]):
        _fill(ids, scores, excluded)
    if among is not None:
        ids = among[ids]
    return (ids, scores) if np.ndim(factors) == 2 else (ids[0], scores[0])


def _chosen(among: Any, hidden: Any, known: int, name: str) -> Any:
    """Ids in ascending order, from ids or a mask."""
    if hidden is not None and len(hidden):
        raise ValueError(f"{name} and filter_{name} cannot be used together")
    chosen = np.asarray(among)
    chosen = np.flatnonzero(chosen) if chosen.dtype == bool else np.sort(chosen.astype(np.int64))
    if chosen.size and (chosen[0] < 0 or chosen[-1] >= known):
        raise IndexError(f"{name}: ids must be between 0 and {known - 1}")
    return chosen


def _rank_few(queries: npt.NDArray[np.float32], candidates: npt.NDArray[np.float32], count: int, excluded: Any,
              cosine: bool) -> Lists:
    """What the engine does, by products of NumPy."""
    ids = np.full((len(queries), count), -1, dtype=np.int32)
    scores = np.full((len(queries), count), -np.inf, dtype=np.float32)
    if cosine:
        lengths = np.linalg.norm(candidates, axis=1)
        lengths[lengths == 0] = 1.0
    for row, query in enumerate(queries):
        products = candidates @ query
        if cosine:
            products /= lengths * (np.linalg.norm(query) or 1.0)
        if excluded is not None:
            products[excluded.indices[excluded.indptr[row]:excluded.indptr[row + 1]]] = -np.inf
        taken = min(count, len(products))
        least = np.partition(products, len(products) - taken)[len(products) - taken]
        above = np.flatnonzero(products > least)
        equal = np.flatnonzero(products == least) if least > -np.inf else above[:0]
        best = np.concatenate([above, equal[:taken - len(above)]])
        best = best[np.lexsort((-best, -products[best]))]
        ids[row, :len(best)] = best
        scores[row, :len(best)] = products[best]
    return ids, scores


def _excluded(seen: Any, hidden: Any, among: Any, queries: int, width: int) -> Any:
    """What stands last, as a CSR matrix over the candidates, or None."""
    if seen is not None and seen.shape[1] != width:
        if seen.shape[1] > width:
            raise ValueError(f"user_items has {seen.shape[1]} columns, but the model has only {width} items")
        seen = scipy.sparse.csr_matrix((seen.data, seen.indices, seen.indptr), shape=(queries, width))
    if seen is not None and among is not None:
        seen = seen[:, among]
    if hidden is None or not len(hidden):
        return seen
    columns = np.unique(np.asarray(hidden))
    if columns[0] < 0 or columns[-1] >= width:
        raise IndexError(f"filter_items: ids must be between 0 and {width - 1}")
    offsets = np.arange(queries + 1) * len(columns)
    all_hidden = scipy.sparse.csr_matrix((np.ones(offsets[-1], dtype=np.float32), np.tile(columns, queries), offsets),
                                         shape=(queries, width))
    if seen is None:
        return all_hidden
    ones = scipy.sparse.csr_matrix((np.ones(seen.nnz, dtype=np.float32), seen.indices, seen.indptr), shape=seen.shape)
    return (ones + all_hidden).tocsr()


def _turn_equal(ids: npt.NDArray[np.int32], scores: npt.NDArray[np.float32]) -> None:
    """The engine has lower ids first."""
    for row in np.flatnonzero(((scores[:, 1:] == scores[:, :-1]) & (ids[:, 1:] >= 0)).any(axis=1)):
        known = int((ids[row] >= 0).sum())
        ids[row, :known] = ids[row, :known][np.lexsort((-ids[row, :known], -scores[row, :known]))]


def _fill(ids: npt.NDArray[np.int32], scores: npt.NDArray[np.float32], excluded: Any) -> None:
    """Puts excluded candidates, the last first, into places that are left; and zeros where there are none."""
    for row in np.flatnonzero(ids[:, -1] < 0):
        begin = int(np.argmax(ids[row] < 0))
        rest = ids[:0, 0]
        if excluded is not None:
            rest = np.unique(excluded.indices[excluded.indptr[row]:excluded.indptr[row + 1]])
        rest = rest[:ids.shape[1] - begin][::-1]
        ids[row, begin:] = 0
        scores[row, begin:] = 0.0
        ids[row, begin:begin + len(rest)] = rest
        scores[row, begin:begin + len(rest)] = LOWEST
