"""What the Python package offers and answers, as JSON. python/tests/releases_test.py compares it with recordings."""
import importlib
import inspect
import pathlib
import pickle
from collections.abc import Iterable
from typing import Any

import numpy as np
import ratings
import scipy.sparse
import shop
from answers import Json
from concerto_mf import Factorization, Metrics, als

MODULES = ("concerto_mf", "concerto_mf.factorization", "concerto_mf.als")
POSITIONAL = ("POSITIONAL_ONLY", "POSITIONAL_OR_KEYWORD")


def parameters(function: Any) -> list[list[Json]]:
    """Returns [name, kind, is required] for each parameter."""
    return [[one.name, one.kind.name, one.default is one.empty and not one.kind.name.startswith("VAR_")]
            for one in inspect.signature(function).parameters.values() if one.name != "self"]


def public_names(modules: Iterable[str] = MODULES) -> dict[str, Json]:
    """Maps "module:name" to the parameters of a function, the bases of an exception, or nothing for other things."""
    found: dict[str, Json] = {}
    for module in map(importlib.import_module, modules):
        for name in module.__all__:
            thing, path = getattr(module, name), f"{module.__name__}:{name}"
            if inspect.isclass(thing) and issubclass(thing, BaseException):
                found[path] = {"bases": [base.__name__ for base in thing.__mro__ if base.__module__ == "builtins"]}
                continue
            members = [member for member in dir(thing) if member[0] != "_"] if inspect.isclass(thing) else []
            for key, one in {path: thing, **{f"{path}.{member}": getattr(thing, member) for member in members}}.items():
                # Metrics inherits from dict, whose functions have no signatures that hold for every version of Python.
                function = one.__init__ if inspect.isclass(one) else one
                found[key] = {"parameters": parameters(one)} if hasattr(function, "__code__") else {}
    return found


def broken_calls(kept: list[list[Json]], now: list[list[Json]]) -> list[str]:
    """Says why a call that fitted the parameters `kept` may not fit `now`. New optional parameters break no call."""
    problems = []
    present = {name: (place, kind) for place, (name, kind, _) in enumerate(now)}
    for place, (name, kind, _) in enumerate(kept):
        if name not in present:
            problems.append(f"{name} is missing")
        elif present[name][1] not in (kind, "POSITIONAL_OR_KEYWORD") or (
                kind in POSITIONAL and present[name][0] != place):
            problems.append(f"{name} has another position or kind")
    required = {name for name, _, is_required in kept if is_required}
    return problems + [f"{name} is required" for name, _, is_required in now if is_required and name not in required]


def broken_name(path: str, kept: Json) -> list[str]:
    """Says how the present package differs from an entry of `public_names`."""
    module, _, names = path.partition(":")
    thing: Any = importlib.import_module(module)
    for name in names.split("."):
        if not hasattr(thing, name):
            return [f"{path} is missing"]
        thing = getattr(thing, name)
    if "bases" in kept:
        bases = {base.__name__ for base in thing.__mro__}
        return [f"{path} is no {base}" for base in kept["bases"] if base not in bases]
    problems = broken_calls(kept["parameters"], parameters(thing)) if "parameters" in kept else []
    return [f"{path}: {problem}" for problem in problems]


def interactions(has_text_ids: bool, held_out: bool = False) -> list[tuple[Any, Any, float]]:
    """Returns rows (user, item, value). The test set has only users who are in the training set."""
    return [(ratings.user_name(user), ratings.item_name(item), value) if has_text_ids else (user, item, value)
            for user, item, value in ratings.entries(held_out) if user < ratings.USERS]


def matrix() -> Any:
    users, items, values = zip(*interactions(False), strict=True)
    return scipy.sparse.csr_matrix((values, (users, items)), dtype=np.float32)


def ranking(pairs: Any) -> Json:
    return [{"item": np.asarray(item).item(), "score": float(score)} for item, score in pairs]


def ranking_of_arrays(arrays: Any) -> Json:
    return ranking(zip(*arrays, strict=True))


def factorization_answers(model: Any) -> Json:
    """Every list names what it excludes, because the default for an unpickled model is not part of the promise."""
    has_text_ids = isinstance(model.user_ids_[0], str)
    train, test = interactions(has_text_ids), interactions(has_text_ids, held_out=True)
    users, item = [train[0][0], train[-1][0]], train[0][1]
    history = [row for row in test if row[0] == test[0][0]]
    metrics = ["recall@20", "ndcg@20"] if model.objective == "implicit" else ["rmse", "mae"]
    found = {
        "user_ids": model.user_ids_.tolist(), "item_ids": model.item_ids_.tolist(), "mean": float(model.mean_),
        "shapes": [list(getattr(model, f"{side}_{table}_").shape)
                   for side in ("user", "item") for table in ("factors", "biases")],
        "knows": model.knows(users).tolist(),
        "recommend": ranking_of_arrays(model.recommend(users[0], 5, exclude=False)),
        "recommend among": ranking_of_arrays(model.recommend(users[0], 2, exclude=False, items=model.item_ids_[:6])),
        "recommend unseen": [ranking_of_arrays(row)
                             for row in zip(*model.recommend(users, 5, exclude=train), strict=True)],
        "recommend_from": [[user, ranking(best)] for user, best in model.recommend_from(history, 3).items()],
        "similar": ranking(model.similar(item, 3)),
        "predict": model.predict([row[:2] for row in test[:8]]).tolist(),
        "evaluate": dict(model.evaluate(test, exclude=train, metrics=metrics)),
    }
    if model.objective == "implicit":  # The explanation of a rating omits the mean and the bias, which is a fault.
        found["explain"] = ranking(model.explain(users[0], item, train)[:3])
    return found


