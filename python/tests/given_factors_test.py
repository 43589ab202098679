"""Models from given factors, and the setting model.center."""
import os
import pickle
import subprocess

import numpy as np
import pandas as pd
import pytest
from concerto_mf import Factorization
from samples import stars

RANDOM = np.random.default_rng(3)
USERS, ITEMS = RANDOM.normal(size=(3, 4)).astype(np.float32), RANDOM.normal(size=(5, 4)).astype(np.float32)
SPARK = {"model.regularization_exponent": 1, "solver.inner": "cholesky"}


def by_id(ids, factors, wanted):
    rows = {one: row for row, one in enumerate(ids.tolist())}
    return factors[[rows[one] for one in wanted]]


def solved(ratings, rows, columns, fixed, regularization):
    """The least-squares factors of each id in the column `rows`, without a mean."""
    result = []
    for _, own in ratings.groupby(rows):
        y = fixed[own[columns]].astype(float)
        result.append(np.linalg.solve(y.T @ y + regularization * len(y) * np.eye(y.shape[1]), y.T @ own["rating"]))
    return np.array(result)


@pytest.mark.parametrize("ids", [None, [2, 0, 1], [70, 5, 900], [-4, 2**40, 0], [2**63 + 1, -1, 7], ["b", "a", "c d"],
                                 ["3", "1", "2"], pd.Series(["x", "z", "y"], dtype="category")], ids=str)
def test_each_id_keeps_its_factors_and_its_type(ids, tmp_path):
    model = Factorization.from_factors(USERS, ITEMS.astype(float), user_ids=ids, item_ids=list("edcba"))
    model.save(tmp_path / "model")
    wanted = [0, 1, 2] if ids is None else list(ids)
    for one in (model, Factorization.open(tmp_path / "model"), pickle.loads(pickle.dumps(model))):
        assert one.rank == 4 and np.array_equal(by_id(one.user_ids_, one.user_factors_, wanted), USERS)
        items, scores = one.recommend(wanted[1], 5, include_seen=True)
        order = np.argsort(-(ITEMS @ USERS[1]))
        assert items.tolist() == ["edcba"[k] for k in order]
        assert scores == pytest.approx((ITEMS @ USERS[1])[order], abs=1e-5)


def test_fold_in_uses_the_given_hyperparameters(tmp_path):
    Factorization.from_factors(USERS, ITEMS, regularization=0.3, alpha=2.0, settings=SPARK).save(tmp_path / "model")
    model = Factorization.open(tmp_path / "model")
    assert (model.regularization, model.alpha) == (0.3, 2.0)
    confidence = np.array([1, 7, 1, 3, 1.0])
    user = np.linalg.solve(ITEMS.T * confidence @ ITEMS + 0.3 * 2 * np.eye(4),
                           ITEMS.T @ (confidence * (confidence > 1)))
    scores = dict(model.recommend_from([(9, 1, 3.0), (9, 3, 1.0)])[9])
    assert scores == pytest.approx({item: ITEMS[item] @ user for item in (0, 2, 4)}, abs=1e-5)


def test_ratings_get_the_given_mean_and_biases():
    plain = Factorization.from_factors(USERS, ITEMS, objective="explicit")
    assert plain.predict([(1, 2)]) == pytest.approx([USERS[1] @ ITEMS[2]]) and not plain.settings_["model.center"]
    model = Factorization.from_factors(USERS, ITEMS, objective="explicit", item_biases=[0, 1, 2, 3, 4], mean=3.5)
    assert model.predict([(1, 2), (8, 4)]) == pytest.approx([USERS[1] @ ITEMS[2] + 5.5, 7.5])


@pytest.mark.parametrize("workers, settings", [(1, {}), (2, {"replication.layout": "replicated"}),
                                               (2, {"replication.layout": "partitioned"})])
def test_an_epoch_without_the_mean_continues_from_given_factors(workers, settings):
    ratings, random = stars(), np.random.default_rng(1)
    users = random.normal(size=(300, 4))
    model = Factorization.from_factors(users, random.normal(size=(80, 4)), objective="explicit", regularization=0.1,
                                       epochs=1, workers=workers, settings=SPARK | settings)
    model.fit(ratings, init_model=model)
    items = solved(ratings, "item", "user", users, 0.1)
    assert model.mean_ == 0
    assert by_id(model.item_ids_, model.item_factors_, range(80)) == pytest.approx(items, abs=1e-4)
    assert by_id(model.user_ids_, model.user_factors_, range(300)) == pytest.approx(
        solved(ratings, "user", "item", items, 0.1), abs=1e-3)


@pytest.mark.parametrize("parameters", [{}, {"solver": "als"}, {"workers": 2},
                                        {"workers": 2, "consistency": "bounded"},
                                        {"workers": 2, "solver": "als", "consistency": "eventual"}], ids=str)
