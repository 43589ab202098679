"""Converts columns of pandas, polars, pyarrow and NumPy to `Cells`, the typed column slices that the engine reads."""

from __future__ import annotations

import itertools
import json
from collections.abc import Callable, Iterator, Mapping
from decimal import Decimal
from typing import Any

import numpy as np
import numpy.typing as npt

from .._engine import Cells, CellType

Fallback = Callable[[list[Any]], Cells]  # Converts a column whose values are not all strings or all numbers.
LIST_TYPES = (list, set, np.ndarray)  # Tuples and frozensets are left out, because they may be composite ids.
_LIBRARIES = ("pandas", "polars", "pyarrow")
# The names of the array types of `_LIBRARIES` end with one of these.
_ARRAY_SUFFIXES = ("Array", "Categorical", "Index", "Series")
_SAMPLE_ROWS = 100  # The number of rows that `has_structs` examines.
_NO_NULLS = np.empty(0, dtype=np.uint8)


def is_missing(value: Any) -> bool:
    """Whether this is None, NaN, or one of the missing values of pandas."""
    if value is None or type(value).__name__ in ("NAType", "NaTType"):
        return True
    return isinstance(value, (float, np.floating)) and bool(np.isnan(value))


def text_cells(texts: list[str], kind: CellType = CellType.TEXT, holds_numbers: bool = False) -> Cells:
    """Converts strings to cells. Raises ValueError if a string is not valid Unicode."""
    if cells := Cells.of_objects(texts, kind, holds_numbers):
        return cells
    raise ValueError("a string is not valid Unicode; decode the data with its right encoding")


def list_cells(values: list[Any], kinds: tuple[type, ...], fallback: Fallback) -> Cells | None:
    """Converts values that are each None or a flat list of a type in `kinds`. Returns None for other values."""
    if not all(one is None or (isinstance(one, kinds) and getattr(one, "ndim", 1) == 1) for one in values):
        return None
    lists = [sorted(one, key=str) if isinstance(one, (set, frozenset)) else one for one in values
             if one is not None and len(one)]
    dtypes = {getattr(one, "dtype", np.dtype(object)) for one in lists}
    if len(dtypes) == 1 and dtypes != {np.dtype(object)}:
        elements = _array_cells(np.concatenate(lists), fallback)
    else:
        flat = list(itertools.chain.from_iterable(lists))
        if any(issubclass(kind, (tuple, frozenset, Mapping, *LIST_TYPES)) for kind in set(map(type, flat))):
            return None
        elements = _object_cells(flat, fallback)
    offsets = np.cumsum([0, *(0 if one is None else len(one) for one in values)], dtype=np.int64)
    return Cells.of_lists(elements, offsets, _validity_bitmap([one is None for one in values]))


def _convert_objects(values: list[Any]) -> Cells:
    """The default `Fallback`. Keeps flat lists as lists, and converts other lists to JSON and the rest to strings."""
    def text(value: Any) -> str:
        if not isinstance(value, LIST_TYPES) or getattr(value, "ndim", 1) == 0:
            return "" if value is None else str(value)
        return json.dumps(["" if one is None or one != one else one for one in to_builtin(value)], ensure_ascii=False)

    if not any(isinstance(one, LIST_TYPES) for one in values):
        return text_cells(list(map(text, values)))
    if cells := list_cells(values, LIST_TYPES, _convert_objects):
        return cells
    texts = list(map(text, values))
    return text_cells(texts, CellType.NESTED, not any('"' in one.replace('""', "") for one in texts))


