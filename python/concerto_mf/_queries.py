"""The part of `Factorization` that reads interactions, and recommends, predicts and evaluates with a trained model."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

import numpy as np
import numpy.typing as npt

from . import _engine, _model_helpers
from ._fitted import FittedModel
from ._frames import library_of, recommendation_frame
from ._inputs.features import feature_files
from ._inputs.interactions import ReadOptions, id_columns_of, read_interactions
from ._inputs.tables import column_labels
from ._metrics import Metrics, metrics_from_engine
from ._model_helpers import ListOptions, as_id, as_sequence, id_type, list_length, parse_caps, parse_where
from ._settings import KEYS, chosen_settings, column_settings, columns_from_settings, engine_settings, layout_settings


class ModelQueries(FittedModel):
    """The base class of `Factorization` that has its query and evaluation methods."""

    objective: str
    columns: Mapping[str, Any] | None
    _value_kind = "ratings"  # What values the training data had. Used only if `objective` is not given.

    def recommend(self, users: Any, n: int = 10, *, exclude: Any = True, items: Any = None,
                  include_seen: bool = False, min_count: int = 1,
                  fallback: str | None = None, recent: Any = None,
                  where: Mapping[str, Any] | None = None, cap: Mapping[str, int] | None = None,
                  overlap: float = 1.0, offset: int = 0,
                  exclude_items: Any = None) -> tuple[npt.NDArray[Any], npt.NDArray[np.float32]]:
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
        recent : interactions or None, default=None
            Interactions that are newer than the model, oldest first. They are blended with their users, whom the model
            need not know, and are not recommended. For a single user, this may be a list of item ids.
        where : dict or None, default=None
            Maps columns of the catalog to the value that items must have, to a list of alternatives, or to comparisons
            such as {">=": 10, "<": 20} or {"!=": ["Acme", "Beta"]}. A wanted value that no item has causes a
            warning. A misspelled excluded value is an error.
        cap : dict or None, default=None
            Maps columns of the catalog to the most items with one value, such as {"brand": 2}.
        overlap : float, default=1.0
            Below 1, the search is approximate, and finds about this fraction of each exact list.
        offset : int, default=0
            The number of best items to skip. The pages are parts of one long list, to which `cap` applies.
        exclude_items : array-like or None, default=None
            The ids of items that are never recommended. Unknown ids are ignored, but one that differs from a known id
            only in leading zeros or case is an error.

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
            that was saved with `keep_seen=False`, because such a model does not contain its training data.

        Examples
        --------
        >>> likes = [("ann", "assam"), ("bob", "assam"), ("bob", "keemun"), ("gus", "bancha"), ("gus", "sencha")]
        >>> model = Factorization("implicit", rank=2).fit(likes)
        >>> ids, scores = model.recommend(["ann", "gus"], n=2, items=["keemun", "bancha"])
        >>> ids.tolist()
        [['keemun', 'bancha'], ['keemun', None]]
        """
        model = self._fitted()
        users = as_sequence(users)
        is_one = np.ndim(users) == 0
        given = self._list_options(users, n, exclude=exclude, items=items, include_seen=include_seen,
                                   min_count=min_count, fallback=fallback, recent=recent, where=where, cap=cap,
                                   overlap=overlap, offset=offset, exclude_items=exclude_items)
        rows, other_ids = _model_helpers.user_rows(model, [users] if is_one else users,
                                                   given.falls_back or given.recent is not None)
        places, scores = model.recommend(rows, other_ids, given)
        return _model_helpers.rows_to_ids(self._ids(False), places, scores, is_one)

    def recommend_frame(self, users: Any = None, n: int = 10, *, exclude: Any = True, items: Any = None,
                        include_seen: bool = False, min_count: int = 1, fallback: str | None = None,
                        recent: Any = None, where: Mapping[str, Any] | None = None,
                        cap: Mapping[str, int] | None = None, overlap: float = 1.0, **options: Any) -> Any:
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
        recent : interactions or None, default=None
            Interactions that are newer than the model, oldest first. They are blended with their users, whom the model
            need not know, and are not recommended. For a single user, this may be a list of item ids.
        where : dict or None, default=None
            Conditions on the columns of the catalog, as in `recommend`.
        cap : dict or None, default=None
            Maps columns of the catalog to the most items with one value, such as {"brand": 2}.
        overlap : float, default=1.0
            Below 1, the search is approximate, and finds about this fraction of each exact list.
        **options : dict
            Further keyword arguments of `recommend`, such as `offset`.

        Returns
        -------
        frame : data frame
            The columns are "user", "item", "score" and "rank", which starts at `offset` + 1. It is a pandas or a polars
            frame, like `users` or else like the data given to `fit`. For other input it is pandas, if that is
            installed. With a catalog, the last column is "title".
        """
        library = library_of(users) or self._frame_library
        if users is None:
            users = np.sort(np.delete(self._ids(True), self._fitted().unused(True)))
        users = np.atleast_1d(np.asarray(as_sequence(users)))
        if users.ndim != 1:
            raise ValueError(f"users must be a column of ids, but its shape is {users.shape}")
        users = _model_helpers.canonical_user_ids(self._fitted(), self._ids(True), users)
        ids, scores = self.recommend(users, n, exclude=exclude, items=items, include_seen=include_seen,
                                     min_count=min_count, fallback=fallback, recent=recent, where=where, cap=cap,
                                     overlap=overlap, **options)
        return recommendation_frame(library, users, ids, scores, self.titles if self._fitted().has_catalog() else None,
                                    int(options.get("offset", 0)) + 1)

    def set_catalog(self, catalog: Any, *, encoding: str | None = None) -> None:
        """Read a table of the items, for `titles` and for the arguments `where` and `cap`.

        Lists then hold only its items. Updates keep the catalog. `fit` drops it, and it is neither saved nor pickled.

        Parameters
        ----------
        catalog : path, data frame or dict
            The ids of the items and their other columns, as for `item_features`.
        encoding : str or None, default=None
            The encoding of a file that is not UTF-8, such as "windows-1252". None takes the model's
            `data.catalog_encoding`.
        """
        with feature_files(None, None, catalog=catalog) as files:
            self._unshared_model().set_catalog(files.get("data.catalog", ""), encoding or "")

    def titles(self, items: Any) -> list[str]:
        """Look up the titles of items in the catalog.

        Parameters
        ----------
        items : id or array-like of shape (n_items,)
            The item ids.

        Returns
        -------
        titles : list of str
            The title of each item, or an empty string if the model does not know the item or its title.
        """
        if not self._fitted().has_catalog():
            raise ValueError("the model has no catalog; call set_catalog first")
        return self._fitted().titles([str(one) for one in np.ravel(as_sequence(items)).tolist()])

    def audience(self, item: Any, n: int = 10, *, include_seen: bool = False) -> list[tuple[Any, float]]:
        """Find the users who score highest for an item.

        Parameters
        ----------
        item : str or int
            The item id. An unknown item raises `ValueError`.
        n : int, default=10
            The maximum number of users.
        include_seen : bool, default=False
            Whether to include the users who have interacted with the item.

        Returns
        -------
        users : list of tuple
            `(user, score)` pairs, best first.
        """
        kind = id_type(self._ids(True))
        best = self._fitted().audience(str(item), list_length(n), bool(include_seen))
        return [(as_id(kind, name), score) for name, score in best]

    def knows(self, users: Any) -> npt.NDArray[np.bool_]:
        """Check which users the model knows.

        Parameters
        ----------
        users : array-like of shape (n_queries,)
            The user ids.

        Returns
        -------
        known : ndarray of bool of shape (n_queries,)
            True for each user who has training interactions, or whom the model placed by their features.
        """
        rows = _model_helpers.rows_of(self._fitted(), True, as_sequence(users))
        known: npt.NDArray[np.bool_] = (rows != _model_helpers.NO_ROW) & ~np.isin(rows, self._fitted().unused(True))
        return known

    def recommend_from(self, histories: Any, n: int = 10, **options: Any) -> dict[Any, list[tuple[Any, float]]]:
        """Recommend items to users who need not be in the training data (fold-in). The model does not change.

        Parameters
        ----------
        histories : path, data frame, sparse matrix, array-like or tuple
            The users' interactions, as in `fit`. Items in a history are not recommended. Unknown items are ignored.
        n : int, default=10
            The maximum number of items for each user.
        **options : dict
            The keyword arguments of `recommend`, such as `where` or `fallback`.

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
        lists = self._fitted().recommend_from(self._read_interactions(histories, None, "histories"),
                                              self._list_options(None, n, **options))
        user, item = (id_type(ids) for ids in (self._ids(True), self._ids(False)))
        return {as_id(user, name): [(as_id(item, one), score) for one, score in best] for name, best in lists}

    def similar(self, item: Any, n: int = 10, *, where: Mapping[str, Any] | None = None,
                cap: Mapping[str, int] | None = None, user: Any = None, history: Any = None,
                **options: Any) -> list[tuple[Any, float]]:
        """Find the items with the highest cosine similarity to an item.

        Parameters
        ----------
        item : str or int
            The item id. Without a `fallback`, an unknown item raises `ValueError`.
        n : int, default=10
            The maximum number of items.
        where : dict or None, default=None
            Conditions on the columns of the catalog, as in `recommend`.
        cap : dict or None, default=None
            Maps columns of the catalog to the most items with one value, such as {"brand": 2}.
        user : id or None, default=None
            If given, the items that `recommend` would leave out for this user are left out.
        history : interactions or None, default=None
            If given, the seen items of `user` come from here instead of the model. This may be a list of item ids.
        **options : dict
            Further keyword arguments of `recommend`, such as `offset` or `fallback`.

        Returns
        -------
        neighbors : list of tuple
            `(item, similarity)` pairs, most similar first, without the item itself.
        """
        if np.ndim(as_sequence(item)) != 0:
            raise ValueError("item must be a single id")
        kind = id_type(self._ids(False))
        given = self._list_options(user, n, history, where=where, cap=cap, **options)
        best = self._fitted().similar(str(item), given, None if user is None else str(user))
        return [(as_id(kind, name), cosine) for name, cosine in best]

    def similar_items(self, items: Any, n: int = 10, *, user: Any = None, history: Any = None,
                      **options: Any) -> tuple[npt.NDArray[Any], npt.NDArray[np.float32]]:
        """Find the most similar items by cosine, for one item or a batch. A batch is much faster than a loop.

        Parameters
        ----------
        items : id or array-like of shape (n_queries,)
            The item ids. Without a `fallback`, an unknown item raises `ValueError`.
        n : int, default=10
            The maximum number of neighbors of each item.
        user : id or None, default=None
            If given, the items that `recommend` would leave out for this user are left out.
        history : interactions or None, default=None
            If given, the seen items of `user` come from here instead of the model. This may be a list of item ids.
        **options : dict
            Further keyword arguments of `recommend`, such as `offset` or `fallback`.

        Returns
        -------
        ids : ndarray of shape (k,) or (n_queries, k)
            The neighbors, most similar first and without the item itself. They are padded as in `recommend`.
        similarities : ndarray of float32, with the shape of `ids`
            The cosine similarities.
        """
        model, items, given = self._fitted(), as_sequence(items), self._list_options(user, n, history, **options)
        rows = (_model_helpers.rows_of(model, False, items) if given.falls_back
                else _model_helpers.known_rows(model, False, items))
        places, cosines = model.similar_items(rows, given, None if user is None else str(user))
        return _model_helpers.rows_to_ids(self._ids(False), places, cosines, np.ndim(items) == 0)

    def similar_users(self, users: Any, n: int = 10) -> tuple[npt.NDArray[Any], npt.NDArray[np.float32]]:
        """Find the most similar users by cosine, for one user or a batch. The first call copies the user factors.

        Parameters
        ----------
        users : id or array-like of shape (n_queries,)
            The user ids. An unknown user raises `ValueError`.
        n : int, default=10
            The maximum number of neighbors of each user.

        Returns
        -------
        ids : ndarray of shape (k,) or (n_queries, k)
            The neighbors, as in `similar_items`.
        similarities : ndarray of float32, with the shape of `ids`
            The cosine similarities.
        """
        model, users = self._fitted(), as_sequence(users)
        rows, cosines = model.similar_users(_model_helpers.known_rows(model, True, users), list_length(n))
        return _model_helpers.rows_to_ids(self._ids(True), rows, cosines, np.ndim(users) == 0)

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
        given = None if entries is None else self._read_interactions(entries, None, "entries")
        kind = id_type(self._ids(False))
        return [(as_id(kind, name), adds) for name, adds in self._fitted().explain(str(user), str(item), given)]

    def own_counts(self, user: Any) -> list[tuple[Any, float]]:
        """Return what a user's own counts add to the scores in their list.

        With `auto` and "model.repeats", a list combines the ranking of the factors with the days on which the user
        had each item. `explain`, `predict` and the factors cover only the first part.

        Parameters
        ----------
        user : str or int
            The user id.

        Returns
        -------
        contributions : list of tuple
            `(item, contribution)` pairs, largest first. The list is empty if the model has no `model.repeat_weight`.
        """
        kind = id_type(self._ids(False))
        return [(as_id(kind, name), adds) for name, adds in self._fitted().own_counts(str(user))]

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
        columns = self._columns(X)
        if not columns.keys() & {"user", "item"} and (labels := column_labels(X)):
            trained = columns_from_settings(chosen_settings(self._fitted().config()))
            columns = {role: name for role, name in trained.items() if name in labels and not name.isdecimal()}
        users, items = id_columns_of(X, columns, "X")
        return _model_helpers.predict_scores(self._fitted(), users, items)

    def evaluate(self, X: Any, y: Any = None, *, exclude: Any = True,  # noqa: N803
                 metrics: str | Iterable[str] = (), item_to_item: bool | None = None,
                 include_seen: bool | None = None, lists: Any = None, per_user: bool = False,
                 history: Any = None, **options: Any) -> Metrics:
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
        include_seen : bool or None, default=None
            If this is not None, it and `exclude` leave out the same items as they do in `recommend`.
        lists : interactions or None, default=None
            Another system's recommendations, which are scored as the baseline "other_lists". Each row has a user, an
            item and perhaps a rank or a score. Without either, the rows are in the order of the lists.
        per_user : bool, default=False
            Whether to fill the attribute `per_user` of the result.
        history : interactions or None, default=None
            Interactions from which the users who are new to the model are folded in. The model does not change.
        **options : dict
            Keyword arguments of `recommend` other than `fallback`, such as `where` or `cap`. The model and the
            popularity baselines are then scored on the lists that these give.

        Returns
        -------
        values : Metrics
            A dict with the value of each metric by name. It also has attributes such as `baselines`.
        """
        model, settings = self._fitted(), self.settings or {}
        wanted = [metrics] if isinstance(metrics, str) else list(metrics)
        if not wanted:
            usual = ["recall@20", "ndcg@20"] if model.is_implicit() else ["rmse", "mae"]
            wanted = list(dict.fromkeys([*usual, *(settings.get("evaluate.metrics") or [])]))
        if options.keys() & {"n", "fallback"}:
            raise TypeError("evaluate takes neither n nor fallback, because it ranks known users as far as the metrics")
        if item_to_item is None and not options:
            item_to_item = settings.get("evaluate.item_to_item") and exclude is not False and "@" in "".join(wanted)
        trained = None if exclude is True else _engine.Ratings()
        if not isinstance(exclude, bool):
            try:
                trained = self._read_interactions(exclude, None, "exclude")
            except ValueError:  # If the values cannot be read, every pair counts as a training interaction.
                trained = self._read_interactions(exclude, None, "exclude", only_pairs=True)
        if include_seen is not None:
            include_seen = bool(include_seen) or exclude is False
        evaluation, rows, names, columns = model.evaluate(
            self._read_interactions(X, y, "X"), trained, wanted, settings.get("evaluate.clip") == "range",
            bool(item_to_item), include_seen, None if lists is None else self._read_other_lists(lists), bool(per_user),
            self._list_options(None, 0, history, **options))
        result = metrics_from_engine(*evaluation)
        if per_user:
            users = _model_helpers.array_of_ids(id_type(self._ids(True)), names) if names else self._ids(True)[rows]
            result.per_user = {"user": users} | {key: np.asarray(one) for key, one in columns.items()}
        return result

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
            For ratings, the negative RMSE. For implicit feedback, recall@20 with the training interactions excluded,
            or NaN if no others are left.
        """
        if hasattr(X, "tocoo"):
            raise ValueError("X: a slice of a sparse matrix loses its user ids; pass (user, item) rows instead")
        if self._fitted().is_implicit():
            return self.evaluate(X, y, metrics=["recall@20"], item_to_item=False).get("recall@20", float("nan"))
        return -self.evaluate(X, y, metrics=["rmse"])["rmse"]

    def _settings(self) -> list[tuple[str, _engine.SettingValue]]:
        return engine_settings({name: getattr(self, name) for name in KEYS}, self.settings, self._value_kind)

    def _reading_settings(self) -> dict[str, _engine.SettingValue]:
        """Returns the settings for reading data. They pass validation even without the arguments of `fit`."""
        settings = dict(self._settings())
        if settings.keys() & {"solver.stop_after", "solver.refit", "data.split.by"}:
            # These keys need a validation set, which may be passed to `fit` later. Any fraction satisfies the check.
            settings.setdefault("data.validation", 1e-6)
        return settings

    def _list_options(self, users: Any, n: int, history: Any = None, /, *, exclude: Any = True, items: Any = None,
                      include_seen: bool = False, min_count: int = 1, fallback: str | None = None, recent: Any = None,
                      where: Mapping[str, Any] | None = None, cap: Mapping[str, int] | None = None,
                      overlap: float = 1.0, offset: int = 0, exclude_items: Any = None) -> ListOptions:
        """Checks and converts the keyword arguments of `recommend`."""
        if fallback not in (None, "none", "popular"):
            raise ValueError(f"fallback must be \"popular\" or None, not {fallback!r}")
        if min_count != int(min_count) or not 1 <= min_count < 2**32:
            raise ValueError(f"min_count must be a positive integer, not {min_count}")
        is_all = exclude is None or isinstance(exclude, bool) or (isinstance(exclude, list) and not exclude)
        recent_entries = self._read_user_items(recent, users, "recent")
        histories = None
        if history is not None:  # A similar-items query for a user needs only the seen items, not their ratings.
            only_pairs = users is not None and not self._fitted().is_implicit()
            histories = self._read_user_items(history, users, "history", only_pairs) or _engine.Ratings()
        return ListOptions(
            list_length(n), list_length(offset, "offset"), bool(include_seen) or exclude is False,
            None if is_all else self._read_interactions(exclude, None, "exclude", only_pairs=True),
            _model_helpers.candidate_rows(self._fitted(), items), _model_helpers.id_strings(exclude_items),
            int(min_count), fallback == "popular", recent_entries, parse_where(where), parse_caps(cap),
            float(overlap), histories)

    def _read_user_items(self, data: Any, users: Any, name: str, only_pairs: bool = False) -> _engine.Ratings | None:
        """Reads interactions, or a list of the items of a single user. Returns None for None or an empty list."""
        data = list(data) if isinstance(data, (set, frozenset)) else data
        is_sequence = isinstance(data, (list, tuple, np.ndarray)) or len(getattr(data, "shape", ())) == 1
        if data is None or ((is_sequence or hasattr(data, "iloc")) and len(data) == 0):
            return None
        if is_sequence and all(np.isscalar(item) for item in data):
            if users is None or np.size(users) != 1:
                raise ValueError(f"{name} must have (user, item) rows, unless there is exactly one user")
            data = [(np.ravel(users).tolist()[0], item) for item in data]
        return self._read_interactions(data, None, name, only_pairs)

    def _read_other_lists(self, lists: Any) -> _engine.Ratings:
        """Reads the argument `lists` of `evaluate`, which holds another system's recommendations."""
        labels = column_labels(lists)
        columns = {role: column for role, column in self._columns(lists).items()
                   if role in ("user", "item") and column in labels}
        return read_interactions(lists, None,
                                 ReadOptions(columns, True, lambda path, _: self._fitted().read_lists(path)), "lists")

    def _columns(self, data: Any) -> Mapping[str, Any]:
        """Returns the column of `data` for each role. A column restored by `open` is used only if `data` has it."""
        columns = columns_from_settings(self.settings) | dict(self.columns or {})
        if not columns or self.columns is None or self.columns is not self._restored_columns:
            return columns
        labels = column_labels(data)
        return {role: column for role, column in columns.items() if column in labels}

    def _read(self, data: Any, values: Any, name: str, read_path: Callable[[str, bool], _engine.Ratings],
              only_pairs: bool = False, is_training: bool = False) -> _engine.Ratings:
        settings = dict(self._settings())
        reading = ReadOptions(self._columns(data), settings.get("model.objective") == "implicit", read_path,
                              bool(settings.get("data.events")), is_training)
        return read_interactions(data, values, reading, name, only_pairs)

    def _read_interactions(self, data: Any, values: Any, name: str, only_pairs: bool = False) -> _engine.Ratings:
        """Reads interactions for a query or an update of the fitted model.

        The model remembers the parsing settings of its training data, and applies them if they suit the file. The
        estimator's parsing settings are passed only if they differ from those.
        """
        model = self._fitted()
        layout = layout_settings(dict(self._settings()) | column_settings(self.columns))
        changed = {key: value for key, value in layout.items() if self._layout.get(key) != value}
        given = list((changed if set(changed) <= {"data.format"} else layout).items())
        given += [(key, value) for key, value in self._settings() if key == "data.events"]
        of_tables = [(key, value) for key, value in given if key in ("data.missing", "data.events")]
        return self._read(data, values, name,
                          lambda path, is_table: model.read(path, of_tables if is_table else given, only_pairs),
                          only_pairs)
