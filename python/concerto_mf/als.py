"""Alternating least squares for implicit feedback, compatible with the `implicit` library.

To port a program from `implicit.als.AlternatingLeastSquares`, change only the import. Matrices have a row for
each user and a column for each item, and ids are row or column indices. A positive value is the confidence that the
user likes the item, and a negative value is the confidence that the user dislikes it.

The module also exports `ParameterWarning`, which is issued if a sparse matrix has to be converted to CSR.
"""

from __future__ import annotations

import io
import os
import time
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import numpy.typing as npt
import scipy.linalg

from . import _als_helpers as helpers
from . import _engine
from ._model_helpers import list_length
from ._progress import progress_bar
from ._ranking import rank
from ._sparse import ParameterWarning, as_csr, as_float32, canonical, require_csr, to_engine

__all__ = ["AlternatingLeastSquares", "ModelFitError", "ParameterWarning", "calculate_loss"]

Factors = npt.NDArray[np.floating[Any]]
Lists = tuple[npt.NDArray[np.int32], npt.NDArray[np.float32]]
Callback = Callable[[int, float, float | None], None]

_SAVED_PARAMETERS = ("factors", "regularization", "alpha", "use_native", "use_cg", "cg_steps", "iterations",
                     "calculate_training_loss", "num_threads", "random_state")


class ModelFitError(ValueError):
    """Raised if the training matrix or the trained factors contain NaN or infinite values."""


_MAX_NUMPY_ROWS = 16  # Up to this many rows are solved with NumPy and the cached Gram matrix, not by the engine.


