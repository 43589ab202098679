"""Entries as people have them: files, sparse matrices, data frames, arrays."""

from __future__ import annotations

import itertools
import os
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from . import _engine
from ._messages import warn
from ._paths import may_exist
from ._tables import SAMPLE_ROWS, ParquetFrame, Texts, opened

_ROLES = ("user", "item", "value", "time", "event")
_MOST = 2**32 - 1  # numbers below are ids as they are; others count as texts
_EXACT = 2**53  # whole numbers below are exact as floats


class Reading(NamedTuple):
    """How an estimator reads interactions."""

    columns: Mapping[str, Any] | None  # names or numbers by role, where they are not detected
    is_implicit: bool
    uses_values: bool
    uses_times: bool
    read_file: Callable[[str], _engine.Ratings]
    threads: int = 0
    events: str = ""  # The weights of event types, as in data.events.
    is_training: bool = False  # Other data may lack the event types.


class _Columns(NamedTuple):
    """The columns of interactions. The values and the times may be None."""

    users: Any
    items: Any
    values: Any = None
    times: Any = None
    has_events: bool = False  # Whether `values` holds event types.
    event_hint: str = ""


def read_entries(data: Any, values: Any, reading: Reading, name: str, only_pairs: bool = False) -> _engine.Ratings:
    """What `data` says of users and items.

    Args:
        data: a path, a sparse matrix of SciPy, a data frame or table with named columns, an array of rows `user, item`
            and perhaps `value, time`, or a tuple of such columns.
        values: one for each entry, where `data` has none.
        reading: the columns, and which of them matter.
        name: what errors call `data`.
        only_pairs: values and times do not matter, and columns of them need not be there.
    """
    if isinstance(data, (str, os.PathLike)):
        if values is not None:
            raise ValueError(f"y must be None if {name} is a file; the values are read from the file")
        if not may_exist(data):
            raise FileNotFoundError(f"{name}: {os.fspath(data)} does not exist")
        data = opened(data)
        if not isinstance(data, ParquetFrame):
            ratings = reading.read_file(os.fspath(data))
            if ratings.warning() and not only_pairs:
                warn(ratings.warning())
            return ratings
        name, uses = os.fspath(data), {"value": reading.uses_values, "time": reading.uses_times}
        data.unused_roles = [role for role, is_used in uses.items() if only_pairs or not is_used]
    if hasattr(data, "tocoo"):
        if reading.events and reading.is_training:
            raise ValueError(f"{name} is a sparse matrix, which has no event types; remove events")
        return _of_matrix(data, values, reading.is_implicit, name)
    columns = _needed(reading.columns, only_pairs, values is not None)
    if reading.events:
        found, values = _weighted_events(data, values, reading._replace(columns=columns), name), None
    else:
        found = _columns_of(data, columns, name)
        if found.has_events:
            raise ValueError(f"{name}: the event types have no weights; pass events={{TYPE: WEIGHT, ...}}")
        if found.event_hint and reading.is_training and values is None:
            warn(f"{name}: {found.event_hint}")
    users, items, own_values, times = found[:4]
    if only_pairs:
        own_values = times = None
    elif own_values is None and values is None and not reading.is_implicit and len(users):
        has_others = len(labels_of(data)) > 2
        raise ValueError(f"{name} has no values, but objective=\"explicit\" needs ratings; " + (
            "select the rating column with columns={\"value\": NAME}, or pass auto=True" if has_others
            else "use objective=\"implicit\" for implicit feedback such as clicks"))
    if values is None and own_values is None:
        floats = np.empty(0, dtype=np.float32)
    else:
        floats = _floats(own_values if values is None else values, "y" if own_values is None else name,
                         reading.uses_values)
    ratings = _engine.Ratings.of(_ids(users, f"{name}: users", reading.threads),
                                 _ids(items, f"{name}: items", reading.threads), floats, name)
    if times is not None and reading.uses_times:
        _set_times(ratings, times)
    elif isinstance(data, ParquetFrame) and data.time_error:
        ratings.set_time_error(data.time_error)
    return ratings