def column_reader(column: Any, fallback: Fallback = _convert_objects) -> Callable[[slice], Cells]:
    """Returns a function that converts a slice of a column to cells, which avoids copying the whole column."""
    if hasattr(column, "array") and hasattr(column, "to_frame"):  # pandas
        column = np.asarray(column) if isinstance(column.dtype, np.dtype) else column.array
    if hasattr(column, "categories"):
        if len(column.categories) > len(column):
            column = column.remove_unused_categories()
        categories = column_reader(column.categories, fallback)(slice(None))
        if categories.is_text():
            return lambda rows: categories.select(column.codes[rows].astype(np.int32), len(column.categories))
        return lambda rows: _to_cells(column[rows].astype(object if column[rows].isna().any()
                                                          else column.categories.dtype), fallback)
    if str(getattr(getattr(column, "dtype", None), "storage", "")).startswith("pyarrow"):
        column = column.__arrow_array__()
    return lambda rows: _to_cells(column[rows], fallback)


def _to_cells(part: Any, fallback: Fallback) -> Cells:
    if isinstance(part, (list, tuple, range)):
        return _object_cells(list(part), fallback)
    if isinstance(part, np.ndarray):
        return _array_cells(part, fallback)
    if type(getattr(part, "dtype", None)).__name__ in ("Categorical", "Enum"):  # polars
        part = part.cast(str)
    elif hasattr(getattr(part, "type", None), "index_type"):  # a dictionary of pyarrow
        if str(part.type.value_type).endswith("_view"):  # pyarrow cannot decode these.
            return _object_cells(as_list(part), fallback)
        part = part.cast(part.type.value_type)
    elif getattr(part, "tz", None) is not None:  # pandas would convert timestamps with a time zone to Python objects.
        part = part.tz_convert(None)
    kind = str(getattr(part, "dtype", getattr(part, "type", ""))).lower()
    if kind.startswith(("string", "large_string")) and hasattr(part, "__arrow_c_stream__"):
        return Cells.of_stream(part.__arrow_c_stream__()) or _object_cells(as_list(part), fallback)
    values = None if "struct" in kind or "int128" in kind else np.asarray(part)
    # NumPy converts an integer column with nulls to floats, which can round its values.
    if values is None or ("int" in kind and values.dtype.kind not in "iu"):
        return _object_cells(as_list(part), fallback)
    return _array_cells(values, fallback)


def as_list(part: Any) -> list[Any]:
    return list(part.to_pylist() if hasattr(part, "to_pylist") else part.to_list() if hasattr(part, "to_list")
                else part)


def _array_cells(values: npt.NDArray[Any], fallback: Fallback) -> Cells:
    kind = values.dtype.kind
    if values.ndim > 1:
        return _object_cells(list(values), fallback)
    if kind == "m":
        return _array_cells(values / np.timedelta64(1, "s"), fallback)
    if kind == "f":
        return (_number_cells(CellType.FLOAT, values, np.float32) if values.itemsize <= 4
                else _number_cells(CellType.DOUBLE, values, np.float64))
    if kind == "M":
        return _number_cells(CellType.DAY if values.dtype == "M8[D]" else CellType.MICROSECONDS, values, "M8[us]",
                             np.isnat(values))
    if kind in "bi" or (kind == "u" and values.max(initial=0) < 2**63):
        return _number_cells(CellType.BOOLEAN if kind == "b" else CellType.INTEGER, values, np.int64)
    return _object_cells(values.tolist(), fallback)


def _validity_bitmap(is_null: Any) -> npt.NDArray[np.uint8]:
    """Returns a bitmap with a 1 for each value that is not null, or an empty array if there are no nulls."""
    return np.packbits(np.logical_not(is_null), bitorder="little") if np.any(is_null) else _NO_NULLS


def _number_cells(kind: CellType, numbers: Any, dtype: npt.DTypeLike, is_null: Any = False) -> Cells:
    return Cells.of_numbers(kind, np.ascontiguousarray(numbers, dtype=dtype).view(np.uint8), _validity_bitmap(is_null))