class AlternatingLeastSquares:
    """Implicit ALS (Hu, Koren and Volinsky, 2008) with a conjugate gradient solver (Takacs, Pilaszy and Tikk, 2011).

    Parameters
    ----------
    factors : int, default=100
        The number of factors.
    regularization : float, default=0.01
        The L2 penalty on the factors.
    alpha : float, default=1.0
        The confidence of an interaction is its value times `alpha`. Unobserved pairs have a confidence of 1.
    dtype : floating-point data type, default=numpy.float32
        The type of the factor arrays. The engine always computes in float32.
    use_native : bool, default=True
        Ignored; accepted for compatibility with `implicit`.
    use_cg : bool, default=True
        If True, update each factor vector with `cg_steps` conjugate gradient steps. If False, use an exact solver.
    use_gpu : bool, default=False
        Whether `fit` runs on an NVIDIA GPU, which needs `concerto-mf[gpu]`. The factors are NumPy arrays either way.
    iterations : int, default=15
        The number of ALS iterations. Each one updates all user factors and then all item factors.
    calculate_training_loss : bool, default=False
        Whether to compute the loss after each iteration, for the progress bar and the callback.
    num_threads : int, default=0
        The number of threads, at most 1024. 0 uses all CPU cores that the process may run on, within its CPU quota.
    random_state : int, numpy.random.Generator, numpy.random.RandomState or None, default=None
        The seed or generator for the initial factors.

    Attributes
    ----------
    user_factors : ndarray of shape (n_users, factors)
        The user factors, or None before `fit`.
    item_factors : ndarray of shape (n_items, factors)
        The item factors, or None before `fit`.
    cg_steps : int
        The number of conjugate gradient steps for each row, initially 3.
    fit_callback : callable or None
        The callback that `fit` uses if none is passed, initially None.

    Examples
    --------
    >>> from scipy.sparse import csr_matrix
    >>> clicks = csr_matrix([[1, 0, 0, 0], [1, 1, 0, 0], [0, 0, 1, 1], [0, 0, 1, 0]])
    >>> model = AlternatingLeastSquares(factors=2, random_state=1)
    >>> model.fit(clicks, show_progress=False)
    >>> ids, scores = model.recommend(0, clicks[0], N=1)
    >>> ids.tolist()
    [1]
    >>> ids, scores = model.recommend([0, 3], clicks[[0, 3]], N=1)
    >>> ids.tolist()
    [[1], [3]]
    """

    def __init__(self, factors: int = 100, regularization: float = 0.01, alpha: float = 1.0,
                 dtype: npt.DTypeLike = np.float32, use_native: bool = True, use_cg: bool = True, use_gpu: bool = False,
                 iterations: int = 15, calculate_training_loss: bool = False, num_threads: int = 0,
                 random_state: Any = None) -> None:
        self.factors = factors
        self.regularization = regularization
        self.alpha = alpha
        self.dtype = np.dtype(dtype)
        if not np.issubdtype(self.dtype, np.floating):
            raise TypeError(f"dtype must be a floating-point type, not {self.dtype}")
        self.use_native = use_native
        self.use_cg = use_cg
        self.use_gpu = use_gpu
        self.cg_steps = 3
        self.iterations = iterations
        self.calculate_training_loss = calculate_training_loss
        self.num_threads = num_threads
        self.random_state = random_state
        self.fit_callback: Callback | None = None
        self.user_factors: Any = None
        self.item_factors: Any = None
        self._XtX: Any = None  # The Gram matrices, cached until a method changes the factors. Named as in `implicit`.
        self._YtY: Any = None

    # -- training --

    def fit(self, user_items: Any, show_progress: bool = True, callback: Callback | None = None) -> None:
        """Train the model, continuing from its current factors if it has any.

        After Ctrl-C, the model has the factors that the last callback saw. If no callback ran, the model is unchanged.

        Parameters
        ----------
        user_items : sparse matrix of shape (n_users, n_items)
            The confidence values. A CSR matrix with sorted int32 indices and float32 values is not copied. Other
            sparse formats are converted with a `ParameterWarning`.
        show_progress : bool, default=True
            Whether to show a progress bar. Has no effect unless `tqdm` is installed.
        callback : callable or None, default=None
            Called as `callback(iteration, seconds, loss)` after each iteration, once the factors have been updated.
            `iteration` starts at 0, and `loss` is None unless `calculate_training_loss` is set.

        Raises
        ------
        ModelFitError
            If `user_items` or the trained factors contain NaN or infinite values.
        ValueError
            If a parameter is invalid, or if the shape of `user_items` does not match the current factors.
        """
        matrix = as_csr(user_items, "user_items")
        if not np.isfinite(matrix.data).all():
            raise ModelFitError("user_items contains NaN or infinite values")
        settings = self._settings()
        users, items = helpers.initial_factors(self, matrix.shape)
        callback = callback or self.fit_callback
        iterations = iter(range(self.iterations))
        begin = time.perf_counter()
        with progress_bar(self.iterations, show_progress) as shown:
            def on_iteration(loss: float | None, factors: tuple[Factors, Factors] | None) -> None:
                nonlocal begin
                shown.update(1)
                if loss is not None:
                    shown.set_postfix({"loss": loss})
                if callback is not None and factors is not None:
                    self._set_factors(*factors)  # The callback may evaluate the model.
                    callback(next(iterations), time.perf_counter() - begin, loss)
                begin = time.perf_counter()
            if self.iterations > 0 and min(matrix.shape) > 0:
                with helpers.translate_errors(ModelFitError):
                    users, items = _engine.alternate(to_engine(matrix, "user_items"), users, items, settings,
                                                     self.iterations, bool(self.calculate_training_loss),
                                                     callback is not None, on_iteration)
        self._set_factors(users, items)

    def recalculate_user(self, userid: Any, user_items: Any) -> Any:
        """Solve exactly for user factors with the item factors fixed (fold-in). The model does not change.

        Parameters
        ----------
        userid : int or array-like of shape (n_queries,)
            The user ids. Only the number of ids is used, so the model need not know them.
        user_items : sparse matrix of shape (n_queries, n_items)
            One row of interactions for each id.

        Returns
        -------
        factors : ndarray of shape (factors,) or (n_queries, factors)
            The factors of one user or of each user.
        """
        return self._solve(userid, user_items, "item_factors", "user_items")

    def recalculate_item(self, itemid: Any, item_users: Any) -> Any:
        """Solve exactly for item factors with the user factors fixed (fold-in). The model does not change.

        Parameters
        ----------
        itemid : int or array-like of shape (n_queries,)
            The item ids. Only the number of ids is used, so the model need not know them.
        item_users : sparse matrix of shape (n_queries, n_users)
            One row of interactions for each id.

        Returns
        -------
        factors : ndarray of shape (factors,) or (n_queries, factors)
            The factors of one item or of each item.
        """
        return self._solve(itemid, item_users, "user_factors", "item_users")

    def partial_fit_users(self, userids: Sequence[int], user_items: Any) -> None:
        """Recalculate and store the factors of some users, with the item factors fixed.

        Parameters
        ----------
        userids : array-like of shape (n_queries,)
            The user ids. For a new, larger id, `user_factors` grows. Any gap is filled with rows of zeros.
        user_items : sparse matrix of shape (n_queries, n_items)
            One row of interactions for each id.
        """
        self.user_factors = helpers.store_rows(self.user_factors, userids, self.recalculate_user(userids, user_items))
        self._XtX = None

    def partial_fit_items(self, itemids: Sequence[int], item_users: Any) -> None:
        """Recalculate and store the factors of some items, with the user factors fixed.

        Parameters
        ----------
        itemids : array-like of shape (n_queries,)
            The item ids. For a new, larger id, `item_factors` grows. Any gap is filled with rows of zeros.
        item_users : sparse matrix of shape (n_queries, n_users)
            One row of interactions for each id.
        """
        self.item_factors = helpers.store_rows(self.item_factors, itemids, self.recalculate_item(itemids, item_users))
        self._YtY = None

    # -- queries --

    def recommend(self, userid: Any, user_items: Any, N: int = 10,  # noqa: N803, named as in implicit
                  filter_already_liked_items: bool = True, filter_items: Any = None, recalculate_user: bool = False,
                  items: Any = None) -> Lists:
        """Recommend the top items to one user or a batch of users.

        As in `implicit`, filtered items get the lowest float32 score. They still appear if too few other items remain.

        Parameters
        ----------
        userid : int or array-like of shape (n_queries,)
            The user ids. An id out of range raises `IndexError`, unless `recalculate_user` is set.
        user_items : CSR matrix of shape (n_queries, n_items)
            One row for each id, in the same order. Needed only for `filter_already_liked_items` or `recalculate_user`.
        N : int, default=10
            The number of items for each user. If `items` is given, `N` is capped at the number of candidates.
        filter_already_liked_items : bool, default=True
            Whether to filter out the items in the user's row of `user_items`.
        filter_items : array-like or None, default=None
            Items to filter out for all users, as ids or a boolean mask.
        recalculate_user : bool, default=False
            Whether to compute the user factors from `user_items` instead of using the stored ones.
        items : array-like or None, default=None
            The candidate items, as ids or a boolean mask. Cannot be combined with `filter_items`.

        Returns
        -------
        ids : ndarray of int of shape (N,) or (n_queries, N)
            The item ids, sorted by descending score. Padded with 0 if the model has fewer than `N` items.
        scores : ndarray of float32, with the shape of `ids`
            The scores, padded with 0.
        """
        self._fitted()
        rows = None
        if filter_already_liked_items or recalculate_user:
            rows = self._checked_rows(userid, user_items, "user_items")
        factors = (self.recalculate_user(userid, rows) if recalculate_user
                   else helpers.take_rows(self.user_factors, userid, "userid"))
        seen = rows if filter_already_liked_items else None
        count = list_length(N, "N")
        return rank(factors, self.item_factors, count, seen, filter_items, items, "items", False, self.num_threads)

    def similar_items(self, itemid: Any, N: int = 10, recalculate_item: bool = False,  # noqa: N803
                      item_users: Any = None, filter_items: Any = None, items: Any = None) -> Lists:
        """Find the items with the highest cosine similarity to one item or a batch of items.

        Parameters
        ----------
        itemid : int or array-like of shape (n_queries,)
            The item ids.
        N : int, default=10
            The number of results for each item.
        recalculate_item : bool, default=False
            Whether to compute the factors of `itemid` from `item_users` instead of using the stored ones.
        item_users : sparse matrix of shape (n_queries, n_users) or None, default=None
            One row of interactions for each id. Required if `recalculate_item` is set.
        filter_items : array-like of int or None, default=None
            Items to filter out, as in `recommend`.
        items : array-like or None, default=None
            The candidate items, as ids or a boolean mask. Cannot be combined with `filter_items`.

        Returns
        -------
        ids : ndarray of int of shape (N,) or (n_queries, N)
            The item ids, most similar first. The item itself is included, and is normally first.
        scores : ndarray of float32, with the shape of `ids`
            The cosine similarities.
        """
        self._fitted()
        factors = (self.recalculate_item(itemid, item_users) if recalculate_item
                   else helpers.take_rows(self.item_factors, itemid, "itemid"))
        count = list_length(N, "N")
        return rank(factors, self.item_factors, count, None, filter_items, items, "items", True, self.num_threads)

    def similar_users(self, userid: Any, N: int = 10, filter_users: Any = None,  # noqa: N803
                      users: Any = None) -> Lists:
        """Find the users with the highest cosine similarity to one user or a batch of users.

        Parameters
        ----------
        userid : int or array-like of shape (n_queries,)
            The user ids.
        N : int, default=10
            The number of results for each user.
        filter_users : array-like of int or None, default=None
            Users to filter out. They get the lowest float32 score.
        users : array-like or None, default=None
            The candidate users, as ids or a boolean mask. Cannot be combined with `filter_users`.

        Returns
        -------
        ids : ndarray of int of shape (N,) or (n_queries, N)
            The user ids, most similar first. The user itself is included, and is normally first.
        scores : ndarray of float32, with the shape of `ids`
            The cosine similarities.
        """
        self._fitted()
        factors = helpers.take_rows(self.user_factors, userid, "userid")
        count = list_length(N, "N")
        return rank(factors, self.user_factors, count, None, filter_users, users, "users", True, self.num_threads)

    def explain(self, userid: int, user_items: Any, itemid: int, user_weights: Any = None,
                N: int = 10) -> tuple[float, list[tuple[int, float]], Any]:  # noqa: N803
        """Compute how much each interaction of a user contributes to the score of an item.

        Parameters
        ----------
        userid : int
            The user id.
        user_items : CSR matrix of shape (n_users, n_items)
            The interactions of all users. Only the row `userid` is read.
        itemid : int
            The id of the item whose score is explained.
        user_weights : tuple or None, default=None
            The `user_weights` that an earlier call returned for this user. Reusing them saves most of the computation.
        N : int, default=10
            The maximum number of contributions.

        Returns
        -------
        score : float
            The score of the item, with the user's factors computed exactly from their row of `user_items`.
        contributions : list of tuple
            `(itemid, contribution)` pairs, largest first. Items with a negative value in `user_items` are omitted.
        user_weights : tuple
            The Cholesky factorization of the user's linear system.
        """
        self._fitted()
        matrix = require_csr(user_items, "user_items")
        if not 0 <= userid < matrix.shape[0]:
            raise IndexError(f"userid: user_items has no row {userid}; pass the whole matrix")
        helpers.check_ids(itemid, self.item_factors.shape[0], "itemid")
        row = canonical(matrix[userid:userid + 1], "user_items")
        liked = row.indices
        helpers.check_ids(liked, self.item_factors.shape[0], "user_items")
        confidence = self.alpha * row.data.astype(np.float64)
        factors = self.item_factors[liked].astype(np.float64)
        if user_weights is None:
            user_weights = scipy.linalg.cho_factor(self._system_matrix("item_factors", factors, confidence))
        direction = scipy.linalg.cho_solve(user_weights, self.item_factors[itemid].astype(np.float64))
        added = np.where(confidence > 0, confidence, 0.0) * (factors @ direction)
        order = np.argsort(-added, kind="stable")
        parts = [(int(liked[place]), float(added[place])) for place in order if confidence[place] >= 0][:N]
        return float(added.sum()), parts, user_weights

    def recommend_all(self, user_items: Any, N: int = 10, recalculate_user: bool = False,  # noqa: N803
                      filter_already_liked_items: bool = True, filter_items: Any = None,
                      users_items_offset: int = 0) -> npt.NDArray[np.int32]:
        """Recommend the top items to every user in a matrix.

        Parameters
        ----------
        user_items : CSR matrix of shape (n_users, n_items)
            The interactions. Row `i` belongs to user `i + users_items_offset`.
        N : int, default=10
            The number of items for each user.
        recalculate_user : bool, default=False
            Whether to compute the user factors from `user_items`.
        filter_already_liked_items : bool, default=True
            Whether to filter out the items in the user's row.
        filter_items : array-like of int or None, default=None
            Items to filter out for all users.
        users_items_offset : int, default=0
            The id of the user in the first row.

        Returns
        -------
        ids : ndarray of int32 of shape (n_users, N)
            The item ids, sorted by descending score.
        """
        users = np.arange(user_items.shape[0]) + users_items_offset
        return self.recommend(users, user_items, N, filter_already_liked_items, filter_items, recalculate_user)[0]

    def rank_items(self, userid: Any, user_items: Any, selected_items: Any, recalculate_user: bool = False) -> Lists:
        """Return the ids and scores of the best ten of `selected_items`, including items that the user has seen.

        Parameters
        ----------
        userid : int or array-like of shape (n_queries,)
            The user ids.
        user_items : CSR matrix of shape (n_queries, n_items)
            One row of interactions for each id.
        selected_items : array-like of int
            The items to rank.
        recalculate_user : bool, default=False
            Whether to compute the user factors from `user_items`.
        """
        return self.recommend(userid, user_items, filter_already_liked_items=False, recalculate_user=recalculate_user,
                              items=selected_items)

    @property
    def YtY(self) -> Any:  # noqa: N802, named as in implicit
        """The Gram matrix of the item factors, of shape (factors, factors)."""
        return self._fitted().item_factors.T @ self.item_factors

    @property
    def XtX(self) -> Any:  # noqa: N802
        """The Gram matrix of the user factors, of shape (factors, factors)."""
        return self._fitted().user_factors.T @ self.user_factors

    @property
    def user_norms(self) -> Any:
        """The L2 norm of each user's factors, of shape (n_users,). A norm of 0 is replaced by 1e-10."""
        return helpers.norms(self._fitted().user_factors)

    @property
    def item_norms(self) -> Any:
        """The L2 norm of each item's factors, of shape (n_items,). A norm of 0 is replaced by 1e-10."""
        return helpers.norms(self._fitted().item_factors)

    # -- saving and loading --

    def save(self, fileobj_or_path: str | os.PathLike[str] | io.BufferedIOBase) -> None:
        """Write the factors and the parameters to an .npz file that `load` and `implicit` can read.

        Parameters
        ----------
        fileobj_or_path : str, path-like or binary file
            The destination. The suffix ".npz" is appended to a path that lacks it.
        """
        kept: dict[str, Any] = {name: getattr(self, name) for name in _SAVED_PARAMETERS}
        if not isinstance(self.random_state, int):
            del kept["random_state"]  # Only an integer seed can be saved.
        kept |= {"dtype": self.dtype.name, "user_factors": self.user_factors, "item_factors": self.item_factors}
        np.savez(fileobj_or_path, **{name: value for name, value in kept.items() if value is not None})

    @classmethod
    def load(cls, fileobj_or_path: str | os.PathLike[str] | io.BufferedIOBase) -> AlternatingLeastSquares:
        """Read a model that this class or `implicit` saved.

        Parameters
        ----------
        fileobj_or_path : str, path-like or binary file
            The .npz file. As in `save`, a path may omit the suffix.

        Returns
        -------
        model : AlternatingLeastSquares
            The model with its factors and parameters.
        """
        if isinstance(fileobj_or_path, (str, os.PathLike)) and not os.fspath(fileobj_or_path).endswith(".npz"):
            with_suffix = os.fspath(fileobj_or_path) + ".npz"
            fileobj_or_path = fileobj_or_path if os.path.isfile(fileobj_or_path) else with_suffix
        model = cls()
        with np.load(fileobj_or_path, allow_pickle=False) as kept:
            for name, value in kept.items():
                setattr(model, name, value if value.ndim else value.item())
        model.dtype = np.dtype(model.dtype)
        return model

    # -- private methods --

    def _set_factors(self, users: Factors, items: Factors) -> None:
        self.user_factors = users.astype(self.dtype, copy=False)
        self.item_factors = items.astype(self.dtype, copy=False)
        self._XtX = self._YtY = None

    def _settings(self, cg_steps: int | None = None) -> _engine.Settings:
        steps = (self.cg_steps if self.use_cg else 0) if cg_steps is None else cg_steps
        for name, least in (("regularization", 0.0), ("alpha", 0.0)):
            value = float(getattr(self, name))
            if not (np.isfinite(value) and value >= least):
                raise ValueError(f"{name} must be a finite number of at least {least:g}, not {value}")
        if not 0 <= int(self.num_threads) <= 1024:
            raise ValueError(f"num_threads must be between 0 and 1024, not {self.num_threads}")
        return _engine.Settings(float(self.regularization), float(self.alpha), steps, int(self.num_threads),
                                bool(getattr(self, "use_gpu", False)))  # Earlier pickles lack it.

    def _system_matrix(self, side: str, factors: Factors, confidence: Any) -> Any:
        """Returns the float64 matrix of the normal equations for one user or item.

        `side` names the fixed factor matrix, and `factors` are its rows for the interactions of that user or item.
        """
        kept = "_YtY" if side == "item_factors" else "_XtX"
        if getattr(self, kept) is None:
            table = getattr(self, side)
            setattr(self, kept, (table.T @ table).astype(np.float64))
        system = getattr(self, kept) + self.regularization * np.eye(factors.shape[1])
        return system + (factors.T * (np.abs(confidence) - 1.0)) @ factors

    def _fitted(self) -> AlternatingLeastSquares:
        if self.user_factors is None or self.item_factors is None:
            raise ValueError("this model is not fitted yet; call fit first")
        return self

    def _checked_rows(self, ids: Any, matrix: Any, name: str) -> Any:
        rows = require_csr(matrix, name)
        count = 1 if np.ndim(ids) == 0 else len(ids)
        if rows.shape[0] != count:
            raise ValueError(f"{name} has {rows.shape[0]} rows for {count} ids; pass one row for each id, such as "
                             f"{name}[ids]")
        return rows

    def _solve(self, ids: Any, matrix: Any, side: str, name: str) -> Any:
        fixed = getattr(self._fitted(), side)
        rows = self._checked_rows(ids, as_csr(matrix, name), name)
        if rows.shape[1] > fixed.shape[0]:
            raise ValueError(f"{name} has {rows.shape[1]} columns, but the model expects at most {fixed.shape[0]}")
        solved = self._solve_with_numpy(rows, side, name) if rows.shape[0] <= _MAX_NUMPY_ROWS else None
        if solved is None:
            solved = _engine.solve_rows(to_engine(rows, name, columns=fixed.shape[0]), as_float32(fixed),
                                        self._settings(0))
        solved = solved.astype(self.dtype, copy=False)
        return solved[0] if np.ndim(ids) == 0 else solved

    def _solve_with_numpy(self, rows: Any, side: str, name: str) -> Any:
        """Solves a few rows with NumPy. Returns None if a system is singular or a solution is not finite."""
        rows = canonical(rows, name)
        table = getattr(self, side)
        solved = np.zeros((rows.shape[0], table.shape[1]))
        for row in range(rows.shape[0]):
            part = slice(rows.indptr[row], rows.indptr[row + 1])
            factors = table[rows.indices[part]].astype(np.float64)
            confidence = self.alpha * rows.data[part].astype(np.float64)
            if not (confidence > 0).any():
                continue
            try:
                weights = scipy.linalg.cho_factor(self._system_matrix(side, factors, confidence))
            except np.linalg.LinAlgError:
                return None
            solved[row] = scipy.linalg.cho_solve(weights, factors.T @ np.where(confidence > 0, confidence, 0.0))
        return solved if np.isfinite(solved).all() else None


