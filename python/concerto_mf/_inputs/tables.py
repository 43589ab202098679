"""Exposes data frames, arrays and Parquet paths to the engine as tables, which it reads by the same rules as files."""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np

from .. import _engine
from .cells import column_reader, flatten_structs, has_structs

ROLES = ("user", "item", "value", "time", "event")
UNUSED = object()  # Given in place of a column, it means that the role is not read.


class ReadError(ValueError, OSError):
    """A failure to read Parquet. Callers catch a damaged file as `ValueError` and an S3 failure as `OSError`."""


@contextlib.contextmanager
def read_errors() -> Iterator[None]:
    """Converts a ValueError or RuntimeError in the block to a `ReadError` with the same attributes."""
    try:
        yield
    except (ValueError, RuntimeError) as error:
        raised = ReadError(str(error))
        vars(raised).update(vars(error))
        raise raised from None


class ParquetPath:
    """A path to Parquet data, with its column names. As in a data frame, the ids keep their types."""

    def __init__(self, path: str, columns: list[tuple[str, str]]) -> None:
        self._path, self.leaves = path, [name for name, _ in columns]
        self.column_names = list(dict.fromkeys(field for _, field in columns))

    def __fspath__(self) -> str:
        return self._path


def resolve_input(data: Any) -> Any:
    """Returns a `ParquetPath` for a path to Parquet, a collected frame for a lazy one, and other data unchanged."""
    if type(data).__module__.startswith("polars") and hasattr(data, "collect"):
        return data.collect()
    if isinstance(data, ParquetPath) or not isinstance(data, (str, os.PathLike)):
        return data
    path = os.fsdecode(data)
    with read_errors():
        columns = _engine.parquet_columns(path)
    if columns is None and path.lower().endswith((".parquet", ".pq")) and not os.path.isfile(path):
        raise FileNotFoundError(f"{path}: there is no Parquet file with data")
    return data if columns is None else ParquetPath(path, columns)


def is_text_file(data: Any) -> bool:
    """Whether `data` is a path to anything but Parquet. The ids in such a file have no types."""
    return isinstance(data, (str, os.PathLike)) and not isinstance(resolve_input(data), ParquetPath)


def column_labels(data: Any) -> list[Any]:
    """Returns the column labels of a data frame, Parquet data or a structured array, and [] for other data."""
    if hasattr(data, "collect_schema"):
        return list(data.collect_schema())
    data = resolve_input(data)
    if isinstance(data, np.ndarray):
        return list(data.dtype.names or ())
    return [*(data.column_names if hasattr(data, "column_names") else getattr(data, "columns", ())),
            *_index_names(data)]


def _index_names(data: Any) -> list[Any]:
    """Returns the names of the levels of a pandas index. As in the frame's Parquet file, they count as columns."""
    if not hasattr(data, "set_index"):
        return []
    return list(dict.fromkeys(name for name in data.index.names if name is not None and name not in data.columns))


