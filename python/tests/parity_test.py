"""What the estimator shares with the command: seen items, warnings, publishing, defaults, ids and times."""
import copy
import pickle

import numpy as np
import pandas as pd
import polars as pl
import pytest
from concerto_mf import ConcertoWarning, Factorization
from sklearn.base import clone

pytestmark = pytest.mark.filterwarnings("error::concerto_mf.ConcertoWarning")


def tastes(users=150, items=45):
    """Three groups of users, who mostly meet the items of their group and rate those higher."""
    draw = np.random.default_rng(1)
    is_own = np.arange(users)[:, None] % 3 == np.arange(items) % 3
    user, item = np.nonzero(draw.random(is_own.shape) < np.where(is_own, 0.7, 0.1))
    return pd.DataFrame({"user": user + 1, "item": item + 1,
                         "rating": draw.integers(1, 4, len(user)) + 2 * is_own[user, item],
                         "timestamp": 1_700_000_000 + draw.integers(0, 10**7, len(user))})


def clicks(**settings):
    return Factorization("implicit", rank=3, settings={key.replace("__", "."): one for key, one in settings.items()})


def lists(model, **options):
    return model.recommend(np.sort(model.user_ids_), 45, **options)[0].tolist()


@pytest.mark.parametrize("settings", [{"data__min_value": 4}, {"data__max_value": 3}, {"data__split__test": 0.3},
                                      {"data__validation": 0.3, "solver__stop_after": 1}])
def test_everything_given_to_fit_is_seen_in_every_copy(settings, tmp_path):
    data = tastes()
    model = clicks(**settings).fit(data)
    listed = {(user, item) for user, items in zip(np.sort(model.user_ids_), lists(model), strict=True)
              for item in items}
    assert listed.isdisjoint(zip(data.user, data.item, strict=True))
    model.save(tmp_path / "m", keep_seen=True)
    Factorization.open(tmp_path / "m").save(tmp_path / "again")
    for other in (pickle.loads(pickle.dumps(model)), copy.deepcopy(model), Factorization.open(tmp_path / "again")):
        assert lists(other) == lists(model)
        assert lists(other, include_seen=True) == lists(model, exclude=False) != lists(model)


def test_a_saved_model_has_seen_items_unless_they_are_declined(tmp_path):
    pickle.loads(pickle.dumps(clicks(output__keep_seen=False).fit(tastes()))).save(tmp_path / "plain")
    assert not list((tmp_path / "plain").glob("seen_*"))
    with pytest.raises(ValueError, match="keep_seen"):
        Factorization.open(tmp_path / "plain").recommend(1)
    with pytest.raises(ValueError, match="no seen items"):
        Factorization.open(tmp_path / "plain").save(tmp_path / "other", keep_seen=True)
    clicks().fit(tastes()).save(tmp_path / "kept")
    assert len(Factorization.open(tmp_path / "kept").recommend(1)[0]) == 10


def test_evaluate_leaves_out_only_what_was_trained_on():
    data = tastes()
    is_late = data.timestamp >= np.sort(data.timestamp)[-int(np.ceil(0.2 * len(data)))]
    model = clicks(data__split__test=0.2, data__split__by="time", evaluate__item_to_item=True).fit(data)
    for one in (model, pickle.loads(pickle.dumps(model))):
        metrics = one.evaluate(data[is_late])
        assert metrics == pytest.approx(model.metrics_) and metrics["recall@20"] > 0.6
        assert metrics.baselines == model.metrics_.baselines
        assert set(metrics.baselines) == {"popularity", "recent_popularity", "item_to_item"}
        assert metrics.counts == model.metrics_.counts
        assert metrics.counts["users_evaluated"] == data[is_late].user.nunique()


def test_a_deep_copy_with_a_catalog_keeps_its_conditions(tmp_path):
    model = clicks(data__split__test=0.2, output__publish_if=["recall@5 > 1"]).fit(tastes())
    other = copy.deepcopy(model)
    for one in (model, other):
        one.set_catalog(pd.DataFrame({"item": model.item_ids_, "title": "tea"}))
        with pytest.raises(ValueError, match="recall@5"):
            one.save(tmp_path / "m")


def test_save_applies_the_conditions(tmp_path):
    good = clicks(data__split__test=0.2, output__publish_if=["recall@5 > popularity"]).fit(tastes())
    good.save(tmp_path / "m")
    worse = clone(good).set_params(rank=2).fit(tastes())
    worse.settings["output.publish_if"] = ["ndcg@10 >= 0.95 * previous"]
    with pytest.raises(ValueError, match="was not replaced: ndcg@10"):
        worse.save(tmp_path / "m")
    with pytest.raises(ValueError, match="saved but not made current"):
        worse.save(tmp_path / "m", tag="worse")
    assert Factorization.open(tmp_path / "m").rank == 3
    with pytest.warns(ConcertoWarning, match="not checked"):
        pickle.loads(pickle.dumps(worse)).save(tmp_path / "other")


