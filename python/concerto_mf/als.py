"""Alternating least squares over clicks, in the manner of the library implicit.

A program that was written for `implicit.als.AlternatingLeastSquares` works after changing the import. Rows of a matrix
are users, columns items, and a value says how sure it is that the user likes the item; below 0, that they do not.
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

from . import _engine
from ._progress import bar
from ._ranking import rank
from ._sparse import ParameterWarning, as_csr, floats, require_csr, to_engine

__all__ = ["AlternatingLeastSquares", "ModelFitError", "ParameterWarning", "calculate_loss"]

Factors = npt.NDArray[np.floating[Any]]
Lists = tuple[npt.NDArray[np.int32], npt.NDArray[np.float32]]
Callback = Callable[[int, float, float | None], None]

_SAVED = ("factors", "regularization", "alpha", "use_native", "use_cg", "cg_steps", "iterations",
          "calculate_training_loss", "num_threads", "random_state")


class ModelFitError(ValueError):
    """A matrix or settings from which no finite factors come."""


_FEW = 16  # rows that are solved here, with the products of all rows that are kept


class AlternatingLeastSquares:
    """Factors of users and items that score what a user may like.

    Source: Hu, Koren and Volinsky 2008; solved by conjugate gradient as in Takacs, Pilaszy and Tikk 2011.

    Args:
        factors: how many a user and an item have.
        regularization: penalty of each factor's square.
        alpha: confidences are the values of the matrix times this.
        dtype: of the arrays of factors. The engine computes in float32.
        use_native: has no effect; the engine always computes.
        use_cg: a few steps of conjugate gradient for each row, rather than its exact solution.
        use_gpu: has to be False.
        iterations: how often all users and all items are solved.
        calculate_training_loss: measure the loss after each iteration.
        num_threads: 0 for every processor that this process may use, within its CPU quota.
        random_state: a seed, or a generator of NumPy, for the first factors.

    Attributes:
        user_factors, item_factors: arrays of shape (users, factors) and (items, factors); None before `fit`.
    """

    def __init__(self, factors: int = 100, regularization: float = 0.01, alpha: float = 1.0,
                 dtype: npt.DTypeLike = np.float32, use_native: bool = True, use_cg: bool = True, use_gpu: bool = False,
                 iterations: int = 15, calculate_training_loss: bool = False, num_threads: int = 0,
                 random_state: Any = None) -> None:
        if use_gpu:
            raise ValueError("use_gpu: this package computes on the processor")
        self.factors = factors
        self.regularization = regularization
        self.alpha = alpha
        self.dtype = np.dtype(dtype)
        if not np.issubdtype(self.dtype, np.floating):
            raise TypeError(f"dtype is to be of floating point, not {self.dtype}")
        self.use_native = use_native
        self.use_cg = use_cg
        self.cg_steps = 3
        self.iterations = iterations
        self.calculate_training_loss = calculate_training_loss
        self.num_threads = num_threads
        self.random_state = random_state
        self.fit_callback: Callback | None = None
        self.user_factors: Any = None
        self.item_factors: Any = None
        self._XtX: Any = None  # products of all rows, kept until the factors change; named as in implicit
        self._YtY: Any = None

    # -- training --

    def fit(self, user_items: Any, show_progress: bool = True, callback: Callback | None = None) -> None:
        """Trains on a sparse matrix of shape (users, items).

        Goes on from the factors that are there, if there are any. Ctrl-C ends it and leaves the factors as they were,
        or as the last callback found them.

        Args:
            user_items: CSR without a copy; other formats with a warning.
            show_progress: a bar by tqdm, where that is installed.
            callback: called after each iteration with its number, its seconds and the loss or None; it finds the
                factors of that iteration in the model.
        """
        matrix = as_csr(user_items, "user_items")
        if not np.isfinite(matrix.data).all():
            raise ModelFitError("user_items has values that are no finite numbers")
        settings = self._settings()
        users, items = self._first_factors(matrix.shape)
        alternation = _engine.Alternation(to_engine(matrix, "user_items"), users, items, settings)
        callback = callback or self.fit_callback
        loss: float | None = None
        with bar(self.iterations, show_progress) as shown:
            for iteration in range(self.iterations):
                begin = time.perf_counter()
                alternation.sweep()
                shown.update(1)
                if self.calculate_training_loss:
                    loss = alternation.loss()
                    shown.set_postfix({"loss": loss})
                if callback is not None:
                    self._take_factors(alternation)  # so that it can measure the model
                    callback(iteration, time.perf_counter() - begin, loss)
        self._take_factors(alternation)

    def recalculate_user(self, userid: Any, user_items: Any) -> Any:
        """Exact factors of users from their rows, with the items as they are. Nothing is stored.

        Returns an array of shape (factors,) for one id, else (users, factors).
        """
        return self._solve(userid, user_items, "item_factors", "user_items")

    def recalculate_item(self, itemid: Any, item_users: Any) -> Any:
        """The same of items, from a matrix with a row of users for each."""
        return self._solve(itemid, item_users, "user_factors", "item_users")

    def partial_fit_users(self, userids: Sequence[int], user_items: Any) -> None:
        """Stores `recalculate_user` of these users, also of new ones behind the last."""
        self.user_factors = self._with_rows(self.user_factors, userids, self.recalculate_user(userids, user_items))
        self._XtX = None

    def partial_fit_items(self, itemids: Sequence[int], item_users: Any) -> None:
        """The same of items."""
        self.item_factors = self._with_rows(self.item_factors, itemids, self.recalculate_item(itemids, item_users))
        self._YtY = None

    # -- answers --

    def recommend(self, userid: Any, user_items: Any, N: int = 10,  # noqa: N803, as implicit has it
                  filter_already_liked_items: bool = True, filter_items: Any = None, recalculate_user: bool = False,
                  items: Any = None) -> Lists:
        """The best items of one user or of many.

        Args:
            userid: an id, or an array of them.
            user_items: a CSR matrix with a row for each id, in that order.
            N: the length of a list.
            filter_already_liked_items: what the rows have stands last, with the lowest score.
            filter_items: so do these, for all.
            recalculate_user: factors are solved from the rows, rather than taken from the model.
            items: rank only these.

        Returns:
            ids and scores, the highest first: arrays of shape (N,), or (users, N). Places for which there is no item
            have id and score 0.
        """
        self._fitted()
        rows = None
        if filter_already_liked_items or recalculate_user:
            rows = self._rows_for(userid, user_items, "user_items")
        factors = (self.recalculate_user(userid, rows) if recalculate_user
                   else _take(self.user_factors, userid, "userid"))
        seen = rows if filter_already_liked_items else None
        return rank(factors, self.item_factors, _count(N), seen, filter_items, items, "items", False, self.num_threads)

    def similar_items(self, itemid: Any, N: int = 10, recalculate_item: bool = False,  # noqa: N803
                      item_users: Any = None, filter_items: Any = None, items: Any = None) -> Lists:
        """Items whose factors point in the most similar direction, with cosines; the item itself is first."""
        self._fitted()
        factors = (self.recalculate_item(itemid, item_users) if recalculate_item
                   else _take(self.item_factors, itemid, "itemid"))
        return rank(factors, self.item_factors, _count(N), None, filter_items, items, "items", True, self.num_threads)

    def similar_users(self, userid: Any, N: int = 10, filter_users: Any = None,  # noqa: N803
                      users: Any = None) -> Lists:
        """The same of users."""
        self._fitted()
        factors = _take(self.user_factors, userid, "userid")
        return rank(factors, self.user_factors, _count(N), None, filter_users, users, "users", True, self.num_threads)

    def explain(self, userid: int, user_items: Any, itemid: int, user_weights: Any = None,
                N: int = 10) -> tuple[float, list[tuple[int, float]], Any]:  # noqa: N803
        """What each entry of a user adds to the score of an item.

        Args:
            user_items: the whole matrix, of which the row `userid` is read.
            user_weights: the third value of an earlier call for this user, which saves most of the work.

        Returns:
            The score of the exactly solved user, the N items that add most with what they add, and the weights.
        """
        self._fitted()
        matrix = require_csr(user_items, "user_items")
        if not 0 <= userid < matrix.shape[0]:
            raise IndexError(f"userid: user_items has no row {userid}; give the whole matrix")
        _check_ids(itemid, self.item_factors.shape[0], "itemid")
        row = slice(matrix.indptr[userid], matrix.indptr[userid + 1])
        liked = matrix.indices[row]
        _check_ids(liked, self.item_factors.shape[0], "user_items")
        confidence = self.alpha * matrix.data[row].astype(np.float64)
        factors = self.item_factors[liked].astype(np.float64)
        if user_weights is None:
            user_weights = scipy.linalg.cho_factor(self._system("item_factors", factors, confidence))
        direction = scipy.linalg.cho_solve(user_weights, self.item_factors[itemid].astype(np.float64))
        added = np.where(confidence > 0, confidence, 0.0) * (factors @ direction)
        order = np.argsort(-added, kind="stable")
        parts = [(int(liked[place]), float(added[place])) for place in order if confidence[place] >= 0][:N]
        return float(added.sum()), parts, user_weights

    def recommend_all(self, user_items: Any, N: int = 10,  # noqa: N803
                      filter_already_liked_items: bool = True, filter_items: Any = None) -> npt.NDArray[np.int32]:
        """Ids alone, for the users of all rows."""
        users = np.arange(user_items.shape[0])
        return self.recommend(users, user_items, N, filter_already_liked_items, filter_items)[0]

    @property
    def user_norms(self) -> Any:
        """Length of each user's factors; 1e-10 for none."""
        return _lengths(self._fitted().user_factors)

    @property
    def item_norms(self) -> Any:
        """The same of items."""
        return _lengths(self._fitted().item_factors)

    # -- keeping --

    def save(self, fileobj_or_path: str | os.PathLike[str] | io.BufferedIOBase) -> None:
        """Writes an .npz file that `load` reads, and implicit too."""
        kept: dict[str, Any] = {name: getattr(self, name) for name in _SAVED}
        if not isinstance(self.random_state, int):
            del kept["random_state"]  # a generator is no part of a model
        kept |= {"dtype": self.dtype.name, "user_factors": self.user_factors, "item_factors": self.item_factors}
        np.savez(fileobj_or_path, **{name: value for name, value in kept.items() if value is not None})

    @classmethod
    def load(cls, fileobj_or_path: str | os.PathLike[str] | io.BufferedIOBase) -> AlternatingLeastSquares:
        """A model that `save` wrote, here or in implicit."""
        model = cls()
        with np.load(fileobj_or_path, allow_pickle=False) as kept:
            for name, value in kept.items():
                setattr(model, name, value if value.ndim else value.item())
        model.dtype = np.dtype(model.dtype)
        return model

    # -- within --

    def _take_factors(self, alternation: _engine.Alternation) -> None:
        users, items = alternation.users(), alternation.items()
        if not (np.isfinite(users).all() and np.isfinite(items).all()):
            raise ModelFitError("factors are no longer finite; raise regularization, or lower the values of user_items")
        self.user_factors = users.astype(self.dtype, copy=False)
        self.item_factors = items.astype(self.dtype, copy=False)
        self._XtX = self._YtY = None

    def _settings(self, cg_steps: int | None = None) -> _engine.Settings:
        steps = (self.cg_steps if self.use_cg else 0) if cg_steps is None else cg_steps
        for name, least in (("regularization", 0.0), ("alpha", 0.0)):
            value = float(getattr(self, name))
            if not (np.isfinite(value) and value >= least):
                raise ValueError(f"{name} is to be a number of at least {least:g}, not {value}")
        if not 0 <= int(self.num_threads) <= 1024:
            raise ValueError(f"num_threads is to be from 0 to 1024, not {self.num_threads}")
        return _engine.Settings(float(self.regularization), float(self.alpha), steps, int(self.num_threads))

    def _system(self, side: str, factors: Factors, confidence: Any) -> Any:
        """The matrix whose inverse gives a row's factors from its entries, in double."""
        kept = "_YtY" if side == "item_factors" else "_XtX"
        if getattr(self, kept) is None:
            table = getattr(self, side)
            setattr(self, kept, (table.T @ table).astype(np.float64))
        system = getattr(self, kept) + self.regularization * np.eye(factors.shape[1])
        return system + (factors.T * (np.abs(confidence) - 1.0)) @ factors

    def _fitted(self) -> AlternatingLeastSquares:
        if self.user_factors is None or self.item_factors is None:
            raise ValueError("this model is not trained yet; call fit first")
        return self

    def _first_factors(self, shape: tuple[int, int]) -> tuple[npt.NDArray[np.float32], npt.NDArray[np.float32]]:
        """Those that are there, or small random ones."""
        if int(self.factors) < 1:
            raise ValueError(f"factors is to be at least 1, not {self.factors}")
        state = self.random_state
        if isinstance(state, np.random.RandomState):
            draw = np.random.default_rng(state.randint(2**31))
        else:
            draw = np.random.default_rng(state)
        found = []
        for name, count in (("user_factors", shape[0]), ("item_factors", shape[1])):
            known = getattr(self, name)
            if known is None:
                known = draw.random((count, self.factors), dtype=np.float32) * np.float32(0.01)
            elif known.shape != (count, self.factors):
                raise ValueError(f"user_items has the shape {shape}, but {name} of this model {known.shape}; "
                                 "set user_factors and item_factors to None to begin anew")
            found.append(floats(known))
        return found[0], found[1]

    def _rows_for(self, ids: Any, matrix: Any, name: str) -> Any:
        rows = require_csr(matrix, name)
        count = 1 if np.ndim(ids) == 0 else len(ids)
        if rows.shape[0] != count:
            raise ValueError(f"{name} has {rows.shape[0]} rows for {count} ids; give a row for each, such as "
                             f"{name}[ids]")
        return rows

    def _solve(self, ids: Any, matrix: Any, side: str, name: str) -> Any:
        fixed = getattr(self._fitted(), side)
        rows = self._rows_for(ids, as_csr(matrix, name), name)
        if rows.shape[1] > fixed.shape[0]:
            raise ValueError(f"{name} has {rows.shape[1]} columns, but the model knows {fixed.shape[0]}")
        solved = self._solve_few(rows, side, name) if rows.shape[0] <= _FEW else None
        if solved is None:
            solved = _engine.solve_rows(to_engine(rows, name, columns=fixed.shape[0]), floats(fixed), self._settings(0))
        solved = solved.astype(self.dtype, copy=False)
        return solved[0] if np.ndim(ids) == 0 else solved

    def _solve_few(self, rows: Any, side: str, name: str) -> Any:
        """By NumPy; None where a system has no exact solution, of which the engine finds one that is small."""
        to_engine(rows, name)  # which checks them
        table = getattr(self, side)
        solved = np.zeros((rows.shape[0], table.shape[1]))
        for row in range(rows.shape[0]):
            part = slice(rows.indptr[row], rows.indptr[row + 1])
            factors = table[rows.indices[part]].astype(np.float64)
            confidence = self.alpha * rows.data[part].astype(np.float64)
            if not (confidence > 0).any():
                continue
            try:
                weights = scipy.linalg.cho_factor(self._system(side, factors, confidence))
            except np.linalg.LinAlgError:
                return None
            solved[row] = scipy.linalg.cho_solve(weights, factors.T @ np.where(confidence > 0, confidence, 0.0))
        return solved if np.isfinite(solved).all() else None

    def _with_rows(self, factors: Factors, ids: Sequence[int], rows: Factors) -> Factors:
        if np.min(ids) < 0:
            raise IndexError("ids are numbers from 0")
        last = int(np.max(ids))
        if last >= factors.shape[0]:
            more = np.zeros((last + 1 - factors.shape[0], factors.shape[1]), dtype=self.dtype)
            factors = np.concatenate([factors, more])
        factors[np.asarray(ids)] = rows
        return factors


