"""Helpers of `AlternatingLeastSquares`: argument checks and rows of factor matrices."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import numpy as np
import numpy.typing as npt

from ._messages import exception
from ._sparse import as_float32


def norms(factors: npt.NDArray[np.floating[Any]]) -> Any:
    """Returns the L2 norm of each row, with 1e-10 in place of 0."""
    lengths = np.linalg.norm(factors, axis=1)
    lengths[lengths == 0] = 1e-10
    return lengths


def check_ids(ids: Any, known: int, name: str) -> None:
    """Raises an IndexError that names the argument unless all ids are integers in [0, known)."""
    if isinstance(ids, (int, np.integer)) and not isinstance(ids, bool) and 0 <= ids < known:
        return  # The general check would take longer than ranking a small catalog.
    wanted = np.asarray(ids)
    if wanted.size and wanted.dtype.kind not in "iu":
        raise IndexError(f"{name}: ids must be integers, not {wanted.dtype}")
    if wanted.size and (wanted.min() < 0 or wanted.max() >= known):
        raise IndexError(f"{name}: ids must be between 0 and {known - 1}")


def take_rows(factors: npt.NDArray[np.floating[Any]], ids: Any, name: str) -> Any:
    """Returns the rows of `ids`, after `check_ids`."""
    check_ids(ids, factors.shape[0], name)
    return factors[ids if isinstance(ids, int) else np.asarray(ids)]


def initial_factors(model: Any, shape: tuple[int, int]) -> tuple[npt.NDArray[np.float32], npt.NDArray[np.float32]]:
    """Returns the model's user and item factors, or small random ones if it has none."""
    if int(model.factors) < 1:
        raise ValueError(f"factors must be at least 1, not {model.factors}")
    state = model.random_state
    draw = np.random.default_rng(state.randint(2**31) if isinstance(state, np.random.RandomState) else state)
    found = []
    for name, count in (("user_factors", shape[0]), ("item_factors", shape[1])):
        known = getattr(model, name)
        if known is None:
            known = draw.random((count, model.factors), dtype=np.float32) * np.float32(0.01)
        elif known.shape != (count, model.factors):
            raise ValueError(f"user_items has shape {shape}, but {name} has shape {known.shape}; "
                             "set user_factors and item_factors to None to train from scratch")
        found.append(as_float32(known))
    return found[0], found[1]


def store_rows(factors: npt.NDArray[Any], ids: Sequence[int], rows: npt.NDArray[Any]) -> npt.NDArray[Any]:
    """Stores `rows` at `ids`. If an id is beyond the last row, the result is a copy that is extended with zeros."""
    if np.min(ids) < 0:
        raise IndexError("ids must be non-negative integers")
    last = int(np.max(ids))
    if last >= factors.shape[0]:
        factors = np.concatenate([factors, np.zeros((last + 1 - factors.shape[0], factors.shape[1]), rows.dtype)])
    factors[np.asarray(ids)] = rows
    return factors


@contextmanager
def translate_errors(error_type: type[Exception]) -> Iterator[None]:
    """Raises `error_type` if training diverges, and rewords the engine's error for a missing GPU."""
    try:
        yield
    except ValueError as error:
        if getattr(error, "_where", b"").startswith(b"compute.backend"):
            raise ValueError(f"use_gpu=True: {str(error).partition(': ')[2].partition('; use ')[0]}") from None
        if getattr(error, "reason", None) != "diverged":
            raise
        message = b"the factors became NaN or infinite; raise regularization, or scale down user_items"
        raise exception(error_type, message, "diverged") from None
