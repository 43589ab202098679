"""Non-negative ALS, compared with SciPy's solver for non-negative least squares."""
import itertools

import numpy as np
import pytest
import scipy.optimize
from concerto_mf import Factorization
from samples import stars

PENALTY, ALPHA = 0.02, 2.0
OBJECTIVES = pytest.mark.parametrize("objective", ["explicit", "implicit"])


def estimator(objective, rank=12, settings=(), **parameters):
    own = {"model.center": False} if objective == "explicit" else {}
    usual = {"model.nonnegative": True, "model.regularization_exponent": 1}
    return Factorization(objective, "als", rank, alpha=ALPHA if objective == "implicit" else None,
                         settings=usual | own | dict(settings),
                         **{"regularization": PENALTY, "epochs": 3, **parameters})


def sorted_factors(model):
    return (model.user_factors_[np.argsort(model.user_ids_)].astype(float),
            model.item_factors_[np.argsort(model.item_ids_)].astype(float))


def best_row(objective, fixed, columns, values, penalty=PENALTY):
    if objective == "explicit":
        matrix, right, count = fixed[columns], values, len(values)
    else:
        roots, liked = np.ones(len(fixed)), np.zeros(len(fixed))
        roots[columns], liked[columns] = np.sqrt(1 + ALPHA * np.abs(values)), values > 0
        matrix, right, count = roots[:, None] * fixed, roots * liked, liked.sum()
    rank = fixed.shape[1]
    return scipy.optimize.nnls(np.vstack([matrix, np.sqrt(penalty * count) * np.eye(rank)]),
                               np.append(right, np.zeros(rank)), maxiter=10_000)[0]


def best_users(objective, ratings, items, penalty=PENALTY):
    return np.array([best_row(objective, items, own["item"].to_numpy(), own["rating"].to_numpy(float), penalty)
                     for _, own in ratings.groupby("user")])


@OBJECTIVES
@pytest.mark.parametrize("rank, backend", [(1, "cpu"), (12, "reference"), (12, "cpu"), (70, "cpu"), (128, "cpu")])
def test_each_user_is_the_constrained_minimum(objective, rank, backend):
    ratings = stars()
    model = estimator(objective, rank, device=backend).fit(ratings)
    users, items = sorted_factors(model)
    assert users.min() >= 0 and items.min() >= 0 and (rank == 1 or (users == 0).any())
    assert users == pytest.approx(best_users(objective, ratings, items), abs=2e-4 * users.max())
    assert all(after["loss"] < before["loss"] for before, after in itertools.pairwise(model.history_))


def test_singular_systems_are_solved():
    ratings = stars(40, 20)
    users, items = sorted_factors(estimator("explicit", 16, regularization=0.0).fit(ratings))
    errors = [np.sum((np.sum(found[ratings["user"]] * items[ratings["item"]], axis=1) - ratings["rating"]) ** 2)
              for found in (users, best_users("explicit", ratings, items, 0.0))]
    assert users.min() >= 0 and errors[0] <= errors[1] + 1e-3


@OBJECTIVES
@pytest.mark.parametrize("settings", [{"replication.layout": "replicated", "replication.collective": "factors"},
                                      {"replication.layout": "partitioned"}], ids=str)
def test_workers_train_the_model_of_one_process(objective, settings):
    alone = sorted_factors(estimator(objective).fit(stars()))
    for found, expected in zip(sorted_factors(estimator(objective, settings=settings, workers=2).fit(stars())), alone,
                               strict=True):
        assert found.min() >= 0 and found == pytest.approx(expected, abs=1e-3)


@OBJECTIVES
@pytest.mark.parametrize("consistency", ["bounded", "eventual"])
def test_relaxed_workers_keep_the_constraint(objective, consistency):
    model = estimator(objective, workers=2, consistency=consistency, epochs=15).fit(stars())
    assert model.user_factors_.min() == 0 and model.item_factors_.min() == 0
    assert model.history_[-1]["loss"] < estimator(objective, epochs=1).fit(stars()).history_[-1]["loss"]


@OBJECTIVES
def test_fold_in_explanations_and_updates_of_a_saved_model_keep_the_constraint(objective, tmp_path):
    estimator(objective).fit(stars()).save(tmp_path / "model", keep_seen=True)
    model = Factorization.open(tmp_path / "model")
    columns, values = np.array([3, 9, 40, 41]), np.array([5.0, 1.0, 0.5, 4.0])
    history = [(1000, int(item), value) for item, value in zip(columns, values, strict=True)]
    items = sorted_factors(model)[1]
    user = best_row(objective, items, columns, values)
    assert (user == 0).any()
    scores = dict(model.recommend_from(history)[1000])
    assert scores == pytest.approx({item: items[item] @ user for item in scores}, abs=1e-4)
    assert sum(part for _, part in model.explain(1000, 7, history)) == pytest.approx(items[7] @ user, abs=1e-4)
    users, items = sorted_factors(model.partial_fit([*history, (5, 80, 3.0)]))
    assert users.min() >= 0 and items.min() >= 0
    assert users[-1] == pytest.approx(best_row(objective, items, columns, values), abs=1e-4)


def test_new_users_of_new_items_get_factors():
    model = estimator("explicit", 2).fit(stars()).partial_fit([(1000 + k, 1000 + k, 4.0) for k in range(30)])
    assert sorted_factors(model)[0][-30:].max(axis=1).min() > 0


def test_a_score_is_explained_without_regularization():
    model = estimator("explicit", 16, regularization=0.0).fit(stars(40, 20))
    parts = [part for item in range(20) for _, part in model.explain(1000, item, [(1000, 3, 5.0), (1000, 9, 1.0)])]
    assert parts and np.isfinite(parts).all()


def test_biases_are_not_constrained():
    model = estimator("explicit", settings={"model.center": True, "model.biases": True}).fit(stars())
    assert model.user_factors_.min() == 0 and model.user_biases_.min() < 0 and model.evaluate(stars())["rmse"] < 0.4


@pytest.mark.parametrize("parameters, settings, message", [
    ({"loss": "softmax"}, {}, 'set model.loss = "squared"'),
    ({"solver": "subspace"}, {}, 'needs solver.kind = "als"'),
    ({"rank": 1025}, {}, "at most 1024 factors"),
    ({}, {"solver.momentum": 0.2}, "remove solver.momentum"),
    ({}, {"solver.accelerate": True}, "remove solver.accelerate")])
def test_unsupported_combinations_are_rejected(parameters, settings, message):
    with pytest.raises(ValueError, match=message):
        Factorization("implicit", settings={"model.nonnegative": True, **settings}, **parameters).fit(stars())
