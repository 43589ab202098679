"""Converts the arguments of `Factorization.from_factors` for the engine, which checks their values."""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from . import _engine
from ._cells import reader_of
from ._trained import listed


class Side(NamedTuple):
    """The arrays of the users or the items."""

    factors: npt.NDArray[np.float32]
    ids: _engine.Ids | None
    biases: npt.NDArray[np.float32]


def side(noun: str, factors: Any, ids: Any, biases: Any) -> Side:
    """Checks the shapes of the arguments whose names begin with `noun`, which is "user" or "item"."""
    matrix = _floats(factors, f"{noun}_factors")
    if matrix.ndim != 2 or 0 in matrix.shape:
        raise ValueError(f"{noun}_factors must have shape (n_{noun}s, rank) and not be empty, but its shape is "
                         f"{matrix.shape}")
    vector = _floats([] if biases is None else biases, f"{noun}_biases")
    ids = listed(ids)
    for name, given in (("ids", ids), ("biases", biases)):
        if given is not None and np.shape(given) != (len(matrix),):
            raise ValueError(f"{noun}_{name} must have shape ({len(matrix)},), one for each row of {noun}_factors, "
                             f"not {np.shape(given)}")
    return Side(matrix, None if ids is None else _ids(ids, f"{noun}_ids"), vector)


def _ids(given: Any, name: str) -> _engine.Ids:
    ids = given if isinstance(given, list) else np.asarray(given, dtype=object).tolist()
    return _engine.Ids(reader_of(ids)(slice(None)), len(ids), name)


def _floats(values: Any, name: str) -> npt.NDArray[np.float32]:
    try:
        with np.errstate(over="ignore"):  # The engine reports infinite values.
            return np.ascontiguousarray(values, dtype=np.float32)
    except (TypeError, ValueError) as error:
        raise ValueError(f"{name} must be an array of numbers ({error})") from error
