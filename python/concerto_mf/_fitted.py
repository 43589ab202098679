"""The part of `Factorization` that holds a trained model: its learned attributes, saving, opening and pickling."""

from __future__ import annotations

import copy
import os
from collections.abc import Mapping
from typing import Any, TypeVar

import numpy as np
import numpy.typing as npt

from . import _engine, _model_helpers
from ._metrics import Metrics, metrics_from_engine
from ._settings import chosen_settings, column_settings, layout_settings, opening_settings, restored_parameters

Self = TypeVar("Self", bound="FittedModel")

# The defaults of the parameters that pickles of earlier versions lack.
_OLD_PICKLE_DEFAULTS = {**dict.fromkeys(("loss", "temperature", "balance", "device", "consistency", "checkpoints")),
                        "workers": 1, "events": None, "auto": False}


class NotFittedError(ValueError, AttributeError):
    """Raised if a model is used before it is fitted.

    If scikit-learn is installed, the error is also an instance of `sklearn.exceptions.NotFittedError`.
    """

    def __reduce__(self) -> tuple[Any, ...]:
        return NotFittedError, self.args


NotFittedError.__module__ = "concerto_mf.factorization"


def _not_fitted_type() -> type[NotFittedError]:
    try:
        from sklearn import exceptions  # Imported late, because importing scikit-learn takes a second.
    except ImportError:
        return NotFittedError
    bases = (NotFittedError, exceptions.NotFittedError)
    return type("NotFittedError", bases, {"__module__": NotFittedError.__module__})


