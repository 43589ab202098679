"""Passes side features and catalogs to the engine."""

from __future__ import annotations

import contextlib
import functools
import json
import os
from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np

from .. import _engine, _job
from .._frames import library_of
from .cells import LIST_TYPES, column_reader, list_cells, text_cells, to_builtin
from .tables import ROLES, ParquetPath, resolve_input

_ACCEPTED_FORMS = "a path, a data frame, a dict, a sparse matrix, a 2-D array, or a tuple of ids and a matrix"


@contextlib.contextmanager
def feature_files(item_features: Any, user_features: Any, for_workers: bool = False,
                  **others: Any) -> Iterator[dict[str, str]]:
    """Yields a setting "data.NAME" with a path for each argument that is not None.

    Data in memory gets a temporary path that is valid inside the block. Error messages show the argument's name instead
    of that path.
    """
    given = {"item_features": item_features, "user_features": user_features, **others}
    files, temporary, lent = {}, {}, []
    with contextlib.ExitStack() as stack:
        space = functools.cache(lambda: stack.enter_context(_job.Workspace()))
        for name, features in given.items():
            if isinstance(features, (str, bytes, os.PathLike)):
                files[name] = _engine_path(os.fsdecode(features))
            elif features is None:
                continue
            elif (columns := _columns_of(features, name)) is None:
                temporary[name] = _write_matrix(features, name, space().path(name))
            elif for_workers:
                temporary[name] = _engine.store_frame(space().path(name), *_table_arguments(columns))
            else:
                lent.append(_engine.Table(name, *_table_arguments(columns), [""] * len(ROLES), False, []))
                temporary[name] = lent[-1].path
        try:
            yield {f"data.{name}": path for name, path in (files | temporary).items()}
        except ValueError as error:
            for name, path in temporary.items():
                if type(error) is ValueError and path in str(error):
                    hint = str(error).replace(f"list the ids of the rows in {os.path.splitext(path)[0]}.ids.txt",
                                              f"pass {name}=(ids, matrix)")
                    error.args = (hint.replace(path, name),)
            raise


def _engine_path(path: str) -> str:
    """Returns the path for a setting. A folder of Parquet files whose names share no pattern becomes a glob."""
    return (os.path.join(path, "*") if isinstance(resolve_input(path), ParquetPath) and _engine.needs_glob(path)
            else path)


def _table_arguments(columns: Mapping[str, Any]) -> tuple[list[str], int, Any]:
    """Returns the column names, the row count and the cell reader that the engine needs for a table.

    Each column is converted as a whole, so that all of its rows have the same type.
    """
    cells = [_column_cells(column) for column in columns.values()]
    return ([f"column {label}" if label.isdigit() else label for label in columns],  # A number is read as a position.
            min(map(len, columns.values()), default=0), lambda column, first, _: cells[column].starting_at(first))


def _column_cells(column: Any) -> _engine.Cells:
    if str(getattr(column, "dtype", "")).lower().startswith(("timedelta", "duration")):
        column = list(column)  # Durations become strings, which include their unit.
    return column_reader(column, _convert_objects)(slice(None))


def _convert_objects(values: list[Any]) -> _engine.Cells:
    """Keeps flat lists as lists, and converts other objects to the strings that a text file would contain."""
    lists = (tuple, frozenset, *LIST_TYPES)
    if cells := list_cells(values, lists, _convert_objects):
        return cells
    texts = ("" if one is None else json.dumps(to_builtin(one), ensure_ascii=False) if isinstance(one, lists)
             else str(to_builtin(one) if isinstance(one, Mapping) else one) for one in values)
    return text_cells([text.encode(errors="replace").decode() for text in texts])


def _columns_of(features: Any, name: str) -> Mapping[str, Any] | None:
    """Returns the columns of a dict, a list of dicts or a data frame, and None for other data."""
    if isinstance(features, Mapping):
        return _columns_of_dict(features)
    if isinstance(features, list) and features and all(isinstance(row, Mapping) for row in features):
        return _columns_of_records(features)
    return _columns_of_frame(features, name) if library_of(features) else None


def _write_matrix(features: Any, name: str, stem: str) -> str:
    """Writes a feature matrix to STEM.npz or STEM.npy, and any ids to STEM.ids.txt. Returns the matrix's path."""
    ids, matrix = features if isinstance(features, tuple) and len(features) == 2 else (None, features)
    if getattr(matrix, "ndim", 0) != 2:
        raise ValueError(f"{name} must be {_ACCEPTED_FORMS}, not {type(matrix).__name__}")
    if ids is not None:
        ids = [str(one) for one in (ids.tolist() if hasattr(ids, "tolist") else ids)]
        if len(ids) != matrix.shape[0] or len(set(ids)) != len(ids):
            raise ValueError(f"{name} needs a distinct id for each of the {matrix.shape[0]} rows of its matrix, but "
                             f"has {len(ids)} ids of which {len(set(ids))} are distinct")
        with open(stem + ".ids.txt", "w", encoding="utf-8") as file:
            file.writelines(one + "\n" for one in ids)
    if hasattr(matrix, "tocsr"):
        from scipy import sparse
        sparse.save_npz(stem + ".npz", sparse.csr_matrix(matrix, dtype=np.float32), compressed=False)
        return stem + ".npz"
    try:
        np.save(stem + ".npy", np.ascontiguousarray(matrix, dtype=np.float32))
    except (TypeError, ValueError):
        raise ValueError(f"{name} is an array of something other than numbers; pass a data frame instead") from None
    return stem + ".npy"


def _columns_of_dict(features: Mapping[Any, Any]) -> dict[str, list[Any]]:
    """Converts a dict keyed by id. Each value is a dict of columns, or a single cell such as a list of tags."""
    columns = _columns_of_records([row if isinstance(row, Mapping) else {"features": row} for row in features.values()])
    columns.pop("id", None)
    return {"id": list(features), **columns}


def _columns_of_records(rows: list[Mapping[Any, Any]]) -> dict[str, list[Any]]:
    names = dict.fromkeys(column for row in rows for column in row)
    return {str(column): [row.get(column) for row in rows] for column in names}


def _columns_of_frame(frame: Any, name: str) -> dict[str, Any]:
    if library_of(frame) == "polars":
        if not hasattr(frame, "lazy"):
            raise ValueError(f"{name} must be {_ACCEPTED_FORMS}, not {type(frame).__name__}")
        return dict(resolve_input(frame).to_dict())
    if frame.ndim == 1:
        frame = frame.to_frame(frame.name or "features")
    columns = {str(label): frame.iloc[:, k] for k, label in enumerate(frame.columns)}
    # The engine decides whether the index or a column has the ids. It never takes an unnamed index for a feature.
    index = {str(label or (f"__index_level_{k}__" if k else "")): frame.index.get_level_values(k)
             for k, label in enumerate(frame.index.names)}
    return index | columns
