"""Top-N ranking for `AlternatingLeastSquares`. As in `implicit`, filtered candidates are ranked last, not removed."""

from __future__ import annotations

from typing import Any

import numpy as np
import numpy.typing as npt
import scipy.sparse

from . import _engine
from ._sparse import as_float32, to_engine

LOWEST_SCORE = np.finfo(np.float32).min

Lists = tuple[npt.NDArray[np.int32], npt.NDArray[np.float32]]


def rank(factors: Any, candidates: Any, count: int, seen: Any, hidden: Any, among: Any, name: str, cosine: bool,
         threads: int) -> Lists:
    """Returns the ids and scores of the `count` best candidates for each row of `factors`.

    As in `implicit`, the lower ids win a tie for the last places, and tied results are listed by descending id.

    Args:
        seen: a CSR matrix with a row for each query, or None. The candidates in a row get the lowest score.
        hidden: the candidates that get the lowest score for all queries, or None.
        among: the only candidates to rank, or None for all. An id out of range raises IndexError.
        name: the name of `among` in error messages. `hidden` is called "filter_" + `name`.
    """
    queries = as_float32(factors if factors.ndim > 1 else factors[None])
    if queries.shape[1] != candidates.shape[1]:
        raise ValueError(f"user and item factors have different lengths: {queries.shape[1]} and {candidates.shape[1]}")
    if hidden is not None:
        hidden = _checked_ids(hidden, candidates.shape[0], f"filter_{name}")
        hidden = hidden if hidden.size else None
    if among is not None:
        if hidden is not None:
            raise ValueError(f"{name} and filter_{name} cannot be used together")
        among = np.sort(_checked_ids(among, candidates.shape[0], name))
    seen = _seen_candidates(seen, among, candidates.shape[0])
    if among is not None:
        # `take` is faster, but it would first copy a whole array that is not contiguous.
        candidates = candidates.take(among, axis=0) if candidates.flags.c_contiguous else candidates[among]
        count = min(count, len(among))
    if count < 1:
        ids, scores = np.empty((len(queries), 0), dtype=np.int32), np.empty((len(queries), 0), dtype=np.float32)
    else:
        rows = None if seen is None else to_engine(seen, "user_items", with_values=False)
        is_listed = None
        if hidden is not None:
            is_listed = np.ones(candidates.shape[0], dtype=np.uint8)
            is_listed[hidden] = 0
        ids, scores = _engine.rank(queries, as_float32(candidates), count, rows, is_listed, cosine, True, threads)
        if seen is not None or hidden is not None or count > candidates.shape[0]:
            _pad_results(ids, scores, seen, hidden)
    if among is not None:
        ids = among[ids]
    return (ids, scores) if factors.ndim == 2 else (ids[0], scores[0])


def _checked_ids(given: Any, known: int, name: str) -> Any:
    """Converts one id, a collection of ids or a boolean mask to an array. Raises IndexError for an invalid id."""
    ids = np.asarray(list(given) if isinstance(given, (set, frozenset)) else given).ravel()
    if ids.dtype.kind == "f" and not np.array_equal(ids, np.floor(ids)):
        raise IndexError(f"{name}: ids must be integers")
    ids = np.flatnonzero(ids) if ids.dtype.kind == "b" else ids.astype(np.intp, copy=False)
    if ids.size and ids.view(np.uintp).max() >= known:  # Viewed as unsigned, a negative id is out of range too.
        raise IndexError(f"{name}: ids must be between 0 and {known - 1}")
    return ids


def _seen_candidates(seen: Any, among: Any, width: int) -> Any:
    """Returns `seen` as a CSR matrix with a column for each candidate, or None if it is None."""
    if seen is None:
        return None
    if seen.shape[1] > width:
        raise ValueError(f"user_items has {seen.shape[1]} columns, but the model has only {width} items")
    if seen.shape[1] < width:
        seen = scipy.sparse.csr_matrix((seen.data, seen.indices, seen.indptr), shape=(seen.shape[0], width))
    return seen if among is None else seen[:, among]


def _pad_results(ids: npt.NDArray[np.int32], scores: npt.NDArray[np.float32], seen: Any, hidden: Any) -> None:
    """Fills the empty positions of each list with filtered candidates by descending id, and then with zeros."""
    for row in (ids[:, -1] < 0).nonzero()[0]:
        begin = int(np.argmax(ids[row] < 0))
        rest = ids[:0, 0] if hidden is None else hidden
        if seen is not None:
            rest = np.concatenate([rest, seen.indices[seen.indptr[row]:seen.indptr[row + 1]]])
        rest = np.unique(rest)[:ids.shape[1] - begin][::-1]
        ids[row, begin:] = 0
        scores[row, begin:] = 0.0
        ids[row, begin:begin + len(rest)] = rest
        scores[row, begin:begin + len(rest)] = LOWEST_SCORE
