"""Passes side features to the engine, which reads them from files."""

from __future__ import annotations

import contextlib
import csv
import json
import os
from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np

from . import _job
from ._entries import is_missing
from ._frames import library_of
from ._tables import engine_path

_FORMS = "a path, a data frame, a dict, a sparse matrix, a 2-D array, or a tuple of ids and a matrix"


@contextlib.contextmanager
def feature_files(item_features: Any, user_features: Any, **others: Any) -> Iterator[dict[str, str]]:
    """Yields the settings that name a file for each argument that is not None. Errors name the arguments."""
    tables = {"item_features": item_features, "user_features": user_features, **others}
    given = {name: features for name, features in tables.items() if features is not None}
    with contextlib.ExitStack() as stack:
        files = {name: engine_path(os.fsdecode(features)) for name, features in given.items()
                 if isinstance(features, (str, bytes, os.PathLike))}
        written = {}
        if len(files) < len(given):
            space = stack.enter_context(_job.Workspace())
            written = {name: _write(features, name, space.path(name))
                       for name, features in given.items() if name not in files}
        try:
            yield {f"data.{name}": path for name, path in (files | written).items()}
        except ValueError as error:
            for name, path in written.items():
                if type(error) is ValueError and path in str(error):
                    hint = str(error).replace(f"list the ids of the rows in {os.path.splitext(path)[0]}.ids.txt",
                                              f"pass {name}=(ids, matrix)")
                    error.args = (hint.replace(path, name),)
            raise


def _write(features: Any, name: str, stem: str) -> str:
    """Returns the path of the file."""
    if isinstance(features, Mapping):
        return _write_columns(_columns_of_dict(features), stem)
    if isinstance(features, list) and features and all(isinstance(row, Mapping) for row in features):
        return _write_columns(_columns_of_records(features), stem)
    if library_of(features) is not None:
        return _write_columns(_columns_of_frame(features, name), stem)
    ids, matrix = features if isinstance(features, tuple) and len(features) == 2 else (None, features)
    if getattr(matrix, "ndim", 0) != 2:
        raise ValueError(f"{name} must be {_FORMS}, not {type(matrix).__name__}")
    if ids is not None:
        ids = [str(one) for one in _plain_list(ids)]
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
    """Each value is a dict of columns, or else one cell such as a list of tags."""
    columns = _columns_of_records([row if isinstance(row, Mapping) else {"features": row} for row in features.values()])
    columns.pop("id", None)
    return {"id": list(features), **columns}


def _columns_of_records(rows: list[Mapping[Any, Any]]) -> dict[str, list[Any]]:
    names = dict.fromkeys(column for row in rows for column in row)
    return {str(column): [row.get(column) for row in rows] for column in names}


def _columns_of_frame(frame: Any, name: str) -> dict[str, list[Any]]:
    if library_of(frame) == "polars":
        if not hasattr(frame, "lazy"):
            raise ValueError(f"{name} must be {_FORMS}, not {type(frame).__name__}")
        columns: dict[str, list[Any]] = frame.lazy().collect().to_dict(as_series=False)
        return columns
    if frame.ndim == 1:
        frame = frame.to_frame(frame.name or "features")
    columns = {str(label): frame.iloc[:, k].tolist() for k, label in enumerate(frame.columns)}
    # The engine decides whether the index or a column has the ids. It never takes an unnamed index for a feature.
    index = {str(label or (f"__index_level_{k}__" if k else "")): frame.index.get_level_values(k).tolist()
             for k, label in enumerate(frame.index.names)}
    return index | columns


def _write_columns(columns: Mapping[str, list[Any]], stem: str) -> str:
    # A name that looks like a number could be taken for data.
    names = [f"column {label}" if label.isdigit() else label for label in columns]
    with open(stem + ".csv", "w", encoding="utf-8", newline="", errors="replace") as file:
        writer = csv.writer(file, quoting=csv.QUOTE_NONNUMERIC, lineterminator="\n")
        writer.writerow(names)
        writer.writerows(zip(*(map(_cell, column) for column in columns.values()), strict=True))
    return stem + ".csv"


def _plain_list(values: Any) -> list[Any]:
    return [one.item() if isinstance(one, np.generic) else one
            for one in (values.tolist() if hasattr(values, "tolist") else values)]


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


def _cell(value: Any) -> Any:
    if isinstance(value, Mapping):
        return str(_literal(value))
    if isinstance(value, (set, frozenset, list, tuple, np.ndarray)):
        return json.dumps(_literal(value), ensure_ascii=False)
    return "" if is_missing(value) else value
