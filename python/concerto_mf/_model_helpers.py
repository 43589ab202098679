"""Helpers of `Factorization` for a trained model of the engine: ids, list options, predictions and pickling."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np
import numpy.typing as npt

from ._engine import Ratings, Recommender
from ._inputs.cells import is_missing

if TYPE_CHECKING:
    from ._engine import SettingValue

NO_ROW = np.uint32(2**32 - 1)
_PAIRS_PER_BATCH = 1 << 18  # The number of user-item pairs that `predict_scores` computes at a time.


class ListOptions(NamedTuple):
    """The options of a query, which the engine reads by name. See RecommendOptions in library/recommender.hpp."""

    top: int
    offset: int
    include_seen: bool
    exclude: Ratings | None
    among: npt.NDArray[np.uint32]
    exclude_items: list[str]
    min_count: int
    falls_back: bool
    recent: Ratings | None
    conditions: list[tuple[str, str, list[str]]]
    caps: list[str]
    overlap: float
    history: Ratings | None = None


def rows_of(model: Recommender, of_users: bool, ids: Any) -> npt.NDArray[np.uint32]:
    """Returns the row of each id, or NO_ROW for an id that the model does not know."""
    wanted = np.asarray(ids)
    if wanted.dtype.kind == "i" or (wanted.dtype.kind == "u" and (wanted.size == 0 or wanted.max() < 2**63)):
        return model.rows_of_numbers(of_users, np.ascontiguousarray(wanted, dtype=np.int64).ravel())
    return model.rows_of_texts(of_users, [str(one) for one in wanted.ravel().tolist()])


def id_strings(ids: Any) -> list[str]:
    """Converts one id, several ids or None to a list of strings."""
    return [] if ids is None else [str(one) for one in np.asarray(as_sequence(ids), dtype=object).ravel().tolist()]


def user_rows(model: Recommender, users: Any, allows_unknown: bool) -> tuple[npt.NDArray[np.uint32], list[str]]:
    """Returns the row of each user, and the unknown ids. An unknown id raises ValueError unless `allows_unknown`."""
    rows = rows_of(model, True, users)
    if allows_unknown:
        return rows, [str(one) for one in np.asarray(users).ravel()[rows == NO_ROW].tolist()]
    if (rows == NO_ROW).any():
        raise ValueError(f"users: the model does not know {_describe_ids(np.asarray(users)[rows == NO_ROW])}; "
                         "check ids with knows(users), use recommend_from for new users, or pass "
                         "fallback=\"popular\"")
    return rows, []


def rows_to_ids(ids: npt.NDArray[Any], rows: npt.NDArray[np.int64], scores: npt.NDArray[np.float32],
                is_one: bool) -> tuple[npt.NDArray[Any], npt.NDArray[np.float32]]:
    """Converts lists of rows, padded with -1, to ids. A single list is returned without its padding."""
    if is_one:
        found = rows[0] >= 0
        return ids[rows[0][found]], scores[0][found]
    missing = None if ids.dtype == object else -1
    return np.append(ids, np.asarray([missing], dtype=ids.dtype))[rows], scores


def known_rows(model: Recommender, of_users: bool, ids: Any) -> npt.NDArray[np.uint32]:
    """Returns the row of each id. Raises ValueError for an unknown id, or if `model.unused` lists its row."""
    rows = rows_of(model, of_users, ids)
    is_unknown = (rows == NO_ROW) | np.isin(rows, model.unused(of_users))
    if is_unknown.any():
        raise ValueError(f"{'users' if of_users else 'items'}: the model does not know "
                         f"{_describe_ids(np.asarray(ids).ravel()[is_unknown])}")
    return rows


def canonical_user_ids(model: Recommender, own_ids: npt.NDArray[Any], users: npt.NDArray[Any]) -> npt.NDArray[Any]:
    """Returns the users in the model's own id type if it knows all of them, and otherwise unchanged.

    Raises ValueError for a missing value such as None or NaN.
    """
    rows = rows_of(model, True, users)
    for position in np.flatnonzero(rows == NO_ROW):
        if is_missing(users[position]):
            raise ValueError(f"users: the id at position {position} is missing")
    return users if (rows == NO_ROW).any() else own_ids[rows]


def candidate_rows(model: Recommender, items: Any) -> npt.NDArray[np.uint32]:
    """Returns the sorted rows of the known `items`. For None the result is empty, which means all items."""
    if items is None:
        return np.empty(0, dtype=np.uint32)
    rows = rows_of(model, False, as_sequence(items))
    known: npt.NDArray[np.uint32] = np.unique(rows[rows != NO_ROW])
    if not len(known):
        raise ValueError("items: the model knows none of these items")
    return known


def ids_of(model: Recommender, of_users: bool, has_numbers: bool | None) -> npt.NDArray[Any]:
    """Returns the id of each row as a read-only array: integers if they were given as such, otherwise strings."""
    ids = model.ids(of_users)
    if has_numbers is None:
        has_numbers = model.has_integer_ids(of_users)
    if isinstance(ids, list):
        if has_numbers is None:  # The type is unknown, as for a text file, so infer it from the ids.
            has_numbers = all(text.isdecimal() and text == str(int(text)) for text in ids)
        known = _parse_integers(ids) if has_numbers else np.asarray(ids, dtype=object)
    else:
        known = ids if has_numbers is not False else np.asarray(ids.astype(str), dtype=object)
    known.setflags(write=False)
    return known


def predict_scores(model: Recommender, users: Any, items: Any) -> npt.NDArray[np.float32]:
    """Returns the score of each user-item pair. An unknown user or item adds nothing to the mean."""
    rows = [rows_of(model, True, users), rows_of(model, False, items)]
    scores = np.full(len(rows[0]), model.mean(), dtype=np.float32)
    for place, biases in zip(rows, (model.biases(True), model.biases(False)), strict=True):
        if len(biases):
            known = place != NO_ROW
            scores[known] += biases[place[known]]
    both = np.flatnonzero((rows[0] != NO_ROW) & (rows[1] != NO_ROW))
    for begin in range(0, len(both), _PAIRS_PER_BATCH):
        some = both[begin:begin + _PAIRS_PER_BATCH]
        scores[some] += np.einsum("ij,ij->i", model.factors(True)[rows[0][some]], model.factors(False)[rows[1][some]])
    return scores


def dump_files(model: Recommender) -> dict[str, bytes]:
    """Returns the name and the content of each file of the model directory, for pickling."""
    import tempfile
    from pathlib import Path
    with tempfile.TemporaryDirectory() as folder:
        model.dump(os.path.join(folder, "model"), True)
        return {file.name: file.read_bytes() for file in Path(folder, "model").iterdir()}


def open_files(files: dict[str, bytes], settings: list[tuple[str, SettingValue]]) -> Recommender:
    """Opens a model from the result of `dump_files`."""
    import tempfile
    from pathlib import Path
    with tempfile.TemporaryDirectory() as private:
        folder = os.path.join(private, "model")  # A model is saved no more readable than the folder that it came from.
        os.mkdir(folder)
        for name, content in files.items():
            Path(folder, name).write_bytes(content)
        return Recommender.open(folder, settings)


def id_type(ids: npt.NDArray[Any]) -> type:
    """Returns the Python type of the ids in an array, which is str or int."""
    return str if len(ids) and isinstance(ids[0], str) else int


def as_id(kind: type, text: str) -> Any:
    """Converts an id back to its original type. A string that is not an integer stays a string."""
    return int(text) if kind is int and text.removeprefix("-").isdecimal() else text


def array_of_ids(kind: type, texts: list[str]) -> npt.NDArray[Any]:
    """Converts ids as `as_id` does. The array has the type int64 if all of them fit, and otherwise holds objects."""
    ids = [as_id(kind, text) for text in texts]
    return np.array(ids, dtype=np.int64 if all(isinstance(one, int) and abs(one) < 2**63 for one in ids) else object)


def as_sequence(ids: Any) -> Any:
    """Converts sets and other iterables to lists. Arrays and single ids stay as they are."""
    is_one = isinstance(ids, (str, bytes)) or not isinstance(ids, Iterable)
    return ids if is_one or hasattr(ids, "__array__") else list(ids)


def list_length(n: Any, name: str = "n") -> int:
    """Returns `n` as an int. Raises a ValueError that mentions `name` unless it is a non-negative integer."""
    if n != int(n) or n < 0:
        raise ValueError(f"{name} must be a non-negative integer, not {n}")
    return int(n)


def parse_where(where: Mapping[str, Any] | None) -> list[tuple[str, str, list[str]]]:
    """Returns a column, a comparison and its values for each condition."""
    return [(str(column), str(comparison), id_strings([None] if values is None else values))
            for column, given in _checked_dict(where, "where").items()
            for comparison, values in (given if isinstance(given, Mapping) else {"=": given}).items()]


def parse_caps(cap: Mapping[str, int] | None) -> list[str]:
    """Returns COLUMN=N for each cap."""
    return [f"{column}={most}" for column, most in _checked_dict(cap, "cap").items()]


def _checked_dict(columns: Mapping[str, Any] | None, name: str) -> Mapping[str, Any]:
    if columns is not None and not isinstance(columns, Mapping):
        raise ValueError(f"{name} must be a dict whose keys are columns of the catalog")
    return columns or {}


def _parse_integers(texts: list[str]) -> npt.NDArray[Any]:
    """Converts to 64-bit integers, or to Python integers if one does not fit."""
    numbers = [int(text) for text in texts]
    fits = all(-2**63 <= number < 2**63 for number in numbers)
    return np.asarray(numbers, dtype=np.int64 if fits else object)


def _describe_ids(ids: npt.NDArray[Any]) -> str:
    return repr(ids[0].item() if hasattr(ids[0], "item") else ids[0]) + (f" and {len(ids) - 1} more" if len(ids) > 1
                                                                        else "")