def _weighted_events(data: Any, types: Any, reading: Reading, name: str) -> _Columns:
    """Returns the events that are not skipped, with their weights as values. `types` overrides the event column."""
    columns, labels = dict(reading.columns or {}), labels_of(data)
    if columns.get("value", "none") != "none":
        raise ValueError("columns: a value column cannot be combined with events; remove it, or select it as "
                         "\"event\" if it holds the event types")
    try:
        found = _columns_of(data, columns, name, reading.events)
    except ValueError:
        if reading.is_training or columns.pop("event", None) is None:
            raise
        found = _columns_of(data, columns, name, reading.events)
    if types is None and not found.has_events:
        problem = f"{name} has no event column, so events does not apply; select it with columns={{\"event\": NAME}}"
        if reading.is_training and len(found.users):
            raise ValueError(problem)
        if len(labels) > (2 if found.times is None else 3):
            warn(problem)
        return found
    codes = _ids(found.values if types is None else types, f"{name}: event types", reading.threads)
    weights = _engine.event_weights(codes, reading.events, name)
    parts = [found.users, found.items, weights, found.times]
    if any(part is not None and len(part) != len(weights) for part in parts):
        raise ValueError(f"{name}: every column must have one element for each of the {len(weights)} events")
    is_kept = weights >= 0
    return _Columns(*(part if part is None or is_kept.all() else _selected(part, is_kept) for part in parts))


def _selected(column: Any, is_kept: npt.NDArray[np.bool_]) -> Any:
    """Selects rows without changing the type of the column."""
    if hasattr(column, "iloc") or isinstance(column, np.ndarray):
        return column[is_kept]
    return column.filter(is_kept) if hasattr(column, "filter") else list(itertools.compress(column, is_kept))


def is_text_file(data: Any) -> bool:
    """Whether `data` is the path of a file that the engine reads."""
    return isinstance(data, (str, os.PathLike)) and not isinstance(opened(data), ParquetFrame)


def labels_of(data: Any) -> list[Any]:
    """The column labels of a data frame, or none for other data."""
    data = opened(data)
    if hasattr(data, "collect_schema"):
        return list(data.collect_schema())
    return list(data.column_names if hasattr(data, "column_names") else getattr(data, "columns", ()))


def has_ratings(data: Any, values: Any, column: Any) -> bool:
    """Whether data in memory has values that have no name, or one such as "rating". `column` selects them."""
    if values is not None or hasattr(data, "tocoo"):
        return True
    labels = labels_of(data) or getattr(getattr(data, "dtype", None), "names", None)
    if not labels or (column is None and not isinstance(labels[0], str)):
        return _columns_of(data, None, "X").values is not None
    names = [column] if column is not None else labels if len(labels) > 2 else []
    return any(not isinstance(name, str) or _engine.is_name_of_ratings(name) for name in names)


def _needed(columns: Mapping[str, Any] | None, only_pairs: bool, has_values: bool) -> Mapping[str, Any] | None:
    """Of the columns that were named those that have to be there."""
    left_out = {"value", "time"} if only_pairs else set()
    if has_values:
        left_out |= {"value", "event"}
    return {role: column for role, column in columns.items() if role not in left_out} if columns else None


def pairs_of(data: Any, columns: Mapping[str, Any] | None, name: str) -> tuple[Any, Any]:
    """Users and items of an array or a data frame."""
    if isinstance(data, (str, os.PathLike)) or hasattr(data, "tocoo"):
        raise ValueError(f"{name} must be an array or a data frame of users and items, not {type(data).__name__}")
    users, items, *_ = _columns_of(data, _needed(columns, True, True), name)
    return users, items


def pairs_with_times(frame: Any, columns: Mapping[str, Any] | None, needs_times: bool, name: str) -> _engine.Ratings:
    """The users and the items of a data frame, and its timestamps if they are needed."""
    users, items, _, times, *_ = _columns_of(frame, _needed(columns, not needs_times, True), name)
    if len(users) == 0:
        raise ValueError(f"{name} has no interactions")
    ratings = _engine.Ratings.of(_ids(users, f"{name}: users", 0), _ids(items, f"{name}: items", 0),
                                 np.empty(0, dtype=np.float32), name)
    if needs_times and times is None:
        raise ValueError(f"{name} has no column of timestamps; select it with columns={{\"time\": NAME}}")
    if needs_times:
        _set_times(ratings, times)
    return ratings