def test_refit_trains_on_the_validation_set_too():
    model = clicks(data__validation=0.3, solver__refit=True).fit(tastes())
    assert len(model.explain(1, 2)) == (tastes().user == 1).sum()


def test_a_warning_about_the_data_is_named_at_the_callers_line():
    data = tastes().assign(user=lambda frame: ["(not set)" if user == 1 else f"u{user}" for user in frame.user])
    with pytest.warns(ConcertoWarning, match="not set") as caught:
        Factorization("implicit", rank=2).fit(data)
    assert {one.filename for one in caught} == {__file__}


@pytest.mark.parametrize(("key", "value"), [
    ("output.model", "m"), ("output.report", "r.json"), ("replication.level", "eventual"), ("data.train", "a.csv"),
    ("cluster.heartbeat_ms", 50), ("solver.learning_rate", 0.5), ("data.separator", ";")])
def test_a_setting_without_effect_is_named_at_the_callers_line(key, value):
    with pytest.warns(ConcertoWarning, match=f"{key} has no effect") as caught:
        Factorization("implicit", rank=2, settings={key: value}).fit(tastes())
    assert [one.filename for one in caught] == [__file__]


@pytest.mark.parametrize("mark", [0, -1])
def test_a_mark_for_not_rated_is_dropped(mark):
    data = tastes()
    data.loc[::2, "rating"] = mark
    rated = Factorization(rank=2).fit(data[data.rating > 0])
    assert (Factorization(rank=2).fit(data).item_factors_ == rated.item_factors_).all()


def test_flags_and_constants_train_for_lists():
    data = tastes()
    pairs = data[["user", "item"]]
    expected = Factorization(rank=2).fit(pairs).item_factors_
    for values in data.rating * 0 + 1, data.rating > -9:
        assert (Factorization(rank=2).fit(pairs, values).item_factors_ == expected).all()


def test_rare_items_in_most_lists_are_pointed_out():
    gems = pd.DataFrame([(user, 100 + user % 3, 9, 0) for user in range(1, 10)], columns=tastes().columns)
    model = Factorization(rank=2).fit(pd.concat([tastes(), gems]))
    assert max(max(items) for items in lists(model, min_count=11)) < 100
    with pytest.warns(ConcertoWarning, match="very few ratings.*min_count=11"):
        model.recommend(20)


def test_a_bot_and_vanishing_factors_are_pointed_out():
    bot = pd.DataFrame({"user": 999, "item": np.arange(1000, 3000)})
    with pytest.warns(ConcertoWarning, match="user 999 has 2000 of"):
        clicks().fit(pd.concat([tastes()[["user", "item"]], bot]))
    with pytest.warns(ConcertoWarning, match="nearly zero"):
        Factorization("implicit", rank=2, regularization=100, defaults="auto").fit(tastes())


@pytest.mark.parametrize("key", ["model.regularization", "solver.learning_rate"])
def test_setting_the_chosen_value_changes_nothing(key, tmp_path):
    usual = Factorization(rank=3).fit(tastes())
    usual.save(tmp_path / "m")
    table, name = key.split(".")
    value = pd.read_json(tmp_path / "m/manifest.json", typ="series", precise_float=True)["config"][table][name]
    factors = {mode: Factorization(rank=3, settings={key: value}, defaults=mode).fit(tastes()).item_factors_
               for mode in ("auto", "fixed")}
    assert np.array_equal(factors["auto"], usual.item_factors_)
    assert not np.allclose(factors["fixed"], usual.item_factors_)


def test_frames_get_the_checks_of_files(tmp_path):
    data = tastes()[["user", "item"]].astype(str)
    with pytest.warns(ConcertoWarning, match=r'the user "\(not set\)" has 2 interactions'):
        clicks().fit(data.assign(user=["(not set)"] * 2 + data.user.tolist()[2:]))
    assert lists(clicks().fit(data.groupby("user", as_index=False).agg(list))) == lists(clicks().fit(data))
    dated = data.assign(time=[None, *range(1_700_000_001, 1_700_000_000 + len(data))])
    with pytest.raises(ValueError, match=r"1 of the \d+ interactions have no timestamp"):
        Factorization("implicit", rank=2, settings={"data.split.test": 0.2, "data.split.by": "time"}).fit(dated)
    with pytest.warns(ConcertoWarning, match="older than all others"):
        Factorization("implicit", rank=2, settings={"model.half_life": "30d"}).fit(dated)
    swapped = Factorization("implicit", rank=2, settings={"data.columns.user": "item", "data.columns.item": "user"})
    assert set(swapped.fit(data).user_ids_) == set(data.item)
    for nothing in (None, []):
        expected = swapped.recommend(data.item[0])[0].tolist()
        assert swapped.recommend(data.item[0], exclude=nothing)[0].tolist() == expected


