"""Converts the arguments of `Factorization.from_factors` for the engine, which checks their values."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from . import _engine
from ._inputs.cells import column_reader
from ._model_helpers import as_sequence


class FactorArrays(NamedTuple):
    """The factors, ids and biases of either the users or the items."""

    factors: npt.NDArray[np.float32]
    ids: _engine.Ids | None
    biases: npt.NDArray[np.float32]


def convert(noun: str, factors: Any, ids: Any, biases: Any) -> FactorArrays:
    """Checks and converts the user or the item arguments. `noun` is their prefix, "user" or "item"."""
    matrix = _float_array(factors, f"{noun}_factors")
    if matrix.ndim != 2 or 0 in matrix.shape:
        raise ValueError(f"{noun}_factors must have shape (n_{noun}s, rank) and not be empty, but its shape is "
                         f"{matrix.shape}")
    vector = _float_array([] if biases is None else biases, f"{noun}_biases")
    if ids is None and hasattr(factors, "iloc") and list(factors.index) != list(range(len(matrix))):
        ids = factors.index
    ids = _ids_in_row_order(ids, f"{noun}_ids") if isinstance(ids, Mapping) else as_sequence(ids)
    for name, given in (("ids", ids), ("biases", biases)):
        if given is not None and np.shape(given) != (len(matrix),):
            raise ValueError(f"{noun}_{name} must have shape ({len(matrix)},), one for each row of {noun}_factors, "
                             f"not {np.shape(given)}")
    return FactorArrays(matrix, None if ids is None else _engine_ids(ids, f"{noun}_ids"), vector)


def _ids_in_row_order(ids: Mapping[Any, Any], name: str) -> list[Any]:
    """Returns the keys of a dict, sorted by value if the values are row numbers. Raises ValueError if ambiguous."""
    rows = list(range(len(ids)))
    if all(isinstance(one, (int, np.integer)) for one in ids.values()) and sorted(ids.values()) == rows:
        by_value = sorted(ids, key=ids.__getitem__)
        if set(ids) != set(rows) or by_value == [ids[row] for row in rows]:
            return by_value
    elif set(ids) != set(rows) or not all(map(np.isscalar, ids.values())):
        return list(ids)
    raise ValueError(f"{name} is a dict whose keys may be rows rather than ids; pass a list with the id of each row")


def _engine_ids(given: Any, name: str) -> _engine.Ids:
    ids = given if isinstance(given, list) else np.asarray(given, dtype=object).tolist()
    return _engine.Ids(column_reader(ids)(slice(None)), len(ids), name)


def _float_array(values: Any, name: str) -> npt.NDArray[np.float32]:
    if getattr(values, "ndim", 0) == 1 and len(values) and np.ndim(next(iter(values))) == 1:  # a column of vectors
        values = list(values)
    try:
        with np.errstate(over="ignore"):  # The engine reports infinite values.
            return np.ascontiguousarray(values, dtype=np.float32)
    except (TypeError, ValueError) as error:
        raise ValueError(f"{name} must be an array of numbers ({error})") from error
