"""Models of ratings and clicks, from data as people have it, after scikit-learn's rules."""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Mapping
from typing import Any, ClassVar

import numpy as np
import numpy.typing as npt

from . import _engine
from ._entries import pairs_of, read_entries
from ._progress import bar

__all__ = ["Factorization", "NotFittedError"]

_NO_ROW = np.uint32(2**32 - 1)
_PAIRS = 1 << 18  # predicted at a time


class NotFittedError(ValueError, AttributeError):
    """Something was asked of a model before it was trained."""


class Factorization:
    """Factors of users and items, by the engine and with the models of the program `concerto`.

    Entries go in as a path (any file that `concerto train` reads, or Parquet), a data frame of pandas or polars, a
    sparse matrix of SciPy whose rows are users, or an array of rows `user, item` or `user, item, value`. Ids are texts
    or numbers, and come back as what they were.

    Args:
        objective: "explicit" for ratings, "implicit" for clicks, plays or purchases.
        solver: "als", "subspace" or "sgd"; None for what suits the objective.
        rank: how many factors a user and an item have; with None `tune` looks for it too.
        epochs: passes over the data.
        regularization: penalty of large factors.
        alpha: implicit only: entries weigh 1 + alpha * value, others 1.
        unobserved_weight: implicit only, in place of alpha: entries weigh 1, others this.
        seed: of the first factors, and of what is drawn.
        threads: 0 for every processor that this process may use, within its CPU quota.
        columns: names of the columns by role ("user", "item", "value", "time"), where they are not found by themselves.
        settings: any other key of the configuration, such as {"solver.cg_steps": 5}.
        progress: show a bar by tqdm, where that is installed.

        What is None is chosen to fit the data.

    Attributes:
        user_factors_, item_factors_: arrays of shape (users, rank) and (items, rank), read-only, without a copy.
        user_ids_, item_ids_: whose rows these are.
        user_biases_, item_biases_: one for each row; empty for a model without.
        mean_: of the ratings; 0 for an implicit model.
        metrics_: those of what {"data.split.test": 0.1} held out.
    """

    _KEYS: ClassVar[dict[str, str]] = {
        "objective": "model.objective", "solver": "solver.kind", "rank": "model.rank", "epochs": "solver.epochs",
        "regularization": "model.regularization", "alpha": "model.alpha",
        "unobserved_weight": "model.unobserved_weight", "seed": "model.seed", "threads": "compute.threads"}
    _PARAMETERS = (*_KEYS, "columns", "settings", "progress")

    def __init__(self, objective: str = "explicit", solver: str | None = None, rank: int | None = 64, *,
                 epochs: int | None = None, regularization: float | None = None, alpha: float | None = None,
                 unobserved_weight: float | None = None, seed: int = 1, threads: int = 0,
                 columns: Mapping[str, Any] | None = None, settings: Mapping[str, Any] | None = None,
                 progress: bool = False) -> None:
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

    # -- scikit-learn --

    def get_params(self, deep: bool = True) -> dict[str, Any]:
        """The arguments of the constructor as they are now."""
        return {name: getattr(self, name) for name in self._PARAMETERS}

    def set_params(self, **params: Any) -> Factorization:
        """Changes some. ValueError for a name that the constructor does not have."""
        for name, value in params.items():
            if name not in self._PARAMETERS:
                raise ValueError(f"{name!r} is no parameter; there are {', '.join(self._PARAMETERS)}")
            setattr(self, name, value)
        return self

    def __sklearn_tags__(self) -> Any:
        from sklearn.utils import InputTags, Tags, TargetTags
        return Tags(estimator_type=None, target_tags=TargetTags(required=False),
                    input_tags=InputTags(string=True))

    def __sklearn_is_fitted__(self) -> bool:
        return hasattr(self, "_model")

    def __repr__(self) -> str:
        usual = Factorization().get_params()
        changed = [f"{name}={value!r}" for name, value in self.get_params().items() if value != usual[name]]
        return f"Factorization({', '.join(changed)})"

    # -- training --

    def fit(self, X: Any, y: Any = None) -> Factorization:  # noqa: N803, as scikit-learn has it
        """Trains anew. Ctrl-C ends that within a second or so, and leaves the model that was there.

        Args:
            X: the entries.
            y: their values, where X has none.
        """
        entries = read_entries(X, y, self.columns, dict(self._settings()), "X")
        if len(entries.ratings) == 0:
            raise ValueError("X has no entries")
        with bar(None, self.progress) as shown:
            def tell(epoch: int, epochs: int) -> None:
                shown.total = epochs
                shown.update(epoch - getattr(shown, "n", 0))
            self._model = _engine.train(entries.ratings, self._settings(), tell if self.progress else None)
        self._has_numbers = (entries.has_user_numbers, entries.has_item_numbers)
        self._known_ids: dict[bool, npt.NDArray[Any]] = {}
        return self

    def tune(self, X: Any, y: Any = None, *, metric: str | None = None,  # noqa: N803
             epochs: int = 60, seconds: float = float("inf")) -> Factorization:
        """Looks for settings with which held-out entries are foretold best, and sets them. Then call `fit`.

        Only what is None is searched. That ends after `epochs` of training or `seconds`. `trials_` has what was tried.
        What is found suits the objective; for another one begin with a new object.
        """
        if epochs < 1:
            raise ValueError(f"epochs is to be at least 1, not {epochs}")
        trials: list[dict[str, Any]] = []
        ratings = self._entries(X, y, "X")
        with bar(None, self.progress) as shown:
            def tell(trial: dict[str, Any]) -> None:
                trial["settings"] = {key: _number(text) for key, text in trial["settings"].items()}
                trials.append(trial)
                shown.set_postfix({"score": trial["score"]})
                shown.update(1)
            found = _engine.tune(ratings, self._settings(), epochs, seconds, metric or "", tell)
        self._take_settings(found)
        self.trials_ = trials
        return self

    # -- answers --

    def recommend(self, users: Any, n: int = 10, *, exclude: Any = True,
                  items: Any = None) -> tuple[npt.NDArray[Any], npt.NDArray[np.float32]]:
        """The best items of one user or of many; many at once are faster by far.

        Args:
            users: an id, or a sequence of ids.
            n: how many for each.
            exclude: what a user is not to get: True for what the model was trained on, or entries as for `fit`. False:
                nothing is left out. A model that was opened does not know what it was trained on.
            items: ids to choose from; those that the model does not know are left out.

        Returns:
            ids and scores, best first: of one user arrays of at most n places; of many of shape (users, n), where
            places for which there is no item have the id None (-1 among numbers) and the score NaN.
        """
        model = self._fitted()
        users = _listed(users)
        is_one = np.ndim(users) == 0
        rows = self._rows(True, [users] if is_one else users)
        if (rows == _NO_ROW).any():
            unknown = np.asarray([users] if is_one else users)[rows == _NO_ROW]
            raise ValueError(f"users: the model does not know {_some(unknown)}; knows(users) tells who is known, and "
                             "recommend_from takes people by what they have met")
        among = np.empty(0, dtype=np.uint32)
        if items is not None:
            among = self._rows(False, _listed(items))
            among = np.unique(among[among != _NO_ROW])
            if not len(among):
                raise ValueError("items: the model knows none of them")
        if exclude is True:
            _require_entries(model)
        met = None if isinstance(exclude, bool) else self._entries(exclude, None, "exclude", only_pairs=True)
        places, scores = model.recommend(rows, _count(n), exclude is True, met, among)
        has_nothing = np.isin(rows, model.unused(True))  # users of a matrix without entries
        places[has_nothing], scores[has_nothing] = -1, np.nan
        ids = self.item_ids_
        if is_one:
            found = places[0] >= 0
            return ids[places[0][found]], scores[0][found]
        missing = None if ids.dtype == object else -1
        return np.append(ids, np.asarray([missing], dtype=ids.dtype))[places], scores

    def knows(self, users: Any) -> npt.NDArray[np.bool_]:
        """Which of these ids are users of the model."""
        known: npt.NDArray[np.bool_] = self._rows(True, _listed(users)) != _NO_ROW
        return known

    def recommend_from(self, histories: Any, n: int = 10) -> dict[Any, list[tuple[Any, float]]]:
        """The same for people whom the model need not know, from what they have met: entries as for `fit`.

        Returns a list of (item, score) for each; an empty one for who has met nothing that the model knows.
        """
        lists = self._fitted().recommend_from(self._entries(histories, None, "histories"), _count(n))
        user, item = (self._id_type(ids) for ids in (self.user_ids_, self.item_ids_))
        return {_as(user, name): [(_as(item, one), score) for one, score in best] for name, best in lists}

    def similar(self, item: Any, n: int = 10) -> list[tuple[Any, float]]:
        """Items whose factors point in the most similar direction, with cosines."""
        if np.ndim(_listed(item)) != 0:
            raise ValueError("item is to be one id")
        kind = self._id_type(self.item_ids_)
        return [(_as(kind, name), cosine) for name, cosine in self._fitted().similar(str(item), _count(n))]

    def explain(self, user: Any, item: Any, entries: Any = None) -> list[tuple[Any, float]]:
        """What each entry of a user adds to the score of an item, most first.

        `entries` are those that the model was trained on where none are given.
        """
        given = None if entries is None else self._entries(entries, None, "entries")
        kind = self._id_type(self.item_ids_)
        return [(_as(kind, name), adds) for name, adds in self._fitted().explain(str(user), str(item), given)]

    def predict(self, X: Any) -> npt.NDArray[np.float32]:  # noqa: N803
        """The score of each pair in rows `user, item` of an array or a data frame; for a model of ratings, the rating.

        Who or what the model does not know adds nothing to the mean.
        """
        users, items = pairs_of(X, self.columns, "X")
        rows = [self._rows(True, users), self._rows(False, items)]
        scores = np.full(len(rows[0]), self.mean_, dtype=np.float32)
        for place, biases in zip(rows, (self.user_biases_, self.item_biases_), strict=True):
            if len(biases):
                known = place != _NO_ROW
                scores[known] += biases[place[known]]
        both = np.flatnonzero((rows[0] != _NO_ROW) & (rows[1] != _NO_ROW))
        for begin in range(0, len(both), _PAIRS):
            some = both[begin:begin + _PAIRS]
            scores[some] += np.einsum("ij,ij->i", self.user_factors_[rows[0][some]], self.item_factors_[rows[1][some]])
        return scores

    def evaluate(self, X: Any, y: Any = None, *, exclude: Any = True,  # noqa: N803
                 metrics: str | Iterable[str] = ()) -> dict[str, float]:
        """Metrics on held-out entries, such as "rmse", "recall@20" or "ndcg@10"; by default two that fit the objective.

        `exclude` is what rankings leave out, as in `recommend`: the entries that the model was trained on.
        """
        model = self._fitted()
        wanted = [metrics] if isinstance(metrics, str) else list(metrics)
        if set(wanted) <= {"rmse", "mae"} if wanted else not model.is_implicit():
            exclude = False  # errors of ratings leave nothing out
        if exclude is True:
            _require_entries(model)
        trained = None if exclude is True else _engine.Ratings()
        if not isinstance(exclude, bool):
            trained = self._entries(exclude, None, "exclude", only_pairs=True)
        return dict(model.evaluate(self._entries(X, y, "X"), trained, wanted))

    def score(self, X: Any, y: Any = None) -> float:  # noqa: N803
        """How well entries are foretold, more being better: the RMSE of ratings below zero, the recall@20 of clicks."""
        if hasattr(X, "tocoo"):
            raise ValueError("X: a part of a matrix does not tell whose rows it has; give rows of user and item")
        if self._fitted().is_implicit():
            return self.evaluate(X, y, metrics=["recall@20"])["recall@20"]
        return -self.evaluate(X, y, metrics=["rmse"])["rmse"]

    # -- what it learned --

    @property
    def user_factors_(self) -> npt.NDArray[np.float32]:
        return self._fitted().factors(True)

    @property
    def item_factors_(self) -> npt.NDArray[np.float32]:
        return self._fitted().factors(False)

    @property
    def user_biases_(self) -> npt.NDArray[np.float32]:
        return self._fitted().biases(True)

    @property
    def item_biases_(self) -> npt.NDArray[np.float32]:
        return self._fitted().biases(False)

    @property
    def mean_(self) -> float:
        return self._fitted().mean()

    @property
    def metrics_(self) -> dict[str, float]:
        return dict(self._fitted().metrics())

    @property
    def user_ids_(self) -> npt.NDArray[Any]:
        return self._ids(True)

    @property
    def item_ids_(self) -> npt.NDArray[Any]:
        return self._ids(False)

    # -- keeping --

    def save(self, path: str | os.PathLike[str], *, tag: str | None = None) -> None:
        """Writes a model directory, which `open` reads, and the program `concerto` too. Whole, or not at all.

        With a tag it adds a version of that name to the directory, and makes it current. ValueError where the tag is
        taken, or where the directory holds versions and no tag is given.
        """
        self._fitted().save(os.fsdecode(path), tag or "")

    @classmethod
    def open(cls, path: str | os.PathLike[str], *, threads: int = 0) -> Factorization:
        """A model that `save` or `concerto train` wrote; "folder@name" for one of its versions."""
        engine_model = _engine.Recommender.open(os.fsdecode(path), threads)
        model = cls(threads=threads)
        model._model, model._has_numbers, model._known_ids = engine_model, (None, None), {}
        kept = json.loads(engine_model.config())
        if kept:
            model.objective = kept["model"]["objective"]
            model.solver = kept["solver"]["kind"]
        model.rank = model.item_factors_.shape[1]
        return model

    def __copy__(self) -> Factorization:
        other = Factorization.__new__(Factorization)
        other.__dict__.update(self.__dict__)
        return other

    def __getstate__(self) -> dict[str, Any]:
        state = {name: value for name, value in self.__dict__.items() if name not in ("_model", "_known_ids")}
        if hasattr(self, "_model"):
            import tempfile
            from pathlib import Path
            with tempfile.TemporaryDirectory() as folder:
                self.save(Path(folder, "model"))
                state["_files"] = {file.name: file.read_bytes() for file in Path(folder, "model").iterdir()}
        return state

    def __setstate__(self, state: dict[str, Any]) -> None:
        files = state.pop("_files", None)
        self.__dict__.update(state, _known_ids={})
        if files is not None:
            import tempfile
            from pathlib import Path
            with tempfile.TemporaryDirectory() as folder:
                for name, content in files.items():
                    Path(folder, name).write_bytes(content)
                self._model = _engine.Recommender.open(folder, self.threads)

    # -- within --

    def _fitted(self) -> _engine.Recommender:
        model: _engine.Recommender | None = self.__dict__.get("_model")
        if model is None:
            raise NotFittedError("this model is not trained yet; call fit first")
        return model

    def _settings(self) -> list[tuple[str, _engine.SettingValue]]:
        """Keys of the configuration, as the engine takes them."""
        found = {key: getattr(self, name) for name, key in self._KEYS.items() if getattr(self, name) is not None}
        for key, value in (self.settings or {}).items():
            if value is None:
                continue
            if key in found:
                name = next(name for name, known in self._KEYS.items() if known == key)
                raise ValueError(f"settings: {key} is the parameter {name}")
            found[key] = value
        return [(key, _plain(key, value)) for key, value in found.items()]

    def _take_settings(self, found: list[tuple[str, _engine.SettingValue]]) -> None:
        """Takes over what a search has chosen."""
        parameters = {key: name for name, key in self._KEYS.items()}
        others = dict(self.settings or {})
        for key, value in found:
            if key in parameters:
                setattr(self, parameters[key], value)
            elif key.startswith(("model.", "solver.")):
                others[key] = value
        self.settings = others or None

    def _entries(self, data: Any, values: Any, name: str, only_pairs: bool = False) -> _engine.Ratings:
        return read_entries(data, values, self.columns, dict(self._settings()), name, only_pairs).ratings

    def _rows(self, of_users: bool, ids: Any) -> npt.NDArray[np.uint32]:
        """Rows of ids; _NO_ROW for those that the model does not know."""
        model = self._fitted()
        wanted = np.asarray(ids)
        if wanted.dtype.kind == "i" or (wanted.dtype.kind == "u" and (wanted.size == 0 or wanted.max() < 2**63)):
            return model.rows_of_numbers(of_users, np.ascontiguousarray(wanted, dtype=np.int64).ravel())
        return model.rows_of_texts(of_users, [str(one) for one in wanted.ravel().tolist()])

    def _ids(self, of_users: bool) -> npt.NDArray[Any]:
        """By row: numbers if they came as such, else texts."""
        model = self._fitted()
        if of_users not in self._known_ids:
            ids = model.ids(of_users)
            has_numbers = self._has_numbers[0 if of_users else 1]
            if isinstance(ids, list):
                if has_numbers is None:  # a file, where small numbers are numbers
                    has_numbers = all(text.isdecimal() and text == str(int(text)) for text in ids)
                known = _numbers(ids) if has_numbers else np.asarray(ids, dtype=object)
            else:
                known = ids if has_numbers is not False else np.asarray(ids.astype(str), dtype=object)
            known.setflags(write=False)
            self._known_ids[of_users] = known
        return self._known_ids[of_users]

    @staticmethod
    def _id_type(ids: npt.NDArray[Any]) -> type:
        return str if len(ids) and isinstance(ids[0], str) else int


