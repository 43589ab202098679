"""Presents the columns that the engine reads from Parquet as a data frame, so that ids keep their stored types."""

from __future__ import annotations

import contextlib
import functools
import os
import re
from collections.abc import Collection, Iterator
from typing import Any

import numpy as np
import numpy.typing as npt

from . import _engine

SAMPLE_ROWS = 100  # The first rows decide which column is which.


class ReadError(ValueError, OSError):
    """Programs catch a damaged file as a `ValueError`, and a failure of S3 as an `OSError`."""


@contextlib.contextmanager
def _read_errors() -> Iterator[None]:
    try:
        yield
    except (ValueError, RuntimeError) as error:
        raised = ReadError(str(error))
        vars(raised).update(vars(error))
        raise raised from None


class Texts:
    """A column of strings, with each distinct one stored once. A null has the code -1, as in pandas."""

    def __init__(self, codes: npt.NDArray[np.int64], categories: npt.NDArray[Any]) -> None:
        self.codes, self.categories = codes, categories

    def __len__(self) -> int:
        return len(self.codes)

    def __array__(self, dtype: Any = None, copy: bool | None = None) -> npt.NDArray[Any]:
        return np.array([*self.categories, None], dtype=dtype or object)[self.codes]

    def tolist(self) -> list[Any]:
        return list(np.asarray(self))

    def filter(self, is_kept: npt.NDArray[np.bool_]) -> Texts:
        return Texts(self.codes[is_kept], self.categories)


def _of_texts(codes: npt.NDArray[np.int64], texts: list[str], types: set[str]) -> Any:
    """Booleans, uint64 and partitions also arrive as text. A partition such as "007" stays text."""
    convert: Any = str
    if types == {"bool"}:
        convert = "true".__eq__
    elif all(re.fullmatch(r"u?int\d+", kind) for kind in types) or (
            types == {"partition"} and all(re.fullmatch(r"|0|-?[1-9][0-9]{0,17}", text) for text in texts)):
        convert = int
    if "" in texts:
        codes[codes == texts.index("")] = -1
    column = Texts(codes, np.array([convert(text) if text else None for text in texts], dtype=object))
    if convert is str:
        return column
    if (codes < 0).any():
        return np.asarray(column)
    is_large = any(one >= 2**63 for one in column.categories)
    return column.categories.astype(bool if types == {"bool"} else object if is_large else np.int64)[codes]


def _column(letters: bytes, cells: npt.NDArray[np.int64], texts: list[str], types: set[str]) -> Any:
    """Converts the engine's cells to the one type that holds those of all parts."""
    kinds = np.frombuffer(letters, dtype=np.uint8)
    is_null, present = kinds == 0, {letter for letter in "ifMU" if ord(letter) in letters}
    views: dict[str, Any] = {"i": cells, "f": cells.view(np.float64), "M": cells.view("datetime64[us]")}
    unit = re.fullmatch(r"duration(\[\w+\])", " ".join(types))
    if present == {"M"} or unit:
        cells[is_null] = np.iinfo(np.int64).min  # NaT
        if all(kind.startswith("date") for kind in types):
            return views["M"].astype("datetime64[D]")
        return cells.view("timedelta64" + unit[1]) if unit else views["M"]
    if present == {"i"} and not is_null.any():
        return cells
    if present == {"i"} and np.abs(cells[~is_null]).max() >= 2**53:  # Floats would round these.
        return np.where(is_null, np.array(None), cells)
    if present <= {"i", "f"}:
        views["f"][kinds == ord("i")] = cells[kinds == ord("i")]
        views["f"][is_null] = np.nan
        return views["f"]
    for letter in present - {"U"}:
        places = {text: place for place, text in enumerate(texts)}
        distinct, codes = np.unique(views[letter][kinds == ord(letter)], return_inverse=True)
        added = [places.setdefault(str(one).removesuffix(".0"), len(places)) for one in distinct]
        cells[kinds == ord(letter)], texts = np.array(added)[codes], list(places)
    cells[is_null] = -1
    return _of_texts(cells, texts, types)