def test_a_date_in_the_future_does_not_ruin_other_histories():
    data = tastes()[["user", "item"]]
    model = Factorization("implicit", rank=2, settings={"model.half_life": "30d"})
    model.fit(data.assign(time=range(1_700_000_000, 1_700_000_000 + len(data))))
    items = data.item.unique().tolist()
    histories = [(1000 + k // 4, items[k % len(items)], 1, 1_700_000_000 + k) for k in range(12)]
    usual = model.recommend_from(histories)[1000]
    with pytest.warns(ConcertoWarning, match="of user 1002"):
        odd = model.recommend_from([*histories[:-1], (*histories[-1][:3], 2_145_916_800)])[1000]
    assert [score for _, score in odd] == pytest.approx([score for _, score in usual], rel=1e-3, abs=1e-6)


def test_open_restores_the_parameters(tmp_path):
    data = tastes().rename(columns={"user": "who", "item": "what"})
    model = Factorization("explicit", "als", 3, epochs=4, regularization=0.3, seed=7, defaults="fixed",
                          columns={"user": "who", "item": "what"}, settings={"solver.cg_steps": 5}).fit(data)
    model.save(tmp_path / "m")
    opened = Factorization.open(tmp_path / "m")
    assert opened.get_params() == model.get_params()
    assert np.array_equal(clone(opened).fit(data).item_factors_, model.item_factors_)
    assert np.array_equal(opened.predict(tastes()), opened.predict(data))


@pytest.mark.parametrize("convert", [str, int, lambda one: -one, lambda one: one + 2**62])
def test_ids_keep_their_type(convert, tmp_path):
    rows = [(f"u{user}", convert(item), 1.5) for user, item in tastes()[["user", "item"]].to_numpy().tolist()]
    clicks().fit(rows).save(tmp_path / "m")
    assert set(Factorization.open(tmp_path / "m").item_ids_.tolist()) == {row[1] for row in rows}


def test_sparse_ids_from_zero_are_labels():
    guests = pd.DataFrame({"user": [0, 90_000, 541_000_002], "item": [10, 10, 11]})
    assert len(clicks().fit(guests).user_ids_) == 3
    assert len(clicks(data__ids="indices").fit(guests[:2]).user_ids_) == 90_001


TIMES = {
    "seconds as text": lambda seconds: seconds.astype(str),
    "milliseconds": lambda seconds: seconds * 1000 + 7,
    "fractions": lambda seconds: seconds + 0.25,
    "day numbers": lambda seconds: (seconds / 86_400 + 25_569).round(4),
    "dates": lambda seconds: pd.to_datetime(seconds * 10**6 + 123_456, unit="us"),
    "zoned dates": lambda seconds: pd.to_datetime(seconds, unit="s", utc=True).dt.tz_convert("+02:00"),
    "date objects": lambda seconds: pd.to_datetime(seconds, unit="s").dt.date,
    "month first": lambda seconds: pd.to_datetime(seconds, unit="s").dt.strftime("%m/%d/%Y %H:%M"),
    "compact": lambda seconds: pd.to_datetime(seconds, unit="s").dt.strftime("%Y%m%d%H%M%S").astype(int),
}


@pytest.mark.parametrize("form", TIMES)
def test_frames_and_files_have_the_same_times(form, tmp_path):
    data = tastes().assign(timestamp=TIMES[form](tastes().timestamp))
    data.to_csv(tmp_path / "data.csv", index=False)
    wanted = clicks(model__half_life="30 days").fit(tmp_path / "data.csv").item_factors_
    for frame in (data, pl.from_pandas(data)) if form != "zoned dates" else (data,):
        assert np.array_equal(clicks(model__half_life="30 days").fit(frame).item_factors_, wanted)
    assert np.allclose(clicks(model__half_life="30 days").fit(tastes()).item_factors_, wanted, atol=0.02)


def test_unreadable_times_and_missing_values_matter_only_if_they_are_used():
    data = tastes().assign(timestamp="soon")
    clicks().fit(data.assign(rating=data.rating.where(data.user > 1).astype("Int64")))
    Factorization(rank=2).fit(data)
    with pytest.raises(ValueError, match="is not a timestamp"):
        Factorization(rank=2).fit(pd.concat([data, data[:1]]).assign(timestamp="2025-02-30"))
    with pytest.raises(ValueError, match='position 0: column "timestamp": "soon" is not a timestamp'):
        clicks(model__half_life="30 days").fit(data)
