"""Converts SciPy sparse matrices for the engine, without copying if possible."""

from __future__ import annotations

import warnings
from typing import Any

import numpy as np
import numpy.typing as npt
import scipy.sparse

from ._engine import SparseRows


class ParameterWarning(Warning):
    """Issued if an argument is valid but slow to use, such as a sparse matrix that has to be converted to CSR."""


def is_csr(matrix: Any) -> bool:
    """Whether this is a matrix or an array in the CSR format."""
    return getattr(matrix, "format", None) == "csr" and scipy.sparse.issparse(matrix)


def _csr_or_none(matrix: Any) -> Any | None:
    """Returns a CSR matrix unchanged, a 1-D sparse array as a CSR matrix with one row, and None for anything else."""
    given: Any = matrix
    if scipy.sparse.issparse(matrix) and getattr(matrix, "ndim", 2) == 1:
        return given.reshape(1, -1).tocsr()
    return given if is_csr(given) else None


def require_csr(matrix: Any, name: str) -> Any:
    """Returns the result of `_csr_or_none`. Raises a ValueError that names the argument instead of returning None."""
    ready = _csr_or_none(matrix)
    if ready is None:
        raise ValueError(
            f"{name} must be a SciPy CSR matrix, not {type(matrix).__name__}; convert it with tocsr()")
    return ready


def as_csr(matrix: Any, name: str) -> Any:
    """Converts a sparse matrix to CSR, with a warning if it is a 2-D matrix in another format.

    Raises ValueError if `matrix` is not sparse.
    """
    ready = _csr_or_none(matrix)
    if ready is not None:
        return ready
    if not scipy.sparse.issparse(matrix):
        raise ValueError(f"{name} must be a SciPy sparse matrix, not {type(matrix).__name__}")
    given: Any = matrix
    warnings.warn(f"{name} is in {given.format} format, so it is copied to CSR", ParameterWarning, stacklevel=3)
    return given.tocsr()


def _check_indices(matrix: Any, name: str) -> None:
    """Raises ValueError if the offsets or column indices of a CSR matrix are invalid, which SciPy does not prevent."""
    offsets, columns = matrix.indptr, matrix.indices
    is_right = (len(offsets) == matrix.shape[0] + 1 and offsets[0] == 0 and offsets[-1] <= len(columns)
                and (len(offsets) == 2 or bool((offsets[1:] >= offsets[:-1]).all())) and offsets[-1] >= 0)
    if is_right and len(columns):
        is_right = bool(columns.min() >= 0 and columns.max() < matrix.shape[1])
    if not is_right:
        raise ValueError(f"{name} is corrupt: its indices do not match its shape {matrix.shape}")


def canonical(matrix: Any, name: str) -> Any:
    """Returns a valid CSR matrix with sorted columns and summed duplicates. It is a copy only if that is necessary."""
    _check_indices(matrix, name)
    if not matrix.has_canonical_format:
        matrix = matrix.copy()
        matrix.sum_duplicates()
    return matrix


def to_engine(matrix: Any, name: str, with_values: bool = True, columns: int | None = None) -> SparseRows:
    """Converts a CSR matrix of any index and value type for the engine, with sorted columns and summed duplicates.

    `columns` overrides the number of columns, to make the matrix wider. The row offsets are always copied (8 bytes per
    row). The indices and values are copied only if they are unsorted, have duplicates, or are not int32 and float32.
    """
    matrix = canonical(matrix, name)
    indices = np.ascontiguousarray(matrix.indices, dtype=np.int32).view(np.uint32)
    values = np.ascontiguousarray(matrix.data, dtype=np.float32) if with_values else np.empty(0, dtype=np.float32)
    return SparseRows(matrix.indptr.astype(np.uint64), indices, values, matrix.shape[1] if columns is None else columns)


def as_float32(rows: npt.ArrayLike) -> npt.NDArray[np.float32]:
    """Returns the factors as a contiguous float32 array, which the engine requires."""
    return np.ascontiguousarray(rows, dtype=np.float32)