def _object_cells(values: list[Any], fallback: Fallback) -> Cells:
    if cells := Cells.of_objects(values, CellType.TEXT, False):
        return cells
    types = set(map(type, values))
    if Decimal in types:
        values = [int(one) if isinstance(one, Decimal) and one.is_finite() and one == int(one) else one
                  for one in values]
    if types == {float} or (types == {int} and max(map(abs, values)) < 2**63):
        return _array_cells(np.array(values), fallback)
    are_arrays = {kind for kind in types
                  if kind.__module__.startswith(_LIBRARIES) and kind.__name__.endswith(_ARRAY_SUFFIXES)}
    values = [None if is_missing(value) else as_list(value) if type(value) in are_arrays else value for value in values]
    present = [value for value in values if value is not None]
    types = set(map(type, present))
    are_integers = all(issubclass(kind, (int, np.integer, np.bool_)) for kind in types)
    if are_integers and min(present, default=0) >= -2**63 and max(present, default=0) < 2**63:
        return _number_cells(CellType.BOOLEAN if types <= {bool, np.bool_} else CellType.INTEGER,
                             [value or 0 for value in values], np.int64, [value is None for value in values])
    if not are_integers and all(issubclass(kind, (int, float, np.integer, np.floating)) for kind in types):
        if any(isinstance(value, (int, np.integer)) and abs(int(value)) >= 2**53 for value in present) and all(
                isinstance(value, (int, np.integer)) or (abs(value) < 2**53 and value % 1 == 0) for value in present):
            return _object_cells([None if value is None else int(value) for value in values], fallback)
        return _number_cells(CellType.DOUBLE, values, np.float64)
    if are_integers:
        return text_cells(["" if value is None else str(value) for value in values], holds_numbers=True)
    return fallback(values)


def has_structs(column: Any) -> bool:
    """Whether the first cells of a column include a dict or a list of dicts."""
    kind = str(getattr(column, "dtype", getattr(column, "type", "object"))).lower()
    if kind != "object" and "struct" not in kind:
        return False
    return any(_structs_in(cell) for cell in as_list(getattr(column, "iloc", column)[:_SAMPLE_ROWS]))


def flatten_structs(label: Any, column: Any) -> Iterator[tuple[Any, Any]]:
    """Yields a label and a column for each field of a column of structs, or the column itself if it has no structs.

    Fields are named as in Parquet, such as "lines.sku".
    """
    if not has_structs(column):
        yield label, column
        return
    cells = as_list(column)
    for key in dict.fromkeys(key for cell in cells for struct in _structs_in(cell) for key in struct):
        yield from flatten_structs(f"{label}.{key}", [_field(cell, key) for cell in cells])


def _is_list(cell: Any) -> bool:
    return isinstance(cell, list) or (isinstance(cell, np.ndarray) and cell.ndim == 1 and cell.dtype == object)


def _structs_in(cell: Any) -> list[Mapping[Any, Any]]:
    return [one for one in (cell if _is_list(cell) else [cell]) if isinstance(one, Mapping)]


def _field(cell: Any, key: Any) -> Any:
    if _is_list(cell):
        return [_field(one, key) for one in cell]
    return cell.get(key) if isinstance(cell, Mapping) else None


def to_builtin(value: Any) -> Any:
    """Converts a value to built-in dicts, lists, strings and numbers. A list of pairs (a pyarrow map) becomes a dict.
    """
    if isinstance(value, (np.ndarray, np.generic)):
        return value.tolist() if value.dtype.kind in "biuf" else to_builtin(value.tolist())
    if value is None or isinstance(value, (float, int, str)):
        return value
    if isinstance(value, list) and value and all(isinstance(one, tuple) and len(one) == 2 for one in value):
        value = {str(key): one for key, one in value}
    if isinstance(value, Mapping):
        return {to_builtin(key): to_builtin(one) for key, one in value.items()}
    if isinstance(value, (set, frozenset)):
        value = sorted(value, key=str)
    if isinstance(value, (list, tuple)):
        return [one if type(one) is float else to_builtin(one) for one in value]
    return None if is_missing(value) else str(value)
