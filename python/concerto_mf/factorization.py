"""A scikit-learn style matrix factorization estimator for ratings and implicit feedback."""

from __future__ import annotations

import contextlib
import copy
import os
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import numpy as np

from . import _engine, _from_factors, _model_helpers, _training
from ._display import model_html
from ._fitted import FittedModel, NotFittedError
from ._frames import library_of
from ._inputs.features import feature_files
from ._inputs.interactions import detect_columns, value_kind
from ._inputs.paths import may_exist
from ._inputs.tables import is_text_file, resolve_input
from ._messages import ConcertoWarning, warn
from ._metrics import Metrics
from ._progress import progress_bar
from ._queries import ModelQueries
from ._settings import (
    DEFAULT_OBJECTIVE,
    KEYS,
    DefaultText,
    column_settings,
    errors_in_terms_of,
    layout_settings,
    parse_number,
    period_text,
    tuned_parameters,
)

__all__ = ["ConcertoWarning", "Factorization", "Metrics", "NotFittedError"]


class Factorization(ModelQueries, FittedModel):
    """Matrix factorization of ratings or implicit feedback, trained by ALS, iALS++, SGD or the softmax loss.

    Ids can be strings or integers; results use the same type. The `concerto` command uses the same model format.
    After `fit`, the properties that end in an underscore, such as `user_factors_`, contain the learned model.

    Parameters
    ----------
    objective : {"explicit", "implicit"}, default="explicit"
        Use "explicit" for ratings and "implicit" for implicit feedback, such as clicks, plays or purchases.
        With `events` or data without values, the default is "implicit". So it is with `auto=True`, unless the data has
        ratings: values without a column name, or with one such as "rating" or "stars".
    solver : {"als", "subspace", "sgd"} or None, default=None
        The algorithm; "subspace" is iALS++, and "sgd" supports only ratings. If None, ratings use "sgd" and
        implicit feedback uses "als". Ratings also use "als" if you set an ALS option.
    rank : int or None, default=64
        The number of factors. If None, `fit` uses 64, and `tune` may try larger values.
    epochs : int or None, default=None
        The number of passes over the data. None selects 5 to 30, depending on the objective, loss and solver.
    regularization : float or None, default=None
        The L2 penalty on the factors. If None, it is chosen from the data.
    alpha : float or None, default=None
        For implicit feedback: an interaction has a weight of `1 + alpha * value`, and an unobserved pair has a
        weight of 1. If None, values are ignored by default. Cannot be combined with `unobserved_weight`.
    unobserved_weight : float or None, default=None
        For implicit feedback: the weight of the loss term that pulls the score of every user-item pair toward 0.
        An observed pair has a second term, by default of weight 1, that pulls its score toward 1. If None, the
        unobserved weight is chosen from the data.
    seed : int, default=1
        The random seed of the initial factors and of the order of SGD updates.
    threads : int, default=0
        The number of threads. 0 uses all CPU cores that the process may run on, within its CPU quota.
    columns : dict or None, default=None
        Maps "user", "item", "value", "time" and "event" to columns of a file or data frame. None detects them.
    settings : dict or None, default=None
        Other configuration keys and their values, such as `{"solver.cg_steps": 5}`.
    progress : bool, default=False
        Whether `fit` and `tune` show a progress bar. Has no effect unless `tqdm` is installed.
    defaults : {"auto", "fixed"} or None, default=None
        With "auto", every hyperparameter that you do not set is chosen from the data. With "fixed", setting
        `regularization` gives the others constant defaults. None is "auto".
    loss : {"squared", "softmax", "auto"} or None, default=None
        For implicit feedback: "softmax" usually gives better recommendations on sparse data, but takes longer. "auto"
        compares the two losses on a part of the training data and trains with the better one. None is "squared".
    temperature : float or None, default=None
        For the softmax loss: scores are divided by this number. If None, it is chosen from the data.
    balance : float or None, default=None
        For the softmax loss: the weight of the negatives, relative to the interactions. If None, it is chosen from the
        data.
    device : {"cpu", "cuda", "cuda:N", "auto"} or None, default=None
        Where to train and recommend. "cuda" needs an NVIDIA GPU and `concerto-mf[gpu]`, and "auto" uses a GPU if one
        passes the self-check. None is "auto".
    workers : int, default=1
        The number of worker processes that `fit` starts on this machine. They share the `threads`, and each gets its
        own GPU. With 1 and no `checkpoints`, training runs in this process.
    consistency : {"strong", "bounded", "eventual"} or None, default=None
        How closely the workers' copies of the factors must agree. None is "strong".
    checkpoints : str, path-like or None, default=None
        A folder in which `fit` saves checkpoints, by default every ten minutes (setting "output.checkpoint_every").
    events : dict, str or None, default=None
        The weight of each event type, such as `{"view": 1, "purchase": 10, "dislike": 0, "search": "skip"}`. Weight 0
        only marks an item as seen, and "skip" leaves the event out. An unlisted type is an error unless "*" is listed.
        The types take the place of the values, also in `y` and in rows.
    auto : bool or None, default=None
        Whether `fit` first chooses the loss, regularization, trend, recency and use of features on a validation set,
        which is the latest period if the data has timestamps. Whatever you set is kept. See `choices_`.
        None is True if the data has no values and `objective` is not given.

    Attributes
    ----------
    trials_ : list of dict
        Set by `tune`. Each trial has the keys "settings", "epochs", "score" and "seconds".

    Examples
    --------
    >>> likes = [("ann", "assam"), ("bob", "assam"), ("bob", "keemun"), ("gus", "bancha"), ("gus", "sencha")]
    >>> model = Factorization("implicit", rank=2).fit(likes)
    >>> model.recommend("ann", n=1)[0].tolist()
    ['keemun']
    >>> [item for item, cosine in model.similar("bancha", n=1)]
    ['sencha']
    >>> model.evaluate([("ann", "keemun")], metrics="recall@1")
    {'recall@1': 1.0}
    """

    _PARAMETERS = (*KEYS, "workers", "columns", "settings", "progress")

    def __init__(self, objective: str = DEFAULT_OBJECTIVE, solver: str | None = None, rank: int | None = 64, *,
                 epochs: int | None = None, regularization: float | None = None, alpha: float | None = None,
                 unobserved_weight: float | None = None, seed: int = 1, threads: int = 0,
                 columns: Mapping[str, Any] | None = None, settings: Mapping[str, Any] | None = None,
                 progress: bool = False, defaults: str | None = None, loss: str | None = None,
                 temperature: float | None = None, balance: float | None = None, device: str | None = None,
                 workers: int = 1, consistency: str | None = None,
                 checkpoints: str | os.PathLike[str] | None = None,
                 events: Mapping[Any, float | str] | str | None = None, auto: bool | None = None) -> None:
        self.objective = objective
        self.solver = solver
        self.rank = rank
        self.epochs = epochs
        self.regularization = regularization
        self.alpha = alpha
        self.unobserved_weight = unobserved_weight
        self.seed = seed
        self.threads = threads
        self.columns = columns
        self.settings = settings
        self.progress = progress
        self.defaults = defaults
        self.loss = loss
        self.temperature = temperature
        self.balance = balance
        self.device = device
        self.workers = workers
        self.consistency = consistency
        self.checkpoints = checkpoints
        self.events = events
        self.auto = auto

    @classmethod
    def from_factors(cls, user_factors: Any, item_factors: Any, *, user_ids: Any = None, item_ids: Any = None,
                     objective: str = "implicit", user_biases: Any = None, item_biases: Any = None, mean: float = 0.0,
                     **parameters: Any) -> Factorization:
        """Make a fitted model from factors that were trained elsewhere, for example by Spark or `implicit`.

        The model can be queried, saved, served and passed to `fit` as `init_model`. It does not know which items the
        users have seen, so pass `exclude` or `include_seen=True` to `recommend`.

        Parameters
        ----------
        user_factors : array-like of shape (n_users, rank)
            The user factors. They are copied as float32.
        item_factors : array-like of shape (n_items, rank)
            The item factors.
        user_ids : array-like of shape (n_users,) or None, default=None
            A distinct integer or string for each row of `user_factors`. None takes the index of a pandas object,
            and otherwise numbers the rows from 0.
        item_ids : array-like of shape (n_items,) or None, default=None
            The same for `item_factors`.
        objective : {"explicit", "implicit"}, default="implicit"
            What the factors were trained on.
        user_biases : array-like of shape (n_users,) or None, default=None
            For ratings: the user biases, if the model has any.
        item_biases : array-like of shape (n_items,) or None, default=None
            For ratings: the item biases.
        mean : float, default=0.0
            For ratings: a number that is added to every score. If it is 0, "model.center" defaults to False.
        **parameters : dict
            Other parameters of the constructor. Pass the `regularization`, `alpha` and `settings` that the factors
            were trained with, because `recommend_from`, `explain` and `partial_fit` use them. Hyperparameters that
            you do not set take their fixed defaults there.

        Returns
        -------
        model : Factorization
            The fitted estimator. Its rows are in the order of `user_ids_` and `item_ids_`, not in the given order.

        Raises
        ------
        ValueError
            If the shapes disagree, an id is repeated, a value is not finite, or a parameter is invalid.

        Examples
        --------
        >>> model = Factorization.from_factors([[1, 0], [0, 1]], [[2, 0], [0, 3]], user_ids=["ann", "gus"],
        ...                                    item_ids=["assam", "sencha"])
        >>> model.recommend("gus", n=1, include_seen=True)[0].tolist()
        ['sencha']
        """
        users = _from_factors.convert("user", user_factors, user_ids, user_biases)
        items = _from_factors.convert("item", item_factors, item_ids, item_biases)
        if parameters.get("rank") is None:
            parameters["rank"] = users.factors.shape[1]
        model = cls(objective, **parameters)
        if objective == "explicit":  # A later `fit` then continues with the same kind of model.
            implied = {"model.center": False} if mean == 0 else {}
            if len(users.biases) or len(items.biases):
                implied["model.biases"] = True
            model.settings = {**implied, **(model.settings or {})} or None
        model._set_model(_engine.Recommender.from_factors(*users, *items, float(mean), model._settings()), {})
        return model

    # -- scikit-learn --

    def get_params(self, deep: bool = True) -> dict[str, Any]:
        """Get the parameters of the constructor.

        Parameters
        ----------
        deep : bool, default=True
            Ignored; accepted for compatibility with scikit-learn.

        Returns
        -------
        params : dict
            The current value of each parameter by name.
        """
        return {name: getattr(self, name) for name in self._PARAMETERS}

    def set_params(self, **params: Any) -> Factorization:
        """Set parameters of the constructor.

        Parameters
        ----------
        **params : dict
            The new values by name. An unknown name raises `ValueError`.

        Returns
        -------
        self : Factorization
            The estimator.
        """
        for name, value in params.items():
            if name not in self._PARAMETERS:
                raise ValueError(f"unknown parameter {name!r}; valid parameters are {', '.join(self._PARAMETERS)}")
            setattr(self, name, value)
        return self

    @property
    def _estimator_type(self) -> str | None:
        return "regressor" if dict(self._settings()).get("model.objective") == "explicit" else None

    def __sklearn_tags__(self) -> Any:
        from sklearn.utils import InputTags, RegressorTags, Tags, TargetTags
        return Tags(estimator_type=self._estimator_type, target_tags=TargetTags(required=False),
                    regressor_tags=RegressorTags() if self._estimator_type else None,
                    input_tags=InputTags(string=True))

    def __sklearn_is_fitted__(self) -> bool:
        return hasattr(self, "_model")

    def __repr__(self) -> str:
        usual = Factorization().get_params()
        changed = [f"{name}={value!r}" for name, value in self.get_params().items() if value != usual[name]]
        return f"Factorization({', '.join(changed)})"

    def _repr_html_(self) -> str | None:
        if not self.__sklearn_is_fitted__():
            return None
        model, settings = self._fitted(), self.settings_
        keys = ("model.objective", "model.loss", "model.rank", "model.regularization", "model.unobserved_weight",
                "model.temperature")
        facts = {"users": f"{len(self.user_factors_) - len(model.unused(True)):,}",
                 "items": f"{len(self.item_factors_) - len(model.unused(False)):,}",
                 **{key.partition(".")[2].replace("_", " "): settings[key] for key in keys if key in settings},
                 **{f"test {name}": f"{value:.4f}" for name, value in self.metrics_.items()}}
        return model_html(repr(self), facts, self._history)

    # -- training --

    def fit(self, X: Any, y: Any = None, *, init_model: Any = None,  # noqa: N803, named as in scikit-learn
            callback: Callable[[dict[str, Any]], Any] | None = None, resume: bool = False,
            item_features: Any = None, user_features: Any = None, validation: Any = None) -> Factorization:
        """Train a new model. Ctrl-C stops training within about a second and keeps the previous model.

        Parameters
        ----------
        X : path, data frame, sparse matrix, array-like or tuple
            The interactions: a Parquet file or any file that `concerto train` reads; a pandas or polars data frame;
            a SciPy sparse matrix of shape (n_users, n_items); an array or list of rows `(user, item)`,
            `(user, item, value)` or `(user, item, value, time)`; or a tuple of such columns.
        y : array-like of shape (n_interactions,), default=None
            The interaction values, which override those in `X`. Must be None if `X` is a path or a sparse matrix.
        init_model : Factorization, path or None, default=None
            A fitted model of the same rank, whose factors training starts from. It may be this estimator.
        callback : callable or None, default=None
            Called after each epoch with its dict, as in `history_`. If it returns True, training stops and keeps that
            epoch. An exception ends `fit`. Workers do not wait for it, so they may stop a few epochs later.
        resume : bool, default=False
            Whether to continue from the newest checkpoint in the folder `checkpoints`, if there is one.
        item_features : features or None, default=None
            The features of the items: a path, a data frame with a column of ids, a dict from ids to lists of tags or
            to dicts of columns, a sparse or dense matrix whose row numbers are the ids, or a tuple `(ids, matrix)`.
            Items that have features but no interactions can be recommended too.
        user_features : features or None, default=None
            The same for the users.
        validation : interactions, float, str, date, timedelta or None, default=None
            The validation set for early stopping and `auto`: interactions in any form that `X` can have, or the part of
            `X` to hold out, as a fraction, a period such as "14d" or a date. It overrides "data.validation".

        Returns
        -------
        self : Factorization
            The fitted estimator.

        Raises
        ------
        ValueError
            If the data or a parameter is invalid, or if training diverges.
        MemoryError
            If training would need more memory than is available.
        """
        if not isinstance(self.workers, (int, np.integer)) or self.workers < 1:
            raise ValueError(f"workers must be a positive integer, not {self.workers!r}")
        start = self._initial_model(init_model)
        X = resolve_input(X)  # noqa: N806
        data: _engine.Ratings | str
        uses_command = _training.needs_command(dict(self._settings()), self.workers)
        with errors_in_terms_of({name: getattr(self, name) for name in ("device", "consistency", "checkpoints")}), \
                feature_files(item_features, user_features, uses_command) as features, \
                self._configured_for(X, y, validation) as run:
            if uses_command and is_text_file(X) and y is None and may_exist(X):
                data, settings = os.fsdecode(X), dict(run._settings()) | column_settings(self.columns)
            else:
                data, settings = run._training_data(X, y)
            result = _training.train(_training.Request(data, settings | features, int(self.workers), start,
                                                       bool(resume), callback, self.progress))
        self._set_model(result.model,
                        {key: value for key, value in layout_settings(settings).items() if key != "data.format"})
        self._choices, self._value_kind = tuple(result.choices), run._value_kind
        self._history, self._metrics, self._frame_library = tuple(result.history), result.metrics, library_of(X)
        return self

    def partial_fit(self, X: Any = None, y: Any = None, *, history: Any = None,  # noqa: N803
                    event_store: Any = None) -> Factorization:
        """Add new interactions, users and items to the model. Without a fitted model, this is `fit`.

        Only the users and items in `X` are computed again, each from all of its interactions, with the hyperparameters
        that the model was trained with. The update runs on `device`, in this process. It clears `metrics_`.

        Parameters
        ----------
        X : path, data frame, sparse matrix, array-like or tuple, default=None
            The new interactions, as in `fit`. They are required without an `event_store`.
        y : array-like of shape (n_interactions,), default=None
            The values, as in `fit`.
        history : interactions or None, default=None
            All earlier interactions. Required for the first update of a model that was saved with `keep_seen=False`.
        event_store : path, URL or None, default=None
            The event store of a server. Its new events are learned too, and its erased users are removed.

        Returns
        -------
        self : Factorization
            The updated estimator. Known users and items keep their rows in the factors.

        Examples
        --------
        >>> likes = [("ann", "assam"), ("bob", "assam"), ("bob", "keemun"), ("gus", "bancha"), ("gus", "sencha")]
        >>> model = Factorization("implicit", rank=2).fit(likes).partial_fit([("zoe", "sencha")])
        >>> model.recommend("zoe", n=1)[0].tolist()
        ['bancha']
        """
        if not self.__sklearn_is_fitted__():
            if history is not None or event_store is not None:
                name = "event_store" if history is None else "history"
                raise ValueError(f"{name} needs a fitted model; call fit or open first")
            return self.fit(X, y)
        earlier = None if history is None else self._read_interactions(history, None, "history")
        added = _engine.Ratings() if X is None and event_store else self._read_interactions(X, y, "X")
        self._model = self._fitted().updated(added, earlier, os.fsdecode(event_store or ""))
        self._known_ids, self._metrics = {}, None
        return self

    def add(self, *, item_features: Any = None, user_features: Any = None) -> Factorization:
        """Add new items or users from their features, without training. No other score changes.

        The model must have been fitted with features that have the same columns. Ids that have interactions keep
        their factors.

        Parameters
        ----------
        item_features : features or None, default=None
            The features of the items, as in `fit`.
        user_features : features or None, default=None
            The same for the users.

        Returns
        -------
        self : Factorization
            The estimator. Known users and items keep their rows in the factors.

        Examples
        --------
        >>> likes = [("ann", "assam"), ("bob", "assam"), ("bob", "keemun"), ("gus", "bancha"), ("gus", "sencha")]
        >>> kinds = {"assam": "black", "keemun": "black", "bancha": "green", "sencha": "green"}
        >>> model = Factorization("implicit", rank=2).fit(likes, item_features=kinds)
        >>> model.add(item_features={"gyokuro": "green"}).recommend("gus", n=1)[0].tolist()
        ['gyokuro']
        """
        model = self._fitted()
        with feature_files(item_features, user_features) as files:
            if not files:
                raise ValueError("there is nothing to add; pass item_features or user_features")
            metrics = self.metrics_
            self._model = model.with_added(files.get("data.item_features", ""), files.get("data.user_features", ""))
        self._known_ids, self._metrics = {}, metrics
        return self

    def remove(self, *, users: Any = None, items: Any = None) -> Factorization:
        """Remove users or items, with their features and stored interactions. No other score changes.

        Parameters
        ----------
        users : id, sequence of ids or None, default=None
            The users to remove. Unknown ids get a warning.
        items : id, sequence of ids or None, default=None
            The same for items.

        Returns
        -------
        self : Factorization
            The estimator. Later rows of the factors move up, unless the ids are the indices of a matrix.

        Examples
        --------
        >>> likes = [("ann", "assam"), ("bob", "assam"), ("bob", "keemun"), ("gus", "bancha"), ("gus", "sencha")]
        >>> sorted(Factorization("implicit", rank=2).fit(likes).remove(users="bob").user_ids_.tolist())
        ['ann', 'gus']
        """
        if users is None and items is None:
            raise ValueError("there is nothing to remove; pass users or items")
        model, metrics = self._fitted(), self.metrics_
        self._model = model.without(_model_helpers.id_strings(users), _model_helpers.id_strings(items))
        self._known_ids, self._metrics = {}, metrics
        return self

    def tune(self, X: Any, y: Any = None, *, metric: str | None = None,  # noqa: N803
             epochs: int | None = None, seconds: float = float("inf"), item_features: Any = None,
             user_features: Any = None, validation: Any = None) -> Factorization:
        """Search for the hyperparameters that score best on a validation set. Call `fit` afterwards.

        The search starts from the current values and always varies the regularization and any implicit feedback weight,
        or the temperature, balance and popularity exponent of the softmax loss. It varies `rank`, `solver` and the
        `epochs` of the softmax loss only if they are None. It runs in this process.
        The best values are stored in the estimator's parameters,
        including `settings`. These values suit only this objective; use a new estimator for another one.

        Parameters
        ----------
        X : path, data frame, sparse matrix, array-like or tuple
            The interactions, as in `fit`.
        y : array-like of shape (n_interactions,), default=None
            The values, as in `fit`.
        metric : str or None, default=None
            The metric to optimize, as in `evaluate`. None uses the first metric in the setting "evaluate.metrics",
            by default "rmse" for ratings and "recall@20" for implicit feedback.
        epochs : int or None, default=None
            The total number of training epochs to spend on all trials. None is 60 for the squared loss, and otherwise
            600, because each trial of the softmax loss is a whole run.
        seconds : float, default=inf
            The time budget. The search ends when either budget is used up, but always runs at least one trial.
        item_features : features or None, default=None
            The features of the items, as in `fit`. The search then also varies "model.feature_regularization".
        user_features : features or None, default=None
            The same for the users.
        validation : interactions, float, str, date, timedelta or None, default=None
            The validation set, as in `fit`. By default it is split from `X`.

        Returns
        -------
        self : Factorization
            This estimator. Its parameters are set to the best values found, and `trials_` lists all trials.
        """
        if epochs is not None and epochs < 1:
            raise ValueError(f"epochs must be at least 1, not {epochs}")
        trials: list[dict[str, Any]] = []
        with feature_files(item_features, user_features) as features, progress_bar(None, self.progress) as shown, \
                self._configured_for(X, y, validation) as run:
            ratings, given = run._training_data(X, y)
            if epochs is None:
                loss = given.get("model.loss", "auto" if given.get("model.auto") else "squared")
                epochs = 60 if loss == "squared" else 600

            def on_trial(trial: dict[str, Any]) -> None:
                trial["settings"] = {key: parse_number(text) for key, text in trial["settings"].items()}
                trials.append(trial)
                shown.set_postfix({"score": trial["score"]})
                shown.update(1)
            settings = [one for one in run._settings() if not one[0].startswith(("output.checkpoint", "replication."))]
            found = _engine.tune(ratings, list((dict(settings) | features).items()),
                                 epochs, seconds, metric or "", on_trial)
        self.set_params(**tuned_parameters(found, self.settings))
        self.trials_ = trials
        return self

    # -- private methods --

    def _initial_model(self, init_model: Any) -> _engine.Recommender | str | None:
        if init_model is None or isinstance(init_model, (str, os.PathLike)):
            return None if init_model is None else os.fsdecode(init_model)
        if not isinstance(init_model, FittedModel):
            raise ValueError(f"init_model must be a fitted Factorization or a path, not {type(init_model).__name__}")
        rank = init_model.item_factors_.shape[1]
        if self.rank not in (None, rank):
            raise ValueError(f"init_model has rank {rank}, but this estimator has rank={self.rank}; set rank={rank}")
        return init_model._fitted()

    @contextlib.contextmanager
    def _configured_for(self, data: Any, values: Any, validation: Any) -> Iterator[Factorization]:
        """Yields a copy of the estimator that has the objective that suits `data`, and the validation set."""
        run = copy.copy(self)
        if isinstance(self.objective, DefaultText) and not self.events:
            layout = layout_settings(dict(self._settings()) | column_settings(self.columns))
            run._value_kind = value_kind(data, values, {} if is_text_file(data) else self._columns(data), layout)
        with contextlib.ExitStack() as stack:
            part = period_text(validation)
            is_period = isinstance(part, str) and _engine.is_period(part)
            if not (part is None or is_period or isinstance(part, (int, float, np.number)) or is_text_file(part)):
                ratings, settings = run._training_data(part, None, "validation", run._detected_columns(data))
                part = stack.enter_context(_training.validation_file(ratings, settings["model.objective"]))
            if part is not None:
                run.settings = {**(self.settings or {}), "data.validation": part}
            yield run

    def _detected_columns(self, data: Any) -> dict[str, _engine.SettingValue]:
        """Returns settings that make another table, such as a validation set, use the columns detected in `data`."""
        layout = layout_settings(dict(self._settings()) | column_settings(self.columns))
        found = detect_columns(data, self._columns(data), layout)
        if dict(self._settings()).get("data.events") or not _engine.uses_values(list(self._reading_settings().items())):
            found.pop("value", None)
        return column_settings(found)

    def _training_data(self, data: Any, values: Any, name: str = "X",
                       like: Mapping[str, _engine.SettingValue] | None = None,
                       ) -> tuple[_engine.Ratings, dict[str, _engine.SettingValue]]:
        """Reads training data. Returns the interactions, and the settings including the columns to store in the model.

        `like` holds column settings from another table, which are used if this table has those columns.
        """
        columns = self.columns if is_text_file(data) else self._columns(data)
        has_names = all(isinstance(column, str) for column in (columns or {}).values())
        settings = dict(self._settings()) | column_settings(columns if has_names or is_text_file(data) else None)
        reading = list((dict(like or {}) | self._reading_settings() | settings).items())
        ratings = self._read(data, values, name, lambda path, _: _engine.Ratings.read(path, reading), is_training=True)
        if len(ratings) == 0:
            raise ValueError(f"{name} has no interactions")
        is_given = values is not None or (columns or {}).get("value", "none") != "none"
        if is_given and self._value_kind != "none" and not _engine.uses_values(reading):
            warn('the given values have no effect beyond their sign; to use them as weights, fit with '
                 'settings={"model.values": "weight"}')
        # Workers get the interactions without the original columns.
        if name == "X" and _training.needs_command(settings, self.workers):
            settings = self._detected_columns(data) | settings
        return ratings, settings