def calculate_loss(user_items: Any, user_factors: npt.ArrayLike, item_factors: npt.ArrayLike, regularization: float,
                   num_threads: int = 0) -> float:
    """The weighted squared error of all pairs, with the penalty, over the sum of their confidences.

    Costs a pass over the entries and factors^2 for each user and item.
    """
    matrix = as_csr(user_items, "user_items")
    users, items = floats(user_factors), floats(item_factors)
    if (len(users), len(items)) != matrix.shape or users.shape[1] != items.shape[1]:
        raise ValueError(f"factors of the shapes {users.shape} and {items.shape} do not fit user_items, {matrix.shape}")
    settings = _engine.Settings(float(regularization), 1.0, 0, num_threads)
    return _engine.Alternation(to_engine(matrix, "user_items"), users, items, settings).loss()


def _count(count: Any) -> int:
    if count != int(count) or count < 0:
        raise ValueError(f"N is to be a whole number from 0, not {count}")
    return int(count)


def _lengths(factors: Factors) -> Any:
    lengths = np.linalg.norm(factors, axis=1)
    lengths[lengths == 0] = 1e-10
    return lengths


def _check_ids(ids: Any, known: int, name: str) -> None:
    wanted = np.asarray(ids)
    if wanted.size and not np.issubdtype(wanted.dtype, np.integer):
        raise IndexError(f"{name}: ids are whole numbers, not {wanted.dtype}")
    if wanted.size and (wanted.min() < 0 or wanted.max() >= known):
        raise IndexError(f"{name}: the model knows ids from 0 to {known - 1}")


def _take(factors: Factors, ids: Any, name: str) -> Any:
    """Rows by ids; IndexError that names the argument for those that are not there."""
    _check_ids(ids, factors.shape[0], name)
    return factors[np.asarray(ids)]