class FittedModel:
    """The base class of `Factorization` that holds the engine's model."""

    settings: Mapping[str, Any] | None
    threads: int
    device: str | None
    # Pickles of earlier versions lack most of the following attributes.
    defaults: str | None = "fixed"
    # Whether the user ids and the item ids are integers. Only old pickles set this. If None, the engine is asked.
    _has_numbers: tuple[bool | None, bool | None] = (None, None)
    _layout: Mapping[str, Any] = {}  # The parsing settings that the model remembers.
    _restored_columns: Mapping[str, Any] | None = None
    _history: tuple[dict[str, Any], ...] = ()
    _choices: tuple[str, ...] = ()
    # The test metrics from the workers' report, or from before `add` or `remove`. If None, the engine is asked.
    _metrics: Metrics | None = None
    _frame_library: str | None = None

    @property
    def user_factors_(self) -> npt.NDArray[np.float32]:
        """The user factors: a read-only float32 array of shape (n_users, rank), in the order of `user_ids_`."""
        return self._learned_array("factors", True, self._fitted().factors(True))

    @property
    def item_factors_(self) -> npt.NDArray[np.float32]:
        """The item factors: a read-only float32 array of shape (n_items, rank), in the order of `item_ids_`."""
        return self._learned_array("factors", False, self._fitted().factors(False))

    @property
    def user_biases_(self) -> npt.NDArray[np.float32]:
        """The user biases, of shape (n_users,) in the order of `user_ids_`. Empty if the model has no biases."""
        return self._learned_array("biases", True, self._fitted().biases(True))

    @property
    def item_biases_(self) -> npt.NDArray[np.float32]:
        """The item biases, of shape (n_items,) in the order of `item_ids_`. Empty if the model has no biases."""
        return self._learned_array("biases", False, self._fitted().biases(False))

    @property
    def mean_(self) -> float:
        """The mean of the training ratings, or 0 for implicit feedback and if "model.center" is False."""
        return self._fitted().mean()

    @property
    def metrics_(self) -> Metrics:
        """The test metrics. Empty unless a test set is held out, as with `settings={"data.split.test": 0.1}`."""
        return metrics_from_engine(*self._fitted().test_evaluation()) if self._metrics is None else self._metrics

    @property
    def settings_(self) -> dict[str, Any]:
        """The keys of `data`, `model`, `solver` and `evaluate` with their values, including those chosen by `fit`."""
        return chosen_settings(self._fitted().config())

    @property
    def history_(self) -> list[dict[str, Any]]:
        """A dict for each epoch of `fit`, with "epoch", "seconds", "loss" and metrics such as "validation_rmse"."""
        self._fitted()
        return [dict(epoch) for epoch in self._history]

    @property
    def choices_(self) -> list[str]:
        """A line for each change that `auto=True` tried in `fit`, with its gain on the validation set."""
        self._fitted()
        return list(self._choices)

    @property
    def user_ids_(self) -> npt.NDArray[Any]:
        """The user id of each row of `user_factors_`: a read-only array of shape (n_users,)."""
        return self._learned_array("ids", True, self._ids(True))

    @property
    def item_ids_(self) -> npt.NDArray[Any]:
        """The item id of each row of `item_factors_`: a read-only array of shape (n_items,)."""
        return self._learned_array("ids", False, self._ids(False))

    def user_vectors(self) -> npt.NDArray[np.float32]:
        """Get the query vectors for an inner-product index of `item_vectors`.

        Returns
        -------
        vectors : ndarray of float32 of shape (n_users, rank) or (n_users, rank + 2)
            A new contiguous array, in the order of `user_ids_`. A model with biases has two more columns.
        """
        return self._in_public_order(True, self._fitted().index_vectors(True))

    def item_vectors(self) -> npt.NDArray[np.float32]:
        """Get the items' vectors for an inner-product index, such as FAISS, with the biases folded in.

        Returns
        -------
        vectors : ndarray of float32 of shape (n_items, rank) or (n_items, rank + 2)
            A new contiguous array, in the order of `item_ids_`. Inner products with `user_vectors` rank the items as
            `recommend` does, except that they lack the `own_counts` of a model with repeats. For a model with biases,
            they are the predicted ratings.
        """
        return self._in_public_order(False, self._fitted().index_vectors(False))

    def save(self, path: str | os.PathLike[str], *, tag: str | None = None, keep_seen: bool | None = None) -> None:
        """Atomically write a model directory that `open` and the `concerto` command can read.

        Parameters
        ----------
        path : str or path-like
            The directory. Its parent must exist. Without `tag`, an existing model is replaced.
        tag : str or None, default=None
            If set, add the model to the directory as a version with this name, and make it the current version.
        keep_seen : bool or None, default=None
            Whether to store the interactions with the model, so that seen items are still left out after `open`. None
            uses the setting "output.keep_seen", which is on by default.

        Raises
        ------
        ValueError
            If `tag` is invalid or already exists, or if the directory contains versions and `tag` is None. Also
            if a condition of the setting "output.publish_if" fails; the existing model then stays in place.
        ConflictError
            If this model was updated or warm-started from the one at `path`, and another process has replaced that one
            since. Nothing is written. Open the model again, and repeat the change.
        """
        model, settings = self._fitted(), self.settings or {}
        if keep_seen is None:
            keep_seen = settings.get("output.keep_seen", True) and model.has_seen()
        conditions = settings.get("output.publish_if") or []
        model.publish(os.fsdecode(path), tag or "", bool(keep_seen),
                      [conditions] if isinstance(conditions, str) else list(conditions))

    @classmethod
    def open(cls: type[Self], path: str | os.PathLike[str], *, threads: int = 0, device: str | None = None) -> Self:
        """Open a model that `save` or `concerto train` wrote.

        Parameters
        ----------
        path : str or path-like
            The model directory, or "directory@name" for one of its versions.
        threads : int, default=0
            The number of threads. 0 uses all available CPU cores.
        device : {"cpu", "cuda", "cuda:N", "auto"} or None, default=None
            Where to compute recommendations, as in the constructor.

        Returns
        -------
        model : Factorization
            A fitted estimator with the parameters that the model was trained with. `solver` and `rank` are always set.
        """
        engine_model = _engine.Recommender.open(
            os.fsdecode(path), opening_settings({"compute.threads": threads, "compute.backend": device}))
        parameters = restored_parameters(engine_model.config(), engine_model.given_keys())
        model = cls()
        vars(model).update(parameters, threads=threads, device=device, rank=engine_model.factors(False).shape[1])
        model._restored_columns = parameters.get("columns")
        layout = layout_settings(parameters.get("settings") or {}) | column_settings(model._restored_columns)
        model._set_model(engine_model, layout)
        return model

    def __copy__(self: Self) -> Self:
        other = type(self).__new__(type(self))
        other.__dict__.update(self.__dict__)
        return other

    def __deepcopy__(self: Self, memo: dict[int, Any]) -> Self:
        # Copies share the engine's model, because updates replace it. Only `_unshared_model` may be changed in place.
        self.__dict__["_shared_model_id"] = id(self.__dict__.get("_model"))
        other = memo[id(self)] = self.__copy__()
        other.__dict__.update({name: copy.deepcopy(value, memo) for name, value in self.__dict__.items()
                               if name not in ("_model", "_known_ids")})
        return other

    def __getstate__(self) -> dict[str, Any]:
        state = {name: value for name, value in self.__dict__.items()
                 if name not in ("_model", "_known_ids", "_shared_model_id")}
        if hasattr(self, "_model"):
            state["_files"] = _model_helpers.dump_files(self._model)
            state["_lineage"] = self._model.lineage()
        return state

    def __setstate__(self, state: dict[str, Any]) -> None:
        files, lineage = state.pop("_files", None), state.pop("_lineage", ({}, False))
        if not state.pop("_has_ratings", True):
            state["_value_kind"] = "amounts"
        self.__dict__.update(_OLD_PICKLE_DEFAULTS | state, _known_ids={})
        if files is not None:  # The machine that loads a pickle may have no GPU.
            backend = "cpu" if self.device == "cpu" else "auto"
            self._model = _model_helpers.open_files(
                files, opening_settings({"compute.threads": self.threads, "compute.backend": backend}))
            self._model.set_lineage(*lineage)

    def _set_model(self, model: _engine.Recommender, layout: Mapping[str, Any]) -> None:
        self._model, self._layout = model, layout
        self._has_numbers, self._metrics = (None, None), None
        self._known_ids: dict[Any, npt.NDArray[Any]] = {}

    def _fitted(self) -> _engine.Recommender:
        """Returns the engine's model. Raises NotFittedError if there is none."""
        model: _engine.Recommender | None = self.__dict__.get("_model")
        if model is None:
            raise _not_fitted_type()("this model is not fitted yet; call fit first")
        return model

    def _unshared_model(self) -> _engine.Recommender:
        """Returns the engine's model. If a deep copy shares it, it is first replaced by a copy."""
        if self.__dict__.pop("_shared_model_id", None) == id(self._fitted()):
            self._model = self._fitted().clone()
        return self._fitted()

    def _ids(self, of_users: bool) -> npt.NDArray[Any]:
        model = self._fitted()
        if of_users not in self._known_ids:
            self._known_ids[of_users] = _model_helpers.ids_of(model, of_users, self._has_numbers[0 if of_users else 1])
        return self._known_ids[of_users]

    def _in_public_order(self, of_users: bool, by_row: npt.NDArray[Any]) -> npt.NDArray[Any]:
        """Selects and orders the engine's rows as attributes such as `user_ids_` show them.

        After a fit on a sparse matrix, this is the order of that matrix.
        """
        rows = self._fitted().shown_rows(of_users)
        return by_row[rows] if len(rows) and len(by_row) else by_row

    def _learned_array(self, name: str, of_users: bool, by_row: npt.NDArray[Any]) -> npt.NDArray[Any]:
        """Returns a read-only view of `_in_public_order(of_users, by_row)`, which is cached in `_known_ids`."""
        if (name, of_users) not in self._known_ids:
            self._known_ids[name, of_users] = self._in_public_order(of_users, by_row)
            self._known_ids[name, of_users].setflags(write=False)
        return self._known_ids[name, of_users].view()
