"""SciPy's matrices as the engine takes them, without a copy where they allow it."""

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
    """`matrix` if it is in the CSR format; a row taken of a sparse array, which has one dimension, as a matrix of one
    row; None for all else.
    """
    given: Any = matrix
    if scipy.sparse.issparse(matrix) and getattr(matrix, "ndim", 2) == 1:
        return given.reshape(1, -1).tocsr()
    return given if is_csr(given) else None


def require_csr(matrix: Any, name: str) -> Any:
    """`matrix` if it is in the CSR format, or one row; ValueError that names the argument if not."""
    ready = _csr_or_none(matrix)
    if ready is None:
        raise ValueError(
            f"{name} must be a SciPy CSR matrix, not {type(matrix).__name__}; convert it with tocsr()")
    return ready


def as_csr(matrix: Any, name: str) -> Any:
    """`matrix` in the CSR format, with a warning where that takes a copy. ValueError for what is no sparse matrix."""
    ready = _csr_or_none(matrix)
    if ready is not None:
        return ready
    if not scipy.sparse.issparse(matrix):
        raise ValueError(f"{name} must be a SciPy sparse matrix, not {type(matrix).__name__}")
    given: Any = matrix
    warnings.warn(f"{name} is in {given.format} format, so it is copied to CSR", ParameterWarning, stacklevel=3)
    return given.tocsr()


def _check_indices(matrix: Any, name: str) -> None:
    """SciPy lets matrices be made that point outside of themselves."""
    offsets, columns = matrix.indptr, matrix.indices
    is_right = (len(offsets) == matrix.shape[0] + 1 and offsets[0] == 0 and offsets[-1] <= len(columns)
                and (len(offsets) == 2 or bool((offsets[1:] >= offsets[:-1]).all())) and offsets[-1] >= 0)
    if is_right and len(columns):
        is_right = bool(columns.min() >= 0 and columns.max() < matrix.shape[1])
    if not is_right:
        raise ValueError(f"{name} is corrupt: its indices do not match its shape {matrix.shape}")


def to_engine(matrix: Any, name: str, with_values: bool = True, columns: int | None = None) -> SparseRows:
    """A CSR matrix of any index and value type. Columns ascend in what is passed on; entries of one place are added up.

    `columns`: how many there are, if more than the matrix says. Copies 8 bytes a row, and entries only if their types
    or order are others than the engine's (int32, float32).
    """
    _check_indices(matrix, name)
    if not matrix.has_canonical_format:
        matrix = matrix.copy()
        matrix.sum_duplicates()
    indices = np.ascontiguousarray(matrix.indices, dtype=np.int32).view(np.uint32)
    values = np.ascontiguousarray(matrix.data, dtype=np.float32) if with_values else np.empty(0, dtype=np.float32)
    return SparseRows(matrix.indptr.astype(np.uint64), indices, values, matrix.shape[1] if columns is None else columns)


def as_float32(rows: npt.ArrayLike) -> npt.NDArray[np.float32]:
    """Factors as the engine takes them."""
    return np.ascontiguousarray(rows, dtype=np.float32)
