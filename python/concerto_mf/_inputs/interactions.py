"""Reads interactions from files, sparse matrices, data frames and arrays."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

import numpy as np

from .. import _engine
from .._messages import warn
from .paths import may_exist
from .tables import ROLES, UNUSED, ParquetPath, Table, column_labels, is_text_file, read_errors, resolve_input

MAX_ROWS = 2**32 - 1


class ReadOptions(NamedTuple):
    """How an estimator reads interactions."""

    columns: Mapping[str, Any]  # The column label or number for each role. Other roles are detected.
    is_implicit: bool
    # Reads a path. The second argument is True if it is the path of a `Table`.
    read_path: Callable[[str, bool], _engine.Ratings]
    has_events: bool = False
    is_training: bool = False  # Only training data must have the column of event types.


def read_interactions(data: Any, values: Any, reading: ReadOptions, name: str,
                      only_pairs: bool = False) -> _engine.Ratings:
    """Reads interactions.

    Args:
        data: a path, a sparse matrix of SciPy, or anything that `Table` takes.
        values: one for each interaction, or None.
        reading: the columns, and the function that reads them.
        name: the name of `data` in error messages.
        only_pairs: whether to ignore values and times, whose columns may then be missing.
    """
    if hasattr(data, "tocoo"):
        if reading.has_events and reading.is_training:
            raise ValueError(f"{name} is a sparse matrix, which has no event types; remove events")
        return _read_matrix(data, values, reading.is_implicit, name)
    is_path = isinstance(data, (str, os.PathLike))
    if is_path and values is not None:
        raise ValueError(f"y must be None if {name} is a file; the values are read from the file")
    if is_path and not may_exist(data):
        raise FileNotFoundError(f"{name}: {os.fspath(data)} does not exist")
    data = resolve_input(data)
    if is_path and not isinstance(data, ParquetPath):
        ratings = reading.read_path(os.fspath(data), False)
    else:
        with read_errors() if is_path else contextlib.nullcontext():
            ratings = _read_table(data, values, reading, os.fspath(data) if is_path else name, only_pairs)
    if ratings.warning() and not only_pairs:
        warn(ratings.warning())
    return ratings


def _read_table(data: Any, values: Any, reading: ReadOptions, name: str, only_pairs: bool) -> _engine.Ratings:
    roles = dict(reading.columns) | ({"value": UNUSED, "time": UNUSED} if only_pairs else {})
    event = roles.get("event", "none")
    if not reading.is_training and event not in ["none", *column_labels(data)] and not (
            str(event).isdecimal() and int(event) <= len(column_labels(data))):
        del roles["event"]
    table = Table(data, name, roles, values, reading.has_events)
    if table.is_empty:
        return _engine.Ratings()
    ratings = reading.read_path(table.path, True)
    if not (reading.is_implicit or only_pairs or ratings.has_values()):
        raise ValueError(f"{name} has no values, but objective=\"explicit\" needs ratings; " + (
            "select the rating column with columns={\"value\": NAME}, or pass auto=True" if len(column_labels(data)) > 2
            else "use objective=\"implicit\" for implicit feedback such as clicks"))
    return ratings


def value_kind(data: Any, values: Any, columns: Mapping[str, Any], layout: Mapping[str, Any]) -> str:
    """Returns "ratings", "amounts" for other measurements, or "none" if the data has no values to fit."""
    with contextlib.suppress(ValueError, OSError, RuntimeError):  # Reading the data reports them.
        if is_text_file(data):
            return _engine.value_kind(os.fsdecode(data), list(layout.items()))
        if hasattr(data, "tocoo"):
            return "ratings" if _engine.values_vary(np.ascontiguousarray(data.tocoo().data, np.float32)) else "none"
        table = Table(data, "X", columns, values)
        kind = _engine.value_kind(table.path, [])
        return "ratings" if kind == "amounts" and (values is not None or not column_labels(data)) else kind
    return "ratings"


def detect_columns(data: Any, columns: Mapping[str, Any], layout: Mapping[str, Any]) -> dict[str, str]:
    """Returns the column for each role if the cells, and not just the names, decided the detection. Otherwise {}.

    A smaller table, such as a validation set, may have too few rows to give the same choice.
    """
    with contextlib.suppress(ValueError, OSError):  # Errors are reported later, when the data is read.
        if is_text_file(data):
            found = _engine.columns_by_contents(os.fsdecode(data), list(layout.items()))
        elif column_labels(data):
            table = Table(data, "X", columns)
            found = _engine.columns_by_contents(table.path, [])
        else:
            found = []
        return {role: name for role, name in zip(ROLES, found, strict=False) if name}
    return {}


def id_columns_of(data: Any, columns: Mapping[str, Any], name: str) -> list[Any]:
    """Returns the users and the items of an array or a data frame."""
    if isinstance(data, (str, os.PathLike)) or hasattr(data, "tocoo"):
        raise ValueError(f"{name} must be an array or a data frame of users and items, not {type(data).__name__}")
    table = Table(data, name, {**columns, "value": UNUSED, "time": UNUSED, "event": UNUSED})
    return [table.columns[place] for place in table.id_positions()]


def _read_matrix(matrix: Any, values: Any, drops_zeros: bool, name: str) -> _engine.Ratings:
    """Reads a sparse matrix. Every row is a user and every column an item, even if empty. Duplicates are summed."""
    if values is not None:
        raise ValueError(f"y must be None if {name} is a sparse matrix; the values are taken from the matrix")
    if matrix.ndim != 2:
        raise ValueError(f"{name} must have 2 dimensions (users, items), not {matrix.ndim}")
    if max(matrix.shape) >= MAX_ROWS:
        raise ValueError(f"{name} is too large: its shape is {matrix.shape}, but dimensions must be below {MAX_ROWS}")
    rows = matrix.tocsr()
    has_zeros = drops_zeros and not rows.data.all()
    if not rows.has_canonical_format or has_zeros:
        rows = rows.copy() if rows is matrix else rows
        rows.sum_duplicates()
        if has_zeros:  # In implicit feedback, a stored zero is not an interaction.
            rows.eliminate_zeros()
    triples = rows.tocoo(copy=False)
    users, items = (np.ascontiguousarray(ids, dtype=np.uint32) for ids in (triples.row, triples.col))
    floats = np.ascontiguousarray(triples.data, dtype=np.float32)
    if not np.isfinite(floats).all():
        first = np.isfinite(floats).argmin()
        raise ValueError(f"{name}: the value in row {users[first]} and column {items[first]} is NaN or infinite")
    return _engine.Ratings.of_matrix(users, items, floats, matrix.shape, name)
