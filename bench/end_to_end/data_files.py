"""Data files as arrays, for the jobs that run in a peer's Python."""
import gzip
import pathlib
from typing import Any

import numpy as np
import numpy.typing as npt


def read_columns(path: str, columns: int) -> npt.NDArray[np.float64]:
    """The numbers of a text file as an array of `columns` columns; white space separates them."""
    with gzip.open(path, "rb") if str(path).endswith(".gz") else open(path, "rb") as file:
        return np.array(file.read().split(), dtype=np.float64).reshape(-1, columns)


def read_pairs(path: str, cache: str) -> tuple[npt.NDArray[np.int32], npt.NDArray[np.int32]]:
    """Users and items of a file of positives `user item`, kept as .npy in `cache` for the next time; "": nowhere."""
    kept = pathlib.Path(cache) / (pathlib.Path(path).resolve().as_posix().replace("/", "_") + ".npy")
    pairs = np.load(kept) if cache and kept.exists() else np.loadtxt(path, dtype=np.int32, ndmin=2)
    if cache and not kept.exists():
        np.save(kept, pairs)
    return pairs[:, 0], pairs[:, 1]


def read_clicks(path: str, cache: str, value: float = 1.0) -> Any:
    """The same as a CSR matrix of users and items, with this value for each pair."""
    import scipy.sparse

    users, items = read_pairs(path, cache)
    return scipy.sparse.csr_matrix((np.full(len(users), value, dtype=np.float32), (users, items)))
