"""Gives the fields of structs in a data frame their own columns, with the names that they have in Parquet."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np

from ._cells import as_list

_TELLING_ROWS = 100


def has_structs(column: Any) -> bool:
    """Whether the first cells of a column include a dict or a list of dicts."""
    kind = str(getattr(column, "dtype", getattr(column, "type", "object"))).lower()
    if kind != "object" and "struct" not in kind:
        return False
    return any(_structs_in(cell) for cell in as_list(getattr(column, "iloc", column)[:_TELLING_ROWS]))


def leaves(label: Any, column: Any) -> Iterator[tuple[Any, Any]]:
    """Yields the label and the cells of each field, such as "lines.sku", or else the column itself."""
    if not has_structs(column):
        yield label, column
        return
    cells = as_list(column)
    for key in dict.fromkeys(key for cell in cells for struct in _structs_in(cell) for key in struct):
        yield from leaves(f"{label}.{key}", [_field(cell, key) for cell in cells])


def _is_list(cell: Any) -> bool:
    return isinstance(cell, list) or (isinstance(cell, np.ndarray) and cell.ndim == 1 and cell.dtype == object)


def _structs_in(cell: Any) -> list[Mapping[Any, Any]]:
    return [one for one in (cell if _is_list(cell) else [cell]) if isinstance(one, Mapping)]


def _field(cell: Any, key: Any) -> Any:
    if _is_list(cell):
        return [_field(one, key) for one in cell]
    return cell.get(key) if isinstance(cell, Mapping) else None