def calculate_loss(user_items: Any, user_factors: npt.ArrayLike, item_factors: npt.ArrayLike, regularization: float,
                   num_threads: int = 0) -> float:
    """Compute the implicit ALS training loss, in O(nnz * factors + (n_users + n_items) * factors^2) time.

    Parameters
    ----------
    user_items : sparse matrix of shape (n_users, n_items)
        The confidence values, already multiplied by `alpha`.
    user_factors : array-like of shape (n_users, factors)
        The user factors.
    item_factors : array-like of shape (n_items, factors)
        The item factors.
    regularization : float
        The L2 penalty on the factors.
    num_threads : int, default=0
        The number of threads. 0 uses all available CPU cores.

    Returns
    -------
    loss : float
        The sum of the L2 penalty and the confidence-weighted squared error of all user-item pairs. This sum is divided
        by the total confidence.

    Examples
    --------
    >>> from scipy.sparse import csr_matrix
    >>> calculate_loss(csr_matrix([[1, 0], [0, 1]]), [[1.0], [0.0]], [[1.0], [0.0]], regularization=0.0)
    0.25
    """
    matrix = as_csr(user_items, "user_items")
    users, items = as_float32(user_factors), as_float32(item_factors)
    if (len(users), len(items)) != matrix.shape or users.shape[1] != items.shape[1]:
        raise ValueError(f"the factors have shapes {users.shape} and {items.shape}, but user_items has {matrix.shape}")
    settings = _engine.Settings(float(regularization), 1.0, 0, num_threads)
    return _engine.mean_loss(to_engine(matrix, "user_items"), users, items, settings)
