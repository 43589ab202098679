"""Hands the columns of pandas, polars, pyarrow and NumPy to the engine as typed cells, which the engine interprets."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from typing import Any

import numpy as np
import numpy.typing as npt

from ._engine import Cells, CellType

_SHORTEST_VECTOR = 8
_NO_NULLS = np.empty(0, dtype=np.uint8)


def is_missing(value: Any) -> bool:
    """Whether this is None, NaN, or one of the missing values of pandas."""
    if value is None or type(value).__name__ in ("NAType", "NaTType"):
        return True
    return isinstance(value, (float, np.floating)) and bool(np.isnan(value))


def reader_of(column: Any, is_feature: bool = False) -> Callable[[slice], Cells]:
    """Returns a function that converts some rows of a column, so that no whole column is copied."""
    if hasattr(column, "array") and hasattr(column, "to_frame"):  # pandas
        column = np.asarray(column) if isinstance(column.dtype, np.dtype) else column.array
    if hasattr(column, "categories"):
        categories = reader_of(column.categories, is_feature)(slice(None))
        if categories.is_text():
            return lambda rows: categories.select(column.codes[rows].astype(np.int64))
        return lambda rows: _cells(column[rows].astype(object if column[rows].isna().any()
                                                       else column.categories.dtype), is_feature)
    if str(getattr(getattr(column, "dtype", None), "storage", "")).startswith("pyarrow"):
        column = column.__arrow_array__()
    return lambda rows: _cells(column[rows], is_feature)


def _cells(part: Any, is_feature: bool) -> Cells:
    if isinstance(part, (list, tuple, range)):
        return _of_objects(list(part), is_feature)
    if isinstance(part, np.ndarray):
        return _of_array(part, is_feature)
    if type(getattr(part, "dtype", None)).__name__ in ("Categorical", "Enum"):  # polars
        part = part.cast(str)
    elif hasattr(getattr(part, "type", None), "index_type"):  # a dictionary of pyarrow
        part = part.cast(part.type.value_type)
    elif getattr(part, "tz", None) is not None:  # pandas would make objects of these.
        part = part.tz_convert(None)
    kind = str(getattr(part, "dtype", getattr(part, "type", ""))).lower()
    if kind.startswith(("string", "large_string")) and hasattr(part, "__arrow_c_stream__"):
        return Cells.of_stream(part.__arrow_c_stream__()) or _of_objects(_listed(part), is_feature)
    values = None if "struct" in kind else np.asarray(part)
    if values is None or ("int" in kind and values.dtype.kind not in "iu"):  # NumPy rounds integers beside nulls.
        return _of_objects(_listed(part), is_feature)
    return _of_array(values, is_feature)


def _listed(part: Any) -> list[Any]:
    return list(part.to_pylist() if hasattr(part, "to_pylist") else part.to_list() if hasattr(part, "to_list")
                else part)


def _of_array(values: npt.NDArray[Any], is_feature: bool) -> Cells:
    kind = values.dtype.kind
    if values.ndim > 1:
        return _of_objects(list(values), is_feature)
    if kind == "m":
        return _of_array(values.astype("m8[us]").astype(object) if is_feature else values / np.timedelta64(1, "s"),
                         is_feature)
    if kind == "f":
        return (_of_numbers(CellType.FLOAT, values, np.float32) if values.itemsize <= 4
                else _of_numbers(CellType.DOUBLE, values, np.float64))
    if kind == "M":
        return _of_numbers(CellType.DAY if values.dtype == "M8[D]" else CellType.MICROSECONDS, values, "M8[us]",
                           np.isnat(values))
    if kind in "bi" or (kind == "u" and values.max(initial=0) < 2**63):
        return _of_numbers(CellType.BOOLEAN if kind == "b" else CellType.INTEGER, values, np.int64)
    return _of_objects(values.tolist(), is_feature)


def _of_numbers(kind: CellType, numbers: Any, dtype: npt.DTypeLike, is_null: Any = False) -> Cells:
    validity = np.packbits(np.logical_not(is_null), bitorder="little") if np.any(is_null) else _NO_NULLS
    return Cells.of_numbers(kind, np.ascontiguousarray(numbers, dtype=dtype).view(np.uint8), validity)


def _of_objects(values: list[Any], is_feature: bool) -> Cells:
    if cells := Cells.of_objects(values, CellType.TEXT, False):
        return cells
    if not set(map(type, values)) <= {int}:
        values = [None if is_missing(value) else value for value in values]
    present = [value for value in values if value is not None]
    types = set(map(type, present))
    are_integers = all(issubclass(kind, (int, np.integer, np.bool_)) for kind in types)
    if are_integers and min(present, default=0) >= -2**63 and max(present, default=0) < 2**63:
        return _of_numbers(CellType.BOOLEAN if types <= {bool, np.bool_} else CellType.INTEGER,
                           [value or 0 for value in values], np.int64, [value is None for value in values])
    if not are_integers and all(issubclass(kind, (int, float, np.integer, np.floating)) for kind in types):
        return _of_numbers(CellType.DOUBLE, values, np.float64)
    lists = (list, set, frozenset, np.ndarray, *([tuple] if is_feature else []))  # A tuple may be a composite id.
    kind = CellType.LIST if any(issubclass(kind, lists) for kind in types) else CellType.TEXT
    write: Callable[[Any], str | bytes] = lambda value: _text(value, lists, is_feature)  # noqa: E731
    if is_feature and all(map(_is_vector, present)):
        kind, write = CellType.VECTOR, lambda value: np.asarray(value, dtype=np.float32).tobytes()
    texts: list[Any] = [None if value is None else write(value) for value in values]
    if kind == CellType.LIST:
        are_integers = not any('"' in text.replace('""', "") for text in filter(None, texts))
    cells = Cells.of_objects(texts, kind, are_integers)
    assert cells is not None
    return cells


def _is_vector(value: Any) -> bool:
    if isinstance(value, np.ndarray):
        return value.ndim == 1 and value.dtype.kind == "f" and len(value) >= _SHORTEST_VECTOR
    return isinstance(value, (list, tuple)) and len(value) >= _SHORTEST_VECTOR and set(map(type, value)) == {float}


def _text(value: Any, lists: tuple[type, ...], is_feature: bool) -> str:
    if isinstance(value, lists):
        elements = _literal(value)
        if not is_feature and isinstance(elements, list):
            elements = ["" if is_missing(one) else one for one in elements]
        value = json.dumps(elements, ensure_ascii=False)
    text = str(_literal(value) if isinstance(value, Mapping) else value)
    return text.encode(errors="replace" if is_feature else "strict").decode()


def _literal(value: Any) -> Any:
    """Converts a value to dicts, lists, strings and numbers. pyarrow gives a map as a list of pairs."""
    if isinstance(value, (np.ndarray, np.generic)):
        return value.tolist() if value.dtype.kind in "biuf" else _literal(value.tolist())
    if value is None or isinstance(value, (float, int, str)):
        return value
    if isinstance(value, list) and value and all(isinstance(one, tuple) and len(one) == 2 for one in value):
        value = {str(key): one for key, one in value}
    if isinstance(value, Mapping):
        return {_literal(key): _literal(one) for key, one in value.items()}
    if isinstance(value, (set, frozenset)):
        value = sorted(value, key=str)
    if isinstance(value, (list, tuple)):
        return [one if type(one) is float else _literal(one) for one in value]
    return None if is_missing(value) else str(value)