def test_the_mean_stays_zero(parameters):
    ratings = stars()
    model = Factorization(rank=5, settings={"model.center": False, "model.biases": False}, **parameters).fit(ratings)
    assert model.mean_ == 0 and model.evaluate(ratings)["rmse"] < 0.8 * ratings["rating"].std()
    assert model.partial_fit([(1000, 3, 4.0)]).mean_ == 0


def test_the_mean_stays_zero_after_a_search_and_a_checkpoint(tmp_path):
    ratings = stars()
    model = Factorization(rank=4, settings={"model.center": False}).tune(ratings, epochs=10)
    model.set_params(epochs=2, checkpoints=tmp_path, settings=model.settings | {"output.checkpoint_every": 1})
    assert model.fit(ratings).mean_ == 0 and model.set_params(epochs=4).fit(ratings, resume=True).mean_ == 0
    with pytest.raises(ValueError, match=r"model\.center was false and is now true"):
        model.set_params(settings=model.settings | {"model.center": True}).fit(ratings, resume=True)


def test_a_model_from_factors_can_be_updated():
    ratings = stars()
    trained = Factorization("explicit", "als", 4, regularization=0.1, settings=SPARK | {"model.biases": False})
    trained.fit(ratings)
    model = Factorization.from_factors(
        trained.user_factors_, trained.item_factors_, user_ids=trained.user_ids_, item_ids=trained.item_ids_,
        objective="explicit", mean=trained.mean_, regularization=0.1, settings=SPARK)
    new = [(1000, 3, 4.0), (1000, 5, 1.0)]
    expected = trained.partial_fit(new).user_factors_
    assert model.partial_fit(new, history=ratings).user_factors_ == pytest.approx(expected)


def test_dicts_and_columns_give_each_id_its_row():
    model = Factorization.from_factors(pd.Series(list(USERS)), ITEMS[:2], user_ids={"c": 2, "a": 0, "b": 1},
                                       item_ids=[2**60, 1.0])
    assert model.predict([("c", 2**60), ("a", 1)]) == pytest.approx([USERS[2] @ ITEMS[0], USERS[0] @ ITEMS[1]])
    indexed = Factorization.from_factors(pd.DataFrame(USERS, index=list("abc")), ITEMS)
    assert indexed.predict([("c", 0)]) == pytest.approx([USERS[2] @ ITEMS[0]])


@pytest.mark.parametrize("arguments, message", [
    ({"user_factors": USERS[0]}, r"user_factors must have shape \(n_users, rank\)"),
    ({"item_factors": ITEMS[:0]}, "item_factors must .* not be empty"),
    ({"item_factors": [["a"]]}, "item_factors must be an array of numbers"),
    ({"item_factors": ITEMS[:, :3]}, "the items have 3 factors, but the users have 4"),
    ({"user_factors": USERS * [[1], [np.nan], [1]]}, "user_factors: row 1 .* NaN or infinite"),
    ({"user_factors": USERS * [[1], [1], [1e300]]}, "user_factors: row 2 .* NaN or infinite"),
    ({"user_ids": [1, 2]}, r"user_ids must have shape \(3,\)"),
    ({"user_ids": [7, 2, 7]}, 'user_ids: rows 0 and 2 have the same id "7"'),
    ({"user_ids": ["a", "b", "b"]}, 'user_ids: rows 1 and 2 have the same id "b"'),
    ({"user_ids": ["a", None, "b"]}, "user_ids: the id at position 1 is missing"),
    ({"user_ids": ["a", "", "b"]}, "empty"),
    ({"user_ids": {0: "a", 1: "b", 2: "c"}}, "keys may be rows"),
    ({"user_ids": {0: 1, 1: 2, 2: 0}}, "keys may be rows"),
    ({"rank": 5}, "it is 5, but the factors have 4 columns"),
    ({"mean": 3.0}, "need the explicit objective"),
    ({"loss": "softmax"}, "squared loss"),
    ({"settings": {"model.center": False}}, 'needs model.objective = "explicit"'),
    ({"settings": {"model.nonnegative": True}}, "negative value")])
def test_invalid_arguments_are_named(arguments, message):
    with pytest.raises(ValueError, match=message):
        Factorization.from_factors(**{"user_factors": USERS, "item_factors": ITEMS, **arguments})


@pytest.mark.skipif("CONCERTO_PROGRAM" not in os.environ, reason="the command is not available")
def test_the_command_imports_the_arrays_of_numpy(tmp_path):
    (tmp_path / "factors").mkdir()
    np.save(tmp_path / "factors/users.npy", USERS.astype(float))
    np.save(tmp_path / "factors/items.npy", np.asfortranarray(ITEMS))
    subprocess.run([os.environ["CONCERTO_PROGRAM"], "import", "factors", "--out", "model"], cwd=tmp_path, check=True)
    model = Factorization.open(tmp_path / "model")
    assert np.array_equal(by_id(model.user_ids_, model.user_factors_, range(3)), USERS)
    assert np.array_equal(by_id(model.item_ids_, model.item_factors_, range(5)), ITEMS)
