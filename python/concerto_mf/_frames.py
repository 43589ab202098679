"""Splits data frames into training and test sets, and builds data frames of recommendations."""

from __future__ import annotations

import importlib
import importlib.util
from collections.abc import Callable, Mapping
from typing import Any

import numpy as np
import numpy.typing as npt

from . import _engine
from ._inputs.tables import UNUSED, Table, resolve_input
from ._settings import period_text

_LIBRARIES = ("pandas", "polars")


def split_by_time(frame: Any, test_size: Any = 0.1, *, columns: Mapping[str, Any] | None = None) -> tuple[Any, Any]:
    """Hold out the latest interactions, from one point in time on. Equal timestamps stay together.

    Parameters
    ----------
    frame : data frame
        The interactions, as a pandas or polars data frame with timestamps.
    test_size : float, str, date or timedelta, default=0.1
        The approximate fraction of the rows to hold out, the length of the latest period, such as "14d", or the date on
        which the test set begins, such as "2024-03-01".
    columns : dict or None, default=None
        Maps "user", "item" and "time" to columns. None detects them.

    Returns
    -------
    train, test : data frames
        The rows of `frame`, in their order and with all their columns.
    """
    return _split(frame, test_size, "time", 1, columns)


def split_by_user(frame: Any, test_size: float = 0.2, *, latest: bool = False, seed: int = 1,
                  columns: Mapping[str, Any] | None = None, baskets: bool = False) -> tuple[Any, Any]:
    """Hold out a fraction of each user's interactions. Every user keeps at least one for training.

    Parameters
    ----------
    frame : data frame
        The interactions, as a pandas or polars data frame.
    test_size : float, default=0.2
        The fraction of each user's rows to hold out. The number of rows is rounded down, or up with `latest`.
    latest : bool, default=False
        Whether to hold out each user's latest rows, which needs timestamps. Otherwise they are drawn at random.
    seed : int, default=1
        The random seed.
    columns : dict or None, default=None
        Maps "user", "item" and "time" to columns. None detects them.
    baskets : bool, default=False
        Like `latest`, but a user's rows with equal timestamps stay together.

    Returns
    -------
    train, test : data frames
        The rows of `frame`, in their order and with all their columns.
    """
    return _split(frame, test_size, "last_basket" if baskets else "last" if latest else "user", seed, columns)


def library_of(data: Any) -> str | None:
    """Returns "pandas" or "polars" for a frame or a series of that library."""
    modules = (kind.__module__.partition(".")[0] for kind in type(data).__mro__)
    return next((module for module in modules if module in _LIBRARIES), None)


def recommendation_frame(library: str | None, users: npt.NDArray[Any], items: npt.NDArray[Any],
                         scores: npt.NDArray[np.float32], titles: Callable[[Any], list[str]] | None,
                         first_rank: int) -> Any:
    """Converts padded lists to a frame with a row for each recommendation."""
    library = library or next((name for name in _LIBRARIES if importlib.util.find_spec(name)), None)
    if library is None:
        raise ImportError("recommend_frame needs pandas or polars; run pip install pandas")
    rows, places = np.nonzero(~np.isnan(scores))
    columns: dict[str, Any] = {"user": users[rows], "item": items[rows, places], "score": scores[rows, places],
                               "rank": places + first_rank}
    if titles is not None:
        columns["title"] = titles(columns["item"])
    module = importlib.import_module(library)
    if library == "polars":
        columns |= {name: module.Series(columns[name].tolist(), dtype=None if len(rows) else module.String)
                    for name in ("user", "item") if columns[name].dtype == object}
    return module.DataFrame(columns)


def _split(frame: Any, test_size: Any, by: str, seed: int, columns: Mapping[str, Any] | None) -> tuple[Any, Any]:
    library = library_of(frame)
    if library is None or not hasattr(type(frame), "columns"):
        raise ValueError(f"frame must be a pandas or polars data frame, not {type(frame).__name__}")
    share, period = test_size, ""
    if by == "time" and _engine.is_period(str(period_text(test_size))):
        share, period = 0.0, period_text(test_size)
    elif not isinstance(test_size, (float, np.floating)) or not 0 < test_size < 1:
        others = ', a duration such as "14d" or a date' if by == "time" else ""
        raise ValueError(f"test_size must be a fraction between 0 and 1{others}, not {test_size!r}")
    frame = resolve_input(frame)
    if len(frame) == 0:
        raise ValueError("frame has no interactions")
    unused = ["value", "event", *(["time"] if by == "user" else [])]
    table = Table(frame, "frame", {**(columns or {}), **dict.fromkeys(unused, UNUSED)})
    ratings = _engine.Ratings.read(table.path, [])
    if by != "user" and not ratings.has_times():
        raise ValueError("frame has no column of timestamps; select it with columns={\"time\": NAME}")
    first_ids = (next(iter(table.columns[place])) for place in table.id_positions())
    if len(ratings) != len(frame) or any(np.ndim(one) > 0 and not isinstance(one, tuple) for one in first_ids):
        raise ValueError("frame: a cell contains a list of ids; give each id its own row, for example with explode()")
    is_test = ratings.held_out(float(share), by, seed, period)
    return (frame.filter(~is_test), frame.filter(is_test)) if library == "polars" else (frame[~is_test], frame[is_test])