class ParquetFrame:
    """A path to Parquet. The first rows stand for the table until it is known which columns are needed."""

    def __init__(self, path: str, table: _engine.ParquetTable) -> None:
        self._path, self.table = path, table
        self.partitions = table.partitions() + table.index()
        self.unused_roles: Collection[str] = ()  # A part may lack the columns of these.
        self.time_error = ""  # The engine decides whether the times are needed.

    def __fspath__(self) -> str:
        return self._path

    @functools.cached_property
    def _parts(self) -> list[dict[str, str]]:
        with _read_errors():
            return self.table.survey_parts(self._path)

    @property
    def column_names(self) -> list[str]:
        _ = self._parts  # The survey may add columns.
        fields = self.table.fields()  # A nested column occurs once for each of its leaves.
        return [name for place, name in enumerate(fields) if place == fields.index(name) or not self._is_nested(name)]

    def _types(self, name: str) -> set[str]:
        return {part.get(name, "null") for part in self._parts} - {"null"}

    def _is_nested(self, name: str) -> bool:
        return any(re.search(r"(list|struct|map)(_view)?<|tensor", kind) for kind in self._types(name))

    def _read(self, names: list[str], first_rows: int) -> dict[str, Any]:
        fields = self.table.fields()
        with _read_errors():
            try:
                columns = self.table.read(self._path, [fields.index(name) for name in names], first_rows)
            except UnicodeDecodeError as error:
                raise ValueError(f"{self._path}: the string {error.object[:40]!r} is not UTF-8; store its column as "
                                 "binary") from None
        return {name: _column(*column, self._types(name)) for name, column in zip(names, columns, strict=True)}

    def head(self) -> list[Any]:
        """Returns the first rows of each column. Nested columns are not read."""
        names = self.column_names
        found = self._read([name for name in names
                            if self._parts and name in self._parts[0] and not self._is_nested(name)], SAMPLE_ROWS)
        rows = max(map(len, found.values()), default=0)
        return [np.asarray(found[name]) if name in found else ["[]" if self._is_nested(name) else None] * rows
                for name in names]

    def _check(self, role: str, name: str) -> None:
        """Raises a `ValueError` unless all parts have the column, in types that fit together."""
        types = self._types(name)
        scales = {match[1] if (match := re.fullmatch(r"decimal.*, (-?\d+)\)", kind)) else "0" for kind in types}
        if self._is_nested(name):
            raise ValueError(f"{self._path}: the column {name!r} contains lists or structs; give each interaction "
                             "its own row, for example with explode()")
        if (len(types) > 1 and any(kind.startswith("duration") for kind in types)) or (
                len(scales) > 1 and role in ("user", "item")):
            raise ValueError(f"{self._path}: the column {name!r} has the types {' and '.join(sorted(types))}; "
                             "write all parts with the same type")
        if not all(name in part for part in self._parts):
            self._read([name], 0)  # The engine's error names the part.

    def read(self, columns: dict[str, str]) -> dict[str, Any]:
        """Takes the name of a column for each role, and returns the whole columns by name."""
        names, self.time_error = [], ""
        for role, name in columns.items():
            try:
                self._check(role, name)
                names.append(name)
            except ValueError as error:
                if role in self.unused_roles:
                    continue
                if role != "time":
                    raise
                self.time_error = str(error)
        return self._read(names, 0)


def opened(data: Any) -> Any:
    """Returns a `ParquetFrame` for a path to Parquet, and any other data unchanged."""
    if isinstance(data, ParquetFrame) or not isinstance(data, (str, os.PathLike)):
        return data
    path = os.fsdecode(data)
    with _read_errors():
        table = _engine.ParquetTable.open(path)
    if table is None and path.lower().endswith((".parquet", ".pq")) and not os.path.isfile(path):
        raise FileNotFoundError(f"{path}: there is no Parquet file with data")
    return data if table is None else ParquetFrame(path, table)


def engine_path(path: str) -> str:
    """Returns the path for a setting. There, a folder of Parquet files with unrelated names must be a glob."""
    frame = opened(path)
    return os.path.join(path, "*") if isinstance(frame, ParquetFrame) and frame.table.needs_glob(path) else path