def _require_entries(model: _engine.Recommender) -> None:
    if not model.knows_entries():
        raise ValueError("exclude: a model that was opened or unpickled does not know what it was trained on; give "
                         "those entries, or False to leave out nothing")


def _as(kind: type, text: str) -> Any:
    """An id as it came; beside numbers there may be texts that the model does not know."""
    return int(text) if kind is int and text.removeprefix("-").isdecimal() else text


def _numbers(texts: list[str]) -> npt.NDArray[Any]:
    """As whole numbers of 64 bits, or as Python's where they are longer."""
    numbers = [int(text) for text in texts]
    fits = all(-2**63 <= number < 2**63 for number in numbers)
    return np.asarray(numbers, dtype=np.int64 if fits else object)


def _plain(key: str, value: Any) -> _engine.SettingValue:
    """NumPy's scalars as Python's."""
    if isinstance(value, np.generic):
        value = value.item()
    if isinstance(value, tuple):
        value = list(value)
    if not isinstance(value, (bool, int, float, str, list)):
        raise ValueError(f"settings: {key} is to be a number, a text, True or False, not {value!r}; keys have their "
                         "table before them, such as \"solver.cg_steps\"")
    plain: _engine.SettingValue = value
    return plain


def _listed(ids: Any) -> Any:
    """Sets and the like as lists; one id stays one."""
    is_one = isinstance(ids, (str, bytes)) or not isinstance(ids, Iterable)
    return ids if is_one or hasattr(ids, "__array__") else list(ids)


def _number(text: str) -> int | float | str:
    """A setting as it is given."""
    for kind in (int, float):
        try:
            return kind(text)
        except ValueError:
            pass
    return text


def _count(n: Any) -> int:
    if n != int(n) or n < 0:
        raise ValueError(f"n is to be a whole number from 0, not {n}")
    return int(n)


def _some(ids: npt.NDArray[Any]) -> str:
    return repr(ids[0].item() if hasattr(ids[0], "item") else ids[0]) + (f" and {len(ids) - 1} more" if len(ids) > 1
                                                                        else "")
