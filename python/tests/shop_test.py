"""auto=True, validation sets, periods and the comparison with other lists."""
import datetime
import os
import pathlib
import pickle
import subprocess
import sys

import numpy as np
import pandas as pd
import pytest
from concerto_mf import Factorization, split_by_time, split_by_user

CUT = "2026-06-16"


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    path = tmp_path_factory.mktemp("shop")
    script = pathlib.Path(os.environ["CONCERTO_MANUAL"], "examples/shop.py")
    subprocess.run([sys.executable, script], cwd=path, check=True)
    return path


@pytest.fixture
def orders(folder):
    return pd.read_csv(folder / "orders.csv")


@pytest.mark.parametrize("size", ["14d", CUT, datetime.timedelta(14), datetime.date(2026, 6, 16), pd.Timestamp(CUT),
                                  pd.Timestamp(CUT, tz="UTC"), np.datetime64(CUT), np.timedelta64(2, "W")])
def test_periods(orders, size):
    assert split_by_time(orders, size)[1].equals(orders[orders.date >= CUT])


def test_baskets(orders):
    train, test = split_by_user(orders, 0.001, baskets=True)
    assert len(test) > test.customer_id.nunique() > 1900
    assert train.merge(test, on=["customer_id", "date"]).empty


def test_auto_is_the_same_for_frames_files_and_workers(orders, folder):
    model = Factorization(rank=16, auto=True).fit(orders)
    assert model.settings_["model.objective"] == "implicit"
    assert model.settings_["model.trend"]
    for workers, data in ((1, folder / "orders.csv"), (2, orders)):
        other = Factorization(rank=16, auto=True, workers=workers).fit(data)
        assert other.choices_ == model.choices_
        np.testing.assert_allclose(other.recommend("c1")[1], model.recommend("c1")[1], rtol=0.02)


@pytest.mark.parametrize(("column", "objective"), [("quantity", "implicit"), ("rating", "explicit")])
def test_auto_finds_ratings(orders, column, objective):
    frame = orders.assign(**{column: orders.product_id.str.len()})
    assert Factorization(rank=4, auto=True).fit(frame).settings_["model.objective"] == objective


def test_auto_without_column_names(orders):
    assert Factorization(rank=16, auto=True).fit(orders.set_axis(range(3), axis=1)).settings_["model.trend"]


def test_saved_and_pickled_models_recommend_and_update(orders, tmp_path):
    earlier, later = split_by_time(orders, CUT)
    model = Factorization(rank=16, auto=True).fit(earlier)
    model.save(tmp_path / "m")
    copies = [Factorization.open(tmp_path / "m"), pickle.loads(pickle.dumps(model))]
    before, after = model.recommend_frame(), model.partial_fit(later).recommend_frame()
    for other in copies:
        assert other.recommend_frame().equals(before)
        assert other.partial_fit(later).recommend_frame().equals(after)


@pytest.mark.parametrize("workers", [1, 2])
@pytest.mark.filterwarnings("ignore:.*also in the training")
def test_a_frame_validates_as_its_period_does(orders, workers, tmp_path):
    earlier, later = split_by_time(orders, CUT)
    model = Factorization("implicit", rank=16, workers=workers, settings={"solver.stop_after": 2})
    expected = [epoch["validation_recall@20"] for epoch in model.fit(orders, validation="14d").history_]
    model.fit(earlier, validation=later)
    assert [epoch["validation_recall@20"] for epoch in model.history_] == pytest.approx(expected)
    assert model.evaluate(later)["recall@20"] == pytest.approx(max(expected))
    model.save(tmp_path / "m")
    assert Factorization.open(tmp_path / "m").fit(earlier).rank == 16


@pytest.mark.filterwarnings("ignore:.*also in the training")
def test_auto_and_tune_with_a_frame_of_events(orders):
    earlier, later = split_by_time(orders.assign(event=np.resize(["view", "purchase"], len(orders))), CUT)
    model = Factorization(rank=16, auto=True, events={"view": 1, "purchase": 3}).fit(earlier, validation=later)
    assert model.knows(later.customer_id).all()
    model.tune(earlier, validation=later, epochs=10)
    assert not model.auto
    assert model.fit(earlier).settings_["model.trend"]


@pytest.mark.parametrize("include_seen", [False, True])
@pytest.mark.filterwarnings("ignore:.*also in the")
def test_other_lists_and_metrics_for_each_user(orders, include_seen):
    earlier, later = split_by_time(orders, CUT)
    model = Factorization("implicit", rank=16).fit(earlier)
    lists = model.recommend_frame(n=20, include_seen=include_seen).sample(frac=1, random_state=1)
    metrics = model.evaluate(later, lists=lists, per_user=True, include_seen=include_seen)
    assert metrics.baselines["other_lists"] == pytest.approx(metrics)
    table = pd.DataFrame(metrics.per_user)
    assert set(table.user) <= set(later.customer_id)
    assert table["other_lists_ndcg@20"].mean() == pytest.approx(metrics["ndcg@20"])
    assert table["ndcg@20"].sem() == pytest.approx(metrics.standard_errors["ndcg@20"], rel=0.01)


def test_own_counts_of_frames_jobs_and_pickles(orders):
    staple = pd.DataFrame({"customer_id": "c1", "product_id": "p3", "date": sorted(set(orders.date))[-9:]})
    earlier, later = split_by_time(pd.concat([orders, staple]), "4d")
    settings = {"model.repeats": True, "model.repeat_weight": 0.5}
    for workers in 1, 2:
        model = Factorization("implicit", rank=8, settings=settings, workers=workers).fit(earlier)
        model = pickle.loads(pickle.dumps(model))
        item, adds = model.own_counts("c1")[0]
        assert (item, adds) == ("p3", 0.5 * earlier.query("customer_id == 'c1' and product_id == 'p3'").date.nunique())
        assert model.recommend("c1")[0][0] == "p3"
        assert "own_most_frequent" in model.evaluate(later).baselines
    assert model.partial_fit(later).own_counts("c1")[0] == ("p3", adds + 2)


def test_known_input_is_skipped(orders):
    earlier, later = split_by_time(orders, "4d")
    model = Factorization("implicit", rank=8, alpha=2).fit(earlier).partial_fit(later)
    once = model.user_factors_.copy()
    assert np.array_equal(model.partial_fit(later[::-1]).user_factors_, once)


@pytest.mark.parametrize("workers", [1, 2])
def test_visits_are_scored_as_new_users(orders, workers):
    visits = orders.assign(customer_id=orders.customer_id + orders.date)
    _, later = split_by_time(visits, "14d")
    model = Factorization("implicit", rank=8, workers=workers, settings={"data.split.test": "14d"}).fit(visits)
    for metrics in model.metrics_, model.evaluate(later):
        assert not metrics
        part = metrics.parts["new_users"]
        assert part["ndcg@20"] > part.baselines["popularity"]["ndcg@20"]


def test_a_matrix_of_low_rank_is_recovered():
    draw = np.random.default_rng(3)
    truth = draw.normal(size=(600, 5)) @ draw.normal(size=(5, 200)) / 5 ** 0.5
    known = draw.random(truth.shape) < 0.2
    rows = (*known.nonzero(), (truth + 0.1 * draw.normal(size=truth.shape))[known])
    for settings in {"auto": True}, {"rank": 5, "regularization": 0.01}:
        predicted = Factorization("explicit", **settings).fit(rows).predict(np.argwhere(~known))
        assert np.sqrt(np.mean((predicted - truth[~known]) ** 2)) < 0.12