def _of_matrix(matrix: Any, values: Any, drops_zeros: bool, name: str) -> _engine.Ratings:
    """Rows are users and columns items, whether they have entries or not; entries of one place add up."""
    if values is not None:
        raise ValueError(f"y must be None if {name} is a sparse matrix; the values are taken from the matrix")
    if matrix.ndim != 2:
        raise ValueError(f"{name} must have 2 dimensions (users, items), not {matrix.ndim}")
    if max(matrix.shape) >= _MOST:
        raise ValueError(f"{name} is too large: its shape is {matrix.shape}, but dimensions must be less than {_MOST}")
    rows = matrix.tocsr()
    has_zeros = drops_zeros and not rows.data.all()
    if not rows.has_canonical_format or has_zeros:
        rows = rows.copy() if rows is matrix else rows
        rows.sum_duplicates()
        if has_zeros:  # nobody clicked there
            rows.eliminate_zeros()
    triples = rows.tocoo(copy=False)
    return _engine.Ratings.of(_indices(triples.row, matrix.shape[0]), _indices(triples.col, matrix.shape[1]),
                              _floats(triples.data, name), name)


def _indices(places: Any, count: int) -> _engine.Ids:
    return _engine.Ids.of_numbers(np.ascontiguousarray(places, dtype=np.uint32), count)


def _columns_of(data: Any, columns: Mapping[str, Any] | None, name: str, events: str = "") -> _Columns:
    """User, item, value and time of each entry; the last two may be None."""
    unknown = set(columns or {}) - set(_ROLES)
    if unknown:
        raise ValueError(f"columns: unknown key {sorted(unknown)[0]!r}; valid keys are {', '.join(_ROLES)}")
    if type(data).__module__.startswith("polars") and hasattr(data, "collect"):
        data = data.collect()
    if isinstance(data, tuple):
        parts = list(data)
    elif hasattr(data, "column_names") or hasattr(data, "columns"):
        return _of_frame(data, columns, name, events)
    else:
        rows = np.asarray(data)
        if rows.dtype.names:
            return _of_frame(_Fields(rows), columns, name, events)
        if rows.ndim != 2:
            raise ValueError(f"{name} must be a path, a sparse matrix, a data frame or (user, item) rows, not "
                             f"{type(data).__name__} of shape {rows.shape}")
        parts = list(rows.T)
        if rows.dtype.kind in "Uf" and isinstance(data, list):  # Each column keeps its own type.
            parts = [np.asarray(column) for column in zip(*data, strict=True)]
    if not 2 <= len(parts) <= 4:
        raise ValueError(f"{name} has {len(parts)} columns; expected user, item, and optionally value and time")
    parts += [None] * (4 - len(parts))
    return _Columns(parts[0], parts[1], parts[2], parts[3], bool(events) and parts[2] is not None)


class _Fields:
    """A structured array as a table."""

    def __init__(self, rows: npt.NDArray[Any]) -> None:
        self.columns = list(rows.dtype.names or ())
        self._rows = rows

    def __getitem__(self, name: str) -> npt.NDArray[Any]:
        return self._rows[name]


