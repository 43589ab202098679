"""The options of a list, as `recommend`, `recommend_from`, `similar` and `evaluate` pass them to the engine."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from ._engine import Ratings
from ._trained import texts_of


class ListOptions(NamedTuple):
    """The engine reads these fields by name. See RecommendOptions in concerto/library/recommender.hpp."""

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
    only_in_catalog: bool
    overlap: float


def conditions_of(where: Mapping[str, Any] | None) -> list[tuple[str, str, list[str]]]:
    """Returns a column, a comparison and its values for each condition."""
    return [(str(column), str(comparison), texts_of([None] if values is None else values))
            for column, given in _by_column(where, "where").items()
            for comparison, values in (given if isinstance(given, Mapping) else {"=": given}).items()]


def caps_of(cap: Mapping[str, int] | None) -> list[str]:
    """Returns COLUMN=N for each cap."""
    return [f"{column}={most}" for column, most in _by_column(cap, "cap").items()]


def _by_column(columns: Mapping[str, Any] | None, name: str) -> Mapping[str, Any]:
    if columns is not None and not isinstance(columns, Mapping):
        raise ValueError(f"{name} must be a dict whose keys are columns of the catalog")
    return columns or {}