def stored_answers(model: Any, has_seen_items: bool) -> Json:
    """Returns only what follows from the stored factors, seen items and feature map, without solving for a row."""
    found = {"user_ids": model.user_ids_.tolist(), "item_ids": model.item_ids_.tolist(),
             "recommend": ranking_of_arrays(model.recommend(3, 5, include_seen=True)),
             "similar": ranking(model.similar(5, 3)), "predict": model.predict([(0, 1), (3, 39)]).tolist()}
    if has_seen_items:
        found["recommend unseen"] = ranking_of_arrays(model.recommend(3, 5))
    if len(model.item_ids_) > ratings.ITEMS:
        new = {50: {"genre": "g1", "price": 2.5, "tags": "t0|t4"}, 51: {"genre": "g2", "price": 7.5, "tags": "t1|t3"}}
        found["added"] = model.add(item_features=new).predict([(3, 50), (3, 51)]).tolist()
    return found


def metrics_answers(metrics: Any) -> Json:
    users = list(metrics.per_user["user"])
    return {"values": dict(metrics), "baselines": metrics.baselines, "counts": metrics.counts,
            "standard_errors": metrics.standard_errors,
            "per_user": {name: dict(sorted(zip(map(str, users), map(float, column), strict=True))[:4])
                         for name, column in metrics.per_user.items() if name != "user"}}


def shop_metrics(model: Any) -> Any:
    lists = [(f"u{user}", f"p{item}") for user in range(shop.USERS) for item in range(user % 8, ratings.ITEMS, 8)]
    return model.evaluate([event[:3] for event in shop.events(held_out=True)], metrics=["ndcg@5"], include_seen=False,
                          lists=lists, per_user=True)


def shop_answers(model: Any) -> Json:
    """Uses the methods and arguments that release 0.4.0 added."""
    model.set_catalog({f"p{item}": {"title": f"Tea {item}", "brand": f"b{item % 4}"} for item in range(50)})
    rules = {"where": {"brand": ["b0", "b1"]}, "cap": {"brand": 2}}
    found = {
        "recommend": ranking_of_arrays(model.recommend("u3", 4, overlap=0.95)),
        "recent": ranking_of_arrays(model.recommend("u3", 4, recent=["p3", "p8"])),
        "filtered": ranking_of_arrays(model.recommend("u3", 3, **rules)),
        "similar": ranking(model.similar("p5", 3, **rules)), "titles": model.titles(["p5", "absent"]),
        "audience": ranking(model.audience("p5", 3)), "evaluate": metrics_answers(shop_metrics(model)),
    }
    model.remove(users="u1", items=["p1", "p2"])
    return found | {"after remove": ranking_of_arrays(model.recommend("u3", 4)),
                    "sizes": [len(model.user_ids_), len(model.item_ids_)]}


def als_answers(model: Any) -> Json:
    clicks = matrix()
    score, contributions, _ = model.explain(3, clicks, 5, N=3)
    found = {
        "attributes": {name: getattr(model, name) for name in (
            "factors", "regularization", "alpha", "use_native", "use_cg", "cg_steps", "iterations",
            "calculate_training_loss", "num_threads", "random_state", "fit_callback")},
        "dtype": model.dtype.name,
        "factors": [model.user_factors[3].tolist(), model.item_factors[5].tolist()],
        "norms": [float(model.user_norms[3]), float(model.item_norms[5])],
        "recommend": ranking_of_arrays(model.recommend(3, clicks[3], N=5)),
        "recommend filtered": ranking_of_arrays(model.recommend(3, clicks[3], 5, False, [0, 1, 2], True)),
        "similar_items": ranking_of_arrays(model.similar_items(5, N=4)),
        "similar_users": ranking_of_arrays(model.similar_users(3, N=4)),
        "recalculate_user": model.recalculate_user(3, clicks[3]).tolist(),
        "explain": [float(score), ranking(contributions)],
        "loss": als.calculate_loss(clicks, model.user_factors, model.item_factors, 0.1),
    }
    model.fit(clicks, show_progress=False)  # This continues from the stored factors, so nothing is drawn at random.
    return found | {"loss after fit": als.calculate_loss(clicks, model.user_factors, model.item_factors, 0.1)}


def answers_of_file(path: pathlib.Path) -> Json:
    """Loads a pickle or an .npz file, and returns what the model in it answers."""
    model = als.AlternatingLeastSquares.load(path) if path.suffix == ".npz" else pickle.loads(path.read_bytes())
    if isinstance(model, Metrics):
        return metrics_answers(model)
    if not isinstance(model, Factorization):
        return als_answers(model)
    found = {"parameters": model.get_params()}
    if path.stem.startswith("shop"):
        return found | (shop_answers(model) if hasattr(model, "user_factors_") else {})
    if path.stem in ("softmax", "features", "updated", "imported"):
        return found | stored_answers(model, path.stem != "imported")
    if not hasattr(model, "user_factors_"):
        return found | {"after fit": factorization_answers(model.fit(interactions(False)))["evaluate"]}
    return found | factorization_answers(model)