def _of_frame(frame: Any, columns: Mapping[str, Any] | None, name: str, events: str) -> _Columns:
    """By the names that files are read by too."""
    labels = labels_of(frame)
    names = [str(label) for label in labels]
    if len(set(labels)) < len(labels):
        raise ValueError(f"{name} has two columns named {next(one for one in labels if labels.count(one) > 1)!r}")
    parts = frame.head() if isinstance(frame, ParquetFrame) else [frame[label] for label in labels]
    if len(parts) >= 2 and len(parts[0]) == 0:
        return _Columns([], [])
    sample = [[_shown(value) for value in _list(part[:SAMPLE_ROWS])] for part in parts]
    rows = [list(row) for row in zip(*sample, strict=True)]
    wanted = [_place(column, labels) for column in ((columns or {}).get(role, "") for role in _ROLES)]
    partitions = frame.partitions if isinstance(frame, ParquetFrame) else []
    places, is_by_place, has_events, hint = _engine.find_columns(names, rows, wanted, partitions, events)
    roles = ("user", "item", "event" if has_events else "value", "time")
    if is_by_place and len(labels) > 2:
        taken = ", ".join(f"{role} = {labels[place]}" for role, place in zip(roles, places, strict=True) if place >= 0)
        warn(f"{name}: columns were assigned by position ({taken}); pass columns={{...}} to choose others")
    if isinstance(frame, ParquetFrame):
        table = frame.read({role: labels[place] for role, place in zip(roles, places, strict=True) if place >= 0})
        parts = [table.get(label) for label in labels]
    users, items, values, times = (None if place < 0 else parts[place] for place in places)
    return _Columns(users, items, values, times, has_events, hint)


def _place(column: Any, labels: list[Any]) -> str:
    """A column's number from 1 where it is called by its label, which may be a number itself."""
    return str(labels.index(column) + 1) if column in labels else str(column)


def is_missing(value: Any) -> bool:
    """None, NaN, and what pandas has for them, which is equal to nothing and to itself neither."""
    if value is None or type(value).__name__ in ("NAType", "NaTType"):
        return True
    return isinstance(value, (float, np.floating)) and bool(np.isnan(value))


def _shown(value: Any) -> str:
    """As a file would have it."""
    return "" if is_missing(value) else str(value)


def _list(part: Any) -> list[Any]:
    for method in ("to_pylist", "to_list", "tolist"):
        if hasattr(part, method):
            values: list[Any] = getattr(part, method)()
            return values
    return list(part)


def _floats(values: Any, name: str, are_used: bool = True) -> npt.NDArray[np.float32]:
    """Values that the model does not use may be missing."""
    try:
        if not are_used and np.asarray(values).dtype == object:
            values = [None if is_missing(value) else value for value in _list(values)]
        floats = np.ascontiguousarray(values, dtype=np.float32)
    except (TypeError, ValueError) as error:
        raise ValueError(f"{name}: values must be numbers ({error})") from error
    if floats.ndim == 2 and floats.shape[1] == 1:
        floats = floats[:, 0].copy()
    if floats.ndim != 1:
        raise ValueError(f"{name}: values must have shape (n_interactions,), not {floats.shape}")
    if not are_used:
        floats = np.where(np.isnan(floats), np.float32(1), floats)
    _refuse_missing(~np.isfinite(floats), f"{name}: values")
    return floats


def _set_times(ratings: _engine.Ratings, times: Any) -> None:
    """The engine converts the times, as it converts those of a file."""
    if getattr(getattr(times, "dt", None), "tz", None) is not None:  # pandas would make objects of these.
        times = times.dt.tz_convert(None)
    stamps = np.asarray(times)
    if stamps.dtype.kind == "M":
        ratings.set_time_microseconds(np.ascontiguousarray(stamps.astype("datetime64[us]").view(np.int64)))
    elif stamps.dtype.kind == "m":
        ratings.set_time_floats(stamps / np.timedelta64(1, "s"))
    elif stamps.dtype.kind in "iu":
        ratings.set_time_integers(np.ascontiguousarray(stamps, dtype=np.int64))
    elif stamps.dtype.kind == "f":
        ratings.set_time_floats(np.ascontiguousarray(stamps, dtype=np.float64))
    else:
        ratings.set_time_texts([_shown(time) for time in (stamps.astype(str) if stamps.dtype.kind == "S" else stamps)])


def _string_ids(column: Any, name: str, threads: int) -> _engine.Ids | None:
    """Reads a column that has nothing but strings. Arrow's strings and dictionaries never become Python objects."""
    kind: Any = getattr(column, "dtype", None)
    if isinstance(kind, np.dtype) or getattr(kind, "storage", None) == "python":
        has_objects = kind.kind == "O" and np.ndim(column) == 1
        return _engine.Ids.of_texts(np.asarray(column).tolist(), name, threads) if has_objects else None
    if type(kind).__name__ == "Categorical" and len(column) and not column.null_count():
        return _polars_categories(column, name, threads) or _arrow_ids(column, name, threads)
    return _arrow_ids(column, name, threads)