class Table:
    """Interactions that the engine can read at `path` for as long as this object lives.

    Args:
        data: a path to Parquet, a data frame, an array of rows `user, item` and perhaps `value, time`, or a tuple of
            such columns.
        name: the name of the data in error messages.
        roles: the label or the number of a column, for each role that is not to be detected.
        values: the values or event types, if they are passed separately.
        has_events: whether a third column without a label holds event types.
    """

    def __init__(self, data: Any, name: str, roles: Mapping[str, Any], values: Any = None,
                 has_events: bool = False) -> None:
        if unknown := sorted(set(roles) - set(ROLES)):
            raise ValueError(f"columns: unknown key {unknown[0]!r}; valid keys are {', '.join(ROLES)}")
        data = resolve_input(data)
        labels = data.leaves if isinstance(data, ParquetPath) else column_labels(data)
        if len(set(labels)) < len(labels):
            raise ValueError(f"{name} has two columns named {next(one for one in labels if labels.count(one) > 1)!r}")
        self.is_empty = False
        if isinstance(data, ParquetPath):  # A column number refers to a top-level field, not to a nested one.
            fields = {str(number): field for number, field in enumerate(data.column_names, 1)}
            roles = {role: one if one in labels else fields.get(str(one), one) for role, one in roles.items()}
            self._table = _engine.Table(os.fspath(data), _role_columns(roles, labels))
            return
        index = _index_names(data)
        if labels:
            self.columns = [data.index.get_level_values(label) if label in index else data[label] for label in labels]
        else:
            named = _columns_by_position(data, name, has_events)
            labels, self.columns = [role + "s" for role in named], list(named.values())
            roles = {role: role + "s" if role in named and roles.get(role) is not UNUSED else UNUSED for role in ROLES}
        self.names = [str(label) for label in labels]
        if values is not None:
            self.names.append("y")
            self.columns.append(_as_column(values, "y"))
        for label, column in zip(self.names, self.columns, strict=True):
            if len(column) != len(self.columns[0]):
                raise ValueError(f"{name}: {label}: the length differs from the length of {self.names[0]}")
        self.is_empty = len(self.columns[0]) == 0
        index = [str(label) for label in index]
        nested = {place for place in range(len(labels)) if has_structs(self.columns[place])}
        # Flatten struct columns only if they contain the ids, or if the table cannot be read otherwise.
        with contextlib.suppress(*([ValueError] if nested else [])):
            self._create_table(name, _role_columns(roles, labels), values is not None, index)
            if not nested or nested.isdisjoint(self.id_positions()):
                return
        flat = [leaf for label, column in zip(labels, self.columns, strict=False)
                for leaf in flatten_structs(label, column)]
        self.names[:len(labels)] = [str(label) for label, _ in flat]
        self.columns[:len(labels)] = [column for _, column in flat]
        self._create_table(name, _role_columns(roles, [label for label, _ in flat]), values is not None, index)

    def _create_table(self, name: str, settings: list[str], has_values: bool, index: list[str]) -> None:
        readers = [column_reader(np.char.decode(one, "latin-1") if _has_bytes(one) else one) for one in self.columns]

        def convert(column: int, first: int, count: int) -> _engine.Cells:
            return readers[column](slice(first, first + count))

        def read(column: int, first: int, count: int) -> _engine.Cells:
            return (convert if first else convert_once)(column, first, count)

        convert_once = functools.cache(convert)  # The first rows are sampled several times.
        self._table = _engine.Table(name, self.names, len(self.columns[0]), read, settings, has_values, index)
        for place in self.id_positions() if any(map(_needs_python_str, self.columns)) else ():
            if _needs_python_str(ids := self.columns[place]):  # Ids are looked up by `str(id)`.
                readers[place] = column_reader(ids.tolist() if _has_bytes(ids) else list(ids))
                convert_once.cache_clear()

    @property
    def path(self) -> str:
        return self._table.path

    def id_positions(self) -> list[int]:
        """Returns the positions of the users and the items in `columns`."""
        found = self.names[:2] if self.is_empty else self._table.id_columns()
        return [self.names.index(name if name in self.names else "") for name in found]


def _has_bytes(column: Any) -> bool:
    return isinstance(column, np.ndarray) and column.dtype.kind == "S"


def _needs_python_str(column: Any) -> bool:
    """Whether the engine formats these values differently from `str`: bytes, durations and times with a zone."""
    dtype = getattr(column, "dtype", None)
    return _has_bytes(column) or str(dtype).lower().startswith(("timedelta", "duration")) or any(
        getattr(dtype, zone, None) for zone in ("tz", "time_zone"))


def _role_columns(roles: Mapping[str, Any], labels: list[Any]) -> list[str]:
    """Returns the engine's column setting for each of `ROLES`: "" to detect it, "none", or the column.

    A label is replaced by its position, counted from 1, because the engine would take a numeric label for a position.
    """
    wanted = (roles.get(role, "") for role in ROLES)
    return ["none" if one is UNUSED else str(labels.index(one) + 1 if one in labels and one != "" else one)
            for one in wanted]


def _as_column(column: Any, name: str) -> Any:
    if isinstance(column, (list, tuple)) and not (column and isinstance(column[0], (list, tuple))):
        return column
    if len(getattr(column, "shape", ())) == 1 or hasattr(column, "to_pylist"):
        return column
    array = np.asarray(column)
    if array.ndim == 0 or array.shape[1:] not in ((), (1,)):
        raise ValueError(f"{name} must have shape (n_interactions,), not {array.shape}")
    return array.ravel()


def _columns_by_position(data: Any, name: str, has_events: bool) -> dict[str, Any]:
    """Returns the columns of an array or a tuple by their roles."""
    parts = data
    if not isinstance(data, tuple):
        rows = np.asarray(data, dtype=object if isinstance(data, list) else None)  # Each column keeps its own type.
        if rows.ndim != 2:
            raise ValueError(f"{name} must be a path, a sparse matrix, a data frame or (user, item) rows, not "
                             f"{type(data).__name__} of shape {rows.shape}")
        parts = rows.T
    if not 2 <= len(parts) <= 4:
        raise ValueError(f"{name} has {len(parts)} columns; expected user, item, and optionally value and time")
    roles = ("user", "item", "event" if has_events else "value", "time")
    columns = {role: _as_column(part, f"{name}: {role}s") for role, part in zip(roles, parts, strict=False)
               if part is not None or role in roles[:2]}
    # Fractional ids are the only sign that the array is a dense matrix, not rows of interactions.
    for role in roles[:2]:
        for one in itertools.islice(columns[role], 1000):
            if isinstance(one, (float, np.floating)) and one % 1 > 0:
                raise ValueError(f"{name}: {role}s include fractional ids, such as {one}; pass integers or strings")
    return columns
