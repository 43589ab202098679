"""Helpers of `AlternatingLeastSquares`: argument checks and rows of factor matrices."""

from __future__ import annotations

from typing import Any

import numpy as np
import numpy.typing as npt


def list_length(count: Any) -> int:
    """Checks the argument `N`."""
    if count != int(count) or count < 0:
        raise ValueError(f"N must be a non-negative integer, not {count}")
    return int(count)


def norms(factors: npt.NDArray[np.floating[Any]]) -> Any:
    """Returns the L2 norm of each row, with 1e-10 in place of 0."""
    lengths = np.linalg.norm(factors, axis=1)
    lengths[lengths == 0] = 1e-10
    return lengths


def check_ids(ids: Any, known: int, name: str) -> None:
    """Raises an IndexError that names the argument unless all ids are integers in [0, known)."""
    wanted = np.asarray(ids)
    if wanted.size and not np.issubdtype(wanted.dtype, np.integer):
        raise IndexError(f"{name}: ids must be integers, not {wanted.dtype}")
    if wanted.size and (wanted.min() < 0 or wanted.max() >= known):
        raise IndexError(f"{name}: ids must be between 0 and {known - 1}")


def take_rows(factors: npt.NDArray[np.floating[Any]], ids: Any, name: str) -> Any:
    """Returns the rows of `ids`, after `check_ids`."""
    check_ids(ids, factors.shape[0], name)
    return factors[np.asarray(ids)]