def _polars_categories(column: Any, name: str, threads: int) -> _engine.Ids | None:
    """Exports only one row of each category, because polars is slow to export a whole categorical column."""
    codes = column.to_physical().to_numpy()
    rows = np.full(int(codes.max()) + 1, -1)
    rows[codes] = np.arange(len(codes))
    try:
        ids = _arrow_ids(column.gather(rows[rows >= 0]), name, threads)
    except ValueError:  # The whole column gives the right position in the message.
        return None
    if ids is not None:
        ids.select((np.cumsum(rows >= 0, dtype=np.uint32) - np.uint32(1))[codes])
    return ids


def _arrow_ids(column: Any, name: str, threads: int) -> _engine.Ids | None:
    try:
        stream = column.__arrow_c_stream__()
    except (AttributeError, ImportError, TypeError, ValueError, NotImplementedError):  # pandas needs pyarrow for this.
        return None
    return _engine.Ids.of_arrow(stream, name, threads)


def _ids(column: Any, name: str, threads: int) -> _engine.Ids:
    """Ids by number or by text."""
    if (strings := _string_ids(column, name, threads)) is not None:
        return strings
    categories = _categories(column)
    if categories is not None:
        codes, names = categories
        _refuse_missing(codes < 0, name)
        if names.dtype.kind not in "iuf":
            used = np.flatnonzero(np.bincount(codes, minlength=len(names)))
            places = np.zeros(len(names), dtype=np.uint32)
            places[used] = np.arange(len(used), dtype=np.uint32)
            return _engine.Ids.of_codes(places[codes], [str(names[code]) for code in used], False)
        column = names[codes]
    values = np.asarray(column)
    if values.ndim != 1:
        raise ValueError(f"{name} must have shape (n_interactions,), not {values.shape}")
    if values.dtype.kind == "f":
        _refuse_missing(np.isnan(values), name)
        if (np.abs(values) >= _EXACT).any():
            raise ValueError(f"{name} include floating-point ids that are too large to be exact, such as "
                             f"{values[np.abs(values) >= _EXACT][0]}; pass ids as integers or strings")
        if (values != np.floor(values)).any():
            raise ValueError(f"{name} include fractional ids, such as {values[values != np.floor(values)][0]}; "
                             "ids must be integers or strings")
        values = values.astype(np.int64)
    if values.dtype.kind in "iu":
        if len(values) == 0 or (values.min() >= 0 and values.max() < _MOST):
            return _engine.Ids.of_numbers(np.ascontiguousarray(values, dtype=np.uint32), 0)
        distinct, codes = np.unique(values, return_inverse=True)
        return _engine.Ids.of_codes(codes.astype(np.uint32), [str(number) for number in distinct.tolist()], True)
    texts: Sequence[Any] = _list(column)
    if values.dtype.kind not in "US":
        _refuse_missing(np.fromiter(map(is_missing, texts), bool, len(texts)), name)
        if any(isinstance(text, (list, set, np.ndarray)) for text in texts):
            raise ValueError(f"{name}: a cell contains a list of ids; give each id its own row, for example with "
                             "explode()")
    has_numbers = all(isinstance(text, (int, np.integer)) and not isinstance(text, bool) for text in texts)
    return _engine.Ids.of_objects(texts, name, has_numbers)


def _refuse_missing(missing: npt.NDArray[np.bool_], name: str) -> None:
    if missing.any():
        raise ValueError(f"{name}: missing or invalid in {int(missing.sum())} of {len(missing)} interactions, first at "
                         f"position {int(missing.argmax())}; drop these interactions, for example with dropna()")


def _categories(column: Any) -> tuple[npt.NDArray[np.int64], npt.NDArray[Any]] | None:
    """Codes and what they stand for, of a categorical column of pandas."""
    categorical = column if isinstance(column, Texts) else getattr(column, "cat", None)
    if categorical is None or not hasattr(categorical, "codes"):
        return None
    return np.asarray(categorical.codes, dtype=np.int64), np.asarray(categorical.categories)
