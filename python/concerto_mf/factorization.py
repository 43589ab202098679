"""A scikit-learn style matrix factorization estimator for ratings and implicit feedback."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterable, Mapping
from typing import Any

import numpy as np
import numpy.typing as npt

from . import _engine, _trained, _training
from ._display import model_html
from ._entries import Reading, is_text_file, labels_of, pairs_of, read_entries
from ._fitted import FittedModel, NotFittedError
from ._frames import library_of, recommendation_frame
from ._messages import ConcertoWarning, warn
from ._metrics import Metrics, metrics_of
from ._progress import bar
from ._settings import (
    KEYS,
    column_settings,
    columns_among,
    engine_settings,
    errors_in_terms_of,
    layout_of,
    parse_number,
    tuned_parameters,
)
from ._trained import as_id, id_type, list_length, listed

__all__ = ["ConcertoWarning", "Factorization", "Metrics", "NotFittedError"]

_warned_of_defaults = threading.Event()


class Factorization(FittedModel):
    """Matrix factorization of ratings or implicit feedback, trained by ALS, iALS++ or SGD.

    Ids can be strings or integers; results use the same type. The `concerto` command uses the same model format.
    After `fit`, the properties that end in an underscore, such as `user_factors_`, contain the learned model.

    Parameters
    ----------
    objective : {"explicit", "implicit"}, default="explicit"
        Use "explicit" for ratings and "implicit" for implicit feedback, such as clicks, plays or purchases.
    solver : {"als", "subspace", "sgd"} or None, default=None
        The algorithm; "subspace" is iALS++, and "sgd" supports only ratings. If None, ratings use "sgd" and
        implicit feedback uses "als". Ratings also use "als" if you set an ALS option.
    rank : int or None, default=64
        The number of factors. If None, `fit` uses 64, and `tune` may try larger values.
    epochs : int or None, default=None
        The number of passes over the data. None selects 10 to 30, depending on the objective, loss and solver.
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
        Maps "user", "item", "value" and "time" to columns of a file or data frame. None detects the columns.
    settings : dict or None, default=None
        Other configuration keys and their values, such as `{"solver.cg_steps": 5}`.
    progress : bool, default=False
        Whether `fit` and `tune` show a progress bar. Has no effect unless `tqdm` is installed.
    defaults : {"auto", "fixed"} or None, default=None
        With "auto", every hyperparameter that you do not set is chosen from the data. With "fixed", setting
        `regularization` or `alpha` gives the others constant defaults, as in version 0.2. None is "auto", with one
        warning if the two differ.
    loss : {"squared", "softmax", "auto"} or None, default=None
        For implicit feedback: "softmax" usually gives better recommendations on sparse data, but takes longer. "auto"
        compares the two losses on a part of the training data and trains with the better one. None is "squared".
    temperature : float or None, default=None
        For the softmax loss: scores are divided by this number. If None, it is chosen from the data.
    balance : float or None, default=None
        For the softmax loss: the weight of the negatives, relative to the interactions. If None, it is chosen from the
        data.
    device : {"cpu", "cuda", "auto"} or None, default=None
        Where to train and recommend. "cuda" needs an NVIDIA GPU and `concerto-mf[gpu]`, and "auto" uses a GPU if one
        passes the self-check. None is "cpu".
    workers : int, default=1
        The number of worker processes that `fit` starts on this machine. They share the `threads`, and each gets its
        own GPU. With 1, training runs in this process.
    consistency : {"strong", "bounded", "eventual"} or None, default=None
        How closely the workers' copies of the factors must agree. None is "strong".
    checkpoints : str, path-like or None, default=None
        A folder in which `fit` saves checkpoints, by default every ten minutes (setting "output.snapshot_every").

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

    def __init__(self, objective: str = "explicit", solver: str | None = None, rank: int | None = 64, *,
                 epochs: int | None = None, regularization: float | None = None, alpha: float | None = None,
                 unobserved_weight: float | None = None, seed: int = 1, threads: int = 0,
                 columns: Mapping[str, Any] | None = None, settings: Mapping[str, Any] | None = None,
                 progress: bool = False, defaults: str | None = None, loss: str | None = None,
                 temperature: float | None = None, balance: float | None = None, device: str | None = None,
                 workers: int = 1, consistency: str | None = None,
                 checkpoints: str | os.PathLike[str] | None = None) -> None:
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
        return "regressor" if self.objective == "explicit" else None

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

    def fit(self, X: Any, y: Any = None, *, init_model: Any = None,  # noqa: N803, as scikit-learn has it
            callback: Callable[[dict[str, Any]], Any] | None = None, resume: bool = False) -> Factorization:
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
        start = self._start_of(init_model)
        data: _engine.Ratings | str
        with errors_in_terms_of({name: getattr(self, name) for name in ("device", "consistency", "checkpoints")}):
            is_read_by_command = is_text_file(X) and _training.needs_command(dict(self._settings()), self.workers)
            if is_read_by_command and y is None and os.path.exists(X):
                data, settings = os.fsdecode(X), dict(self._settings()) | column_settings(self.columns)
            else:
                data, settings = self._training_data(X, y)
            result = _training.train(
                _training.Request(data, settings, int(self.workers), start, bool(resume), callback, self.progress))
        self._take(result.model, {key: value for key, value in layout_of(settings).items() if key != "data.format"},
                   False)
        self._history, self._metrics, self._frame_library = tuple(result.history), result.metrics, library_of(X)
        self._warn_of_defaults()
        return self

    def partial_fit(self, X: Any, y: Any = None, *, history: Any = None) -> Factorization:  # noqa: N803
        """Add new interactions, users and items to the model. Without a fitted model, this is `fit`.

        Only the users and items in `X` are computed again, each from all of its interactions, with the hyperparameters
        that the model was trained with. The update runs on the CPU, in this process. It clears `metrics_`.

        Parameters
        ----------
        X : path, data frame, sparse matrix, array-like or tuple
            The new interactions, as in `fit`.
        y : array-like of shape (n_interactions,), default=None
            The values, as in `fit`.
        history : interactions or None, default=None
            All earlier interactions. Required for the first update of a model that was saved without `keep_seen`.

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
            if history is not None:
                raise ValueError("history needs a fitted model; call fit or open first")
            return self.fit(X, y)
        earlier = None if history is None else self._entries(history, None, "history")
        self._model = self._fitted().updated(self._entries(X, y, "X"), earlier)
        self._known_ids, self._metrics = {}, None
        return self

    def tune(self, X: Any, y: Any = None, *, metric: str | None = None,  # noqa: N803
             epochs: int | None = None, seconds: float = float("inf")) -> Factorization:
        """Search for the hyperparameters that score best on a validation set split from `X`. Call `fit` afterwards.

        The search starts from the current values and always varies the regularization and any implicit feedback weight,
        or the temperature, balance and popularity exponent of the softmax loss. It varies `rank`, `solver` and the
        `epochs` of the softmax loss only if they are None. It runs in this process. The best values are stored in the estimator's parameters,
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

        Returns
        -------
        self : Factorization
            This estimator. Its parameters are set to the best values found, and `trials_` lists all trials.
        """
        if epochs is None:
            epochs = 60 if dict(self._settings()).get("model.loss", "squared") == "squared" else 600
        if epochs < 1:
            raise ValueError(f"epochs must be at least 1, not {epochs}")
        trials: list[dict[str, Any]] = []
        ratings, _ = self._training_data(X, y)
        with bar(None, self.progress) as shown:
            def tell(trial: dict[str, Any]) -> None:
                trial["settings"] = {key: parse_number(text) for key, text in trial["settings"].items()}
                trials.append(trial)
                shown.set_postfix({"score": trial["score"]})
                shown.update(1)
            settings = [one for one in self._settings() if not one[0].startswith(("output.snapshot", "replication."))]
            found = _engine.tune(ratings, settings, epochs, seconds, metric or "", tell)
        self.set_params(**tuned_parameters(found, self.settings))
        self.trials_ = trials
        return self

    # -- answers --

    def recommend(self, users: Any, n: int = 10, *, exclude: Any = True, items: Any = None,
                  include_seen: bool = False, min_count: int = 1,
                  fallback: str | None = None) -> tuple[npt.NDArray[Any], npt.NDArray[np.float32]]:
        """Recommend the top items to one user or a batch of users. A batch is much faster than a loop.

        Parameters
        ----------
        users : id or array-like of shape (n_queries,)
            The user ids. Without a `fallback`, the model must know all of them; see `knows` and `recommend_from`.
        n : int, default=10
            The maximum number of items for each user.
        exclude : bool or interactions, default=True
            Further user-item pairs not to recommend, in any format that `fit` accepts. They are excluded in addition
            to the seen items. True excludes only the seen items, and False excludes nothing.
        items : array-like or None, default=None
            The ids of the candidate items, or None for all. Unknown ids are ignored.
        include_seen : bool, default=False
            Whether a user's items in the data given to `fit` may be recommended. `exclude` still applies.
        min_count : int, default=1
            Leaves out items with fewer training interactions than this.
        fallback : {"popular"} or None, default=None
            With "popular", unknown users get the most popular items.

        Returns
        -------
        ids : ndarray of shape (k,) or (n_queries, k)
            The item ids, sorted by descending score; k is at most `n`. In a batch, short rows are padded with None,
            or with -1 if the ids are integers.
        scores : ndarray of float32, with the shape of `ids`
            The scores, padded with NaN.

        Raises
        ------
        ValueError
            If any of `users` is unknown, or if all of `items` are unknown. Also raised if `exclude` is True for a model
            that was saved without `keep_seen`, because such a model does not contain its training data.

        Examples
        --------
        >>> likes = [("ann", "assam"), ("bob", "assam"), ("bob", "keemun"), ("gus", "bancha"), ("gus", "sencha")]
        >>> model = Factorization("implicit", rank=2).fit(likes)
        >>> ids, scores = model.recommend(["ann", "gus"], n=2, items=["keemun", "bancha"])
        >>> ids.tolist()
        [['keemun', 'bancha'], ['keemun', None]]
        """
        model = self._fitted()
        users = listed(users)
        is_one = np.ndim(users) == 0
        if fallback not in (None, "none", "popular"):
            raise ValueError(f"fallback must be \"popular\" or None, not {fallback!r}")
        if min_count != int(min_count) or not 1 <= min_count < 2**32:
            raise ValueError(f"min_count must be a positive integer, not {min_count}")
        rows, other_ids = _trained.user_rows(model, [users] if is_one else users, fallback == "popular")
        is_all = exclude is None or isinstance(exclude, bool) or (isinstance(exclude, list) and not exclude)
        met = None if is_all else self._entries(exclude, None, "exclude", only_pairs=True)
        places, scores = model.recommend(rows, other_ids, list_length(n), bool(include_seen) or exclude is False, met,
                                         _trained.candidate_rows(model, items), int(min_count), fallback == "popular")
        return _trained.ids_in_lists(self.item_ids_, places, scores, is_one)

    def recommend_frame(self, users: Any = None, n: int = 10, *, exclude: Any = True, items: Any = None,
                        include_seen: bool = False, min_count: int = 1, fallback: str | None = None) -> Any:
        """Recommend the top items to many users, as a data frame.

        Parameters
        ----------
        users : id, array-like or None, default=None
            The user ids, as in `recommend`. None means all users that the model knows, in ascending order.
        n : int, default=10
            The maximum number of items for each user.
        exclude : bool or interactions, default=True
            Further pairs not to recommend, as in `recommend`.
        items : array-like or None, default=None
            The ids of the candidate items, or None for all.
        include_seen : bool, default=False
            Whether a user's items in the data given to `fit` may be recommended.
        min_count : int, default=1
            Leaves out items with fewer training interactions than this.
        fallback : {"popular"} or None, default=None
            With "popular", unknown users get the most popular items.

        Returns
        -------
        frame : data frame
            The columns are "user", "item", "score" and "rank", which starts at 1. It is a pandas or a polars frame,
            like `users` or else like the data given to `fit`. For other input it is pandas, if that is installed.
        """
        library = library_of(users) or self._frame_library
        if users is None:
            users = np.sort(np.delete(self.user_ids_, self._fitted().unused(True)))
        users = np.atleast_1d(np.asarray(listed(users)))
        if users.ndim != 1:
            raise ValueError(f"users must be a column of ids, but its shape is {users.shape}")
        users = _trained.in_own_type(self._fitted(), self.user_ids_, users)
        ids, scores = self.recommend(users, n, exclude=exclude, items=items, include_seen=include_seen,
                                     min_count=min_count, fallback=fallback)
        return recommendation_frame(library, users, ids, scores)

    def knows(self, users: Any) -> npt.NDArray[np.bool_]:
        """Check which users the model knows.

        Parameters
        ----------
        users : array-like of shape (n_queries,)
            The user ids.

        Returns
        -------
        known : ndarray of bool of shape (n_queries,)
            True for each user who has training interactions.
        """
        rows = _trained.rows_of(self._fitted(), True, listed(users))
        known: npt.NDArray[np.bool_] = (rows != _trained.NO_ROW) & ~np.isin(rows, self._fitted().unused(True))
        return known

    def recommend_from(self, histories: Any, n: int = 10) -> dict[Any, list[tuple[Any, float]]]:
        """Recommend items to users who need not be in the training data (fold-in). The model does not change.

        Parameters
        ----------
        histories : path, data frame, sparse matrix, array-like or tuple
            The users' interactions, as in `fit`. Items in a history are not recommended. Unknown items are ignored.
        n : int, default=10
            The maximum number of items for each user.

        Returns
        -------
        recommendations : dict
            Maps each user to a list of `(item, score)` pairs, best first. The list is empty if the model knows none of
            the items in the user's history.

        Examples
        --------
        >>> likes = [("ann", "assam"), ("bob", "assam"), ("bob", "keemun"), ("gus", "bancha"), ("gus", "sencha")]
        >>> model = Factorization("implicit", rank=2).fit(likes)
        >>> [item for item, score in model.recommend_from([("zoe", "sencha")], n=1)["zoe"]]
        ['bancha']
        """
        lists = self._fitted().recommend_from(self._entries(histories, None, "histories"), list_length(n))
        user, item = (id_type(ids) for ids in (self.user_ids_, self.item_ids_))
        return {as_id(user, name): [(as_id(item, one), score) for one, score in best] for name, best in lists}

    def similar(self, item: Any, n: int = 10) -> list[tuple[Any, float]]:
        """Find the items with the highest cosine similarity to an item.

        Parameters
        ----------
        item : str or int
            The item id. An unknown item raises `ValueError`.
        n : int, default=10
            The maximum number of items.

        Returns
        -------
        neighbors : list of tuple
            `(item, similarity)` pairs, most similar first, without the item itself.
        """
        if np.ndim(listed(item)) != 0:
            raise ValueError("item must be a single id")
        kind = id_type(self.item_ids_)
        return [(as_id(kind, name), cosine) for name, cosine in self._fitted().similar(str(item), list_length(n))]

    def explain(self, user: Any, item: Any, entries: Any = None) -> list[tuple[Any, float]]:
        """Compute how much each interaction of a user contributes to the score of an item.

        Parameters
        ----------
        user : str or int
            The user id. The model need not know the user if `entries` is given.
        item : str or int
            The id of the item whose score is explained.
        entries : interactions or None, default=None
            Data that includes the user's interactions, in any format that `fit` accepts. None uses the training data,
            which is not available in a model that was saved without `keep_seen`.

        Returns
        -------
        contributions : list of tuple
            `(item, contribution)` pairs, largest first. The contributions add up to the item's score minus `mean_` and
            the item's bias. For this score, the user's factors are recomputed from the interactions (fold-in).
            With the softmax loss, the numbers are cosine similarities to the item, and do not add up to the score.
        """
        given = None if entries is None else self._entries(entries, None, "entries")
        kind = id_type(self.item_ids_)
        return [(as_id(kind, name), adds) for name, adds in self._fitted().explain(str(user), str(item), given)]

    def predict(self, X: Any) -> npt.NDArray[np.float32]:  # noqa: N803
        """Predict the score of user-item pairs. For a rating model, the score is the predicted rating.

        Parameters
        ----------
        X : data frame, array-like of shape (n_pairs, 2) or tuple
            The `(user, item)` rows, or a tuple of the two columns. Value and time columns are ignored.

        Returns
        -------
        scores : ndarray of float32 of shape (n_pairs,)
            `mean_` plus both biases plus the dot product of the factors. An unknown id has no bias or factors.

        Examples
        --------
        >>> ratings = [("ann", "Alien", 5), ("ann", "Heat", 1), ("bob", "Alien", 4), ("bob", "Heat", 2)]
        >>> model = Factorization("explicit", rank=2).fit(ratings)
        >>> liked, disliked, unknown = model.predict([("ann", "Alien"), ("ann", "Heat"), ("zoe", "Up")]).tolist()
        >>> liked > disliked, unknown
        (True, 3.0)
        """
        users, items = pairs_of(X, self._columns(X), "X")
        return _trained.scores_of(self._fitted(), users, items)

    def evaluate(self, X: Any, y: Any = None, *, exclude: Any = True,  # noqa: N803
                 metrics: str | Iterable[str] = (), item_to_item: bool | None = None) -> Metrics:
        """Compute metrics on held-out interactions, and compare them with baselines.

        Parameters
        ----------
        X : path, data frame, sparse matrix, array-like or tuple
            The held-out interactions, as in `fit`.
        y : array-like of shape (n_interactions,), default=None
            The values, as in `fit`.
        exclude : bool or interactions, default=True
            The training set, which ranking metrics exclude and the baselines learn from. True uses the interactions
            that the model was trained on, and False uses none.
        metrics : str or iterable of str, default=()
            Any of "rmse", "mae", "recall@K", "recall_capped@K", "precision@K", "ndcg@K", "map@K", "mrr@K", "hr@K" and
            "coverage@K". The default is "rmse" and "mae" for ratings, and "recall@20" and "ndcg@20" for implicit
            feedback, together with those in the setting "evaluate.metrics".
        item_to_item : bool or None, default=None
            Whether to evaluate the item-to-item baseline too. None uses the setting "evaluate.item_to_item".

        Returns
        -------
        values : Metrics
            A dict with the value of each metric by name. It also has the attributes `baselines` and `counts`.
        """
        model, settings = self._fitted(), self.settings or {}
        wanted = [metrics] if isinstance(metrics, str) else list(metrics)
        if not wanted:
            usual = ["recall@20", "ndcg@20"] if model.is_implicit() else ["rmse", "mae"]
            wanted = list(dict.fromkeys([*usual, *(settings.get("evaluate.metrics") or [])]))
        if item_to_item is None:
            item_to_item = settings.get("evaluate.item_to_item") and exclude is not False and "@" in "".join(wanted)
        trained = None if exclude is True else _engine.Ratings()
        if not isinstance(exclude, bool):
            try:
                trained = self._entries(exclude, None, "exclude")
            except ValueError:  # Without its values, all of it counts as trained on.
                trained = self._entries(exclude, None, "exclude", only_pairs=True)
        return metrics_of(*model.evaluate(self._entries(X, y, "X"), trained, wanted,
                                          settings.get("evaluate.clip") == "range", bool(item_to_item)))

    def score(self, X: Any, y: Any = None) -> float:  # noqa: N803
        """Score held-out interactions for model selection with scikit-learn. Higher is better.

        Parameters
        ----------
        X : path, data frame, array-like or tuple
            The held-out interactions, as in `fit`. A sparse matrix is rejected, because slicing loses its user ids.
        y : array-like of shape (n_interactions,), default=None
            The values, as in `fit`.

        Returns
        -------
        score : float
            For ratings, the negative RMSE. For implicit feedback, recall@20 with the training interactions excluded.
        """
        if hasattr(X, "tocoo"):
            raise ValueError("X: a slice of a sparse matrix loses its user ids; pass (user, item) rows instead")
        if self._fitted().is_implicit():
            return self.evaluate(X, y, metrics=["recall@20"], item_to_item=False)["recall@20"]
        return -self.evaluate(X, y, metrics=["rmse"])["rmse"]

    # -- within --

    def _settings(self) -> list[tuple[str, _engine.SettingValue]]:
        return engine_settings({name: getattr(self, name) for name in KEYS}, self.settings)

    def _start_of(self, init_model: Any) -> _engine.Recommender | str | None:
        if init_model is None or isinstance(init_model, (str, os.PathLike)):
            return None if init_model is None else os.fsdecode(init_model)
        if not isinstance(init_model, FittedModel):
            raise ValueError(f"init_model must be a fitted Factorization or a path, not {type(init_model).__name__}")
        rank = init_model.item_factors_.shape[1]
        if self.rank not in (None, rank):
            raise ValueError(f"init_model has rank {rank}, but this estimator has rank={self.rank}; set rank={rank}")
        return init_model._fitted()

    def _columns(self, data: Any) -> Mapping[str, Any] | None:
        """The columns that `open` restored apply only to data that has them."""
        columns = columns_among(self.settings) | dict(self.columns or {})
        if not columns or self.columns is None or self.columns is not self._restored_columns:
            return columns
        labels = labels_of(data)
        return {role: column for role, column in columns.items() if column in labels}

    def _read(self, data: Any, values: Any, name: str, read_file: Callable[[str], _engine.Ratings],
              only_pairs: bool = False) -> _engine.Ratings:
        uses_values, uses_times = _engine.used_columns(self._settings())
        reading = Reading(self._columns(data), self.objective == "implicit", uses_values, uses_times, read_file,
                          int(self.threads))
        return read_entries(data, values, reading, name, only_pairs)

    def _training_data(self, data: Any, values: Any) -> tuple[_engine.Ratings, dict[str, _engine.SettingValue]]:
        """Returns the interactions, and the settings with the columns that the model is to remember."""
        columns = self.columns if is_text_file(data) else self._columns(data)
        has_names = all(isinstance(column, str) for column in (columns or {}).values())
        settings = dict(self._settings()) | column_settings(columns if has_names or is_text_file(data) else None)
        ratings = self._read(data, values, "X", lambda path: _engine.Ratings.read(path, list(settings.items())))
        if len(ratings) == 0:
            raise ValueError("X has no interactions")
        return ratings, settings

    def _entries(self, data: Any, values: Any, name: str, only_pairs: bool = False) -> _engine.Ratings:
        """Reads other data for the fitted model, which applies the layout that it remembers where that fits."""
        model = self._fitted()
        layout = layout_of(dict(self._settings()) | column_settings(self.columns))
        changed = {key: value for key, value in layout.items() if self._layout.get(key) != value}
        given = list((changed if set(changed) <= {"data.format"} else layout).items())
        return self._read(data, values, name, lambda path: model.read(path, given, only_pairs), only_pairs)

    def _warn_of_defaults(self) -> None:
        effect = self._fitted().effect_of_defaults()
        is_chosen = self.defaults is not None or (self.settings or {}).get("model.defaults") is not None
        if effect and not is_chosen and not _warned_of_defaults.is_set():
            _warned_of_defaults.set()
            warn(f"unlike in earlier versions, the hyperparameters that you do not set are still chosen from the data: "
                 f"{effect}; pass defaults=\"fixed\" for the earlier model, or defaults=\"auto\" to accept this one")
