"""partial_fit, starting from a model, and watching the epochs."""
import copy
import os
import pickle
import subprocess
import threading

import numpy as np
import pandas as pd
import pytest
import scipy.sparse
from concerto_mf import ConcertoWarning, ConflictError, Factorization
from samples import group_of, stars, tastes

NEW = pd.DataFrame([("u1000", "i0"), ("u1000", "i5"), ("u1000", "i10"), ("u1000", "i15"), ("u1", "i1001"),
                    *((f"u{user}", "i1001") for user in range(6, 200, 5))], columns=["user", "item"])


@pytest.mark.parametrize("loss", ["squared", "softmax"])
def test_new_users_and_items_join_their_groups(loss):
    before = Factorization("implicit", rank=8, loss=loss).fit(tastes())
    model = copy.copy(before).partial_fit(NEW)
    assert not before.knows(["u1000"])[0]
    items = model.recommend("u1000", 10)[0]
    assert {group_of(item) for item in items} == {0} and not {*items} & {"i0", "i5", "i10", "i15"}
    assert "i1001" in model.recommend("u201", 11)[0] and "i1001" not in model.recommend("u6", 200)[0]
    assert model.user_ids_[:400].tolist() == before.user_ids_.tolist()
    is_touched = np.isin(before.user_ids_, NEW["user"])
    assert np.array_equal((model.user_factors_[:400] != before.user_factors_).any(axis=1), is_touched)


def test_new_users_and_items_that_have_only_each_other_are_learned():
    model = Factorization("implicit", rank=8).fit(tastes()).partial_fit([("x", "p"), ("x", "q"), ("y", "p")])
    assert model.predict([("y", "q")])[0] > 0


def test_ratings_are_learned_and_replaced():
    data = stars()
    is_new = (data["user"] >= 290) | (data["item"] >= 77)
    model = Factorization(rank=4).fit(data[~is_new]).partial_fit(data[is_new])
    assert model.evaluate(data[is_new])["rmse"] < 1.3 * Factorization(rank=4).fit(data).evaluate(data[is_new])["rmse"]
    mine = data[data["user"] == 3]
    assert model.partial_fit(mine.assign(rating=1.0)).predict(mine).mean() < 1.6
    assert len(model.explain(3, 0)) == len(mine)


@pytest.mark.parametrize("known, new", [([0, 1, 2], [4, 5]), ([0, 1, 2], [10**9]), ([5, 70, 900], [1, 80]),
                                        ([0, 1, 2], [-4, 2**40]), (["b", "d", "e"], ["a", "c", "zz"])])
def test_ids_of_every_kind_are_extended(known, new, tmp_path):
    model = Factorization("implicit", rank=2).fit([(one, other) for one in known for other in known[:2]])
    model.partial_fit([*((one, known[0]) for one in new), *((known[2], one) for one in new)])
    model.save(tmp_path / "model", keep_seen=True)
    for one in (model, Factorization.open(tmp_path / "model"), pickle.loads(pickle.dumps(model))):
        assert sorted(set(one.recommend_frame(n=99, include_seen=True)["user"])) == sorted(known + new)
        assert sorted(one.recommend(new[0], 99)[0]) == sorted([known[1], *new])
        assert len(one.recommend(known[2], 99)[0]) == 0


def test_a_matrix_may_grow():
    model = Factorization("implicit", rank=2).fit(scipy.sparse.csr_matrix(np.eye(3)))
    model.partial_fit(scipy.sparse.csr_matrix(([1.0], ([4], [1])), shape=(6, 3)))
    assert model.knows([3, 4]).tolist() == [False, True] and len(model.user_factors_) == 6


def test_updates_do_not_overfit_a_model_of_sgd():
    data = stars().sample(frac=1, random_state=1)
    data["rating"] += np.random.default_rng(2).normal(0, 0.8, len(data))
    model, test = Factorization(rank=32).fit(data[:5000]), data[7000:]
    before = model.evaluate(test)["rmse"]
    for begin in range(5000, 7000, 200):
        model.partial_fit(data[begin:begin + 200])
    assert model.evaluate(test)["rmse"] < before - 0.01
    factors = model.item_factors_  # Ratings that the model already has must not move it.
    assert np.allclose(model.partial_fit(data[:500]).item_factors_, factors, atol=1e-5)


def test_the_rules_of_training_apply():
    data = stars()
    model = Factorization(rank=4, settings={"data.min_value": 2.0}).fit(data)
    factors = model.user_factors_
    assert np.array_equal(model.partial_fit([(1, 2, 1.0)]).user_factors_, factors)
    with pytest.warns(ConcertoWarning, match="capped"):
        assert model.partial_fit([(1, 2, 1e9)]).predict([(1, 2)])[0] < data["rating"].max()
    model.partial_fit([(1, 2, 3.0)], history=data[:10])  # The model stores its interactions.
    with pytest.raises(ValueError, match="occurs more than once"):
        Factorization(rank=4, settings={"data.duplicates": "error"}).fit(data).partial_fit(data[:1])
    assert 2**63 + 5 in model.partial_fit((np.array([2**63 + 5], np.uint64), [2], [3.0])).user_ids_.tolist()


def test_what_a_filter_dropped_stays_seen():
    data = stars()
    model = Factorization("implicit", rank=4, settings={"data.min_value": 3.0}).fit(data[data["user"] < 290])
    frame = model.partial_fit(data[data["user"] >= 290]).recommend_frame(n=80)
    assert frame["user"].max() == 299 and len(frame.merge(data, on=["user", "item"])) == 0


def test_a_model_without_its_interactions_asks_for_them(tmp_path):
    data = tastes()[["user", "item"]]
    model = Factorization("implicit", rank=8).fit(data)
    model.save(tmp_path / "model", keep_seen=False)
    opened = Factorization.open(tmp_path / "model")
    with pytest.raises(ValueError, match="history"):
        opened.partial_fit(NEW)
    opened.partial_fit(NEW, history=data)
    assert np.array_equal(opened.user_factors_, model.partial_fit(NEW).user_factors_)
    for name, frame in (("old.csv", data), ("new.csv", NEW)):
        frame.to_csv(tmp_path / name, index=False)
    subprocess.run([os.environ["CONCERTO_PROGRAM"], "update", "model", "new.csv", "--history", "old.csv", "--out",
                    "model"], cwd=tmp_path, check=True)
    assert Factorization.open(tmp_path / "model").recommend_frame().equals(model.recommend_frame())


def test_a_rejected_update_leaves_the_model():
    model = Factorization(rank=4).fit(stars())
    factors = model.user_factors_
    for data, words in [([(1, 2)], "no values"), ([("ann", 2, 3.0)], "integers"), (stars()[:0], "no interactions"),
                        ([(1, 2, np.nan)], "value is missing")]:
        with pytest.raises(ValueError, match=words):
            model.partial_fit(data)
    assert np.shares_memory(model.user_factors_, factors)
    assert Factorization(rank=4).partial_fit(stars()).knows([1])[0]


def test_training_starts_from_a_model(tmp_path):
    data = stars()
    first = Factorization(solver="als", rank=4).fit(data)
    warm = Factorization(solver="als", rank=4, epochs=1).fit(data, init_model=first)
    assert warm.history_[0]["loss"] <= 1.001 * first.history_[-1]["loss"] < 0.9 * first.history_[0]["loss"]
    warm.save(tmp_path / "model")
    assert Factorization.open(tmp_path / "model").settings is None and "model.warm_start" not in warm.settings_
    again = Factorization(solver="als", rank=None, epochs=1).fit(data, init_model=tmp_path / "model")
    assert again.history_[0]["loss"] <= warm.history_[0]["loss"]
    with pytest.raises(ValueError, match="set rank=4"):
        Factorization().fit(data, init_model=first)


def test_settings_and_history_describe_the_run():
    model = Factorization("implicit", rank=4, epochs=3, settings={"data.validation": 0.2}).fit(tastes())
    assert [list(epoch) for epoch in model.history_] == [
        ["epoch", "seconds", "loss", "validation_recall@20", "validation_ndcg@20"]] * 3
    assert pickle.loads(pickle.dumps(model)).history_ == model.history_
    chosen = {name: model.settings_[f"model.{name}"] for name in ("regularization", "unobserved_weight")}
    assert np.array_equal(copy.copy(model).set_params(**chosen, defaults="auto").fit(tastes()).item_factors_,
                          model.item_factors_)


def test_a_callback_stops_training_at_its_epoch():
    seen = []

    def watch(epoch):
        seen.append((epoch, threading.current_thread()))
        return epoch["epoch"] == 2

    plain = {"rank": 4, "settings": {"solver.inner": "cg"}}  # Its last epoch is like the others.
    model = Factorization("implicit", **plain).fit(tastes(), callback=watch)
    assert seen == [(epoch, threading.current_thread()) for epoch in model.history_] and len(seen) == 2
    assert np.array_equal(model.item_factors_, Factorization("implicit", epochs=2, **plain).fit(tastes()).item_factors_)
    with pytest.raises(ZeroDivisionError):
        model.fit(tastes(), callback=lambda _: 1 / 0)
    assert len(model.history_) == 2
    seen = []
    model.set_params(epochs=3, settings={"data.validation": 0.2, "solver.refit": True})
    model.fit(tastes(), callback=lambda epoch: seen.append(epoch["validation_recall@20"]) or "only True stops")
    assert len(seen) == 3


def test_removal_changes_no_other_score():
    model = Factorization("implicit", rank=8).fit(tastes())
    before = dict(zip(*model.recommend("u2", 200), strict=True))
    gone = next(iter(before))
    with pytest.warns(ConcertoWarning, match="nobody"):
        model.remove(users=pd.Series(["u1", "nobody"]), items=gone)
    del before[gone]
    assert dict(zip(*model.recommend("u2", 200), strict=True)) == before
    assert "u1" not in model.user_ids_ and len(model.user_factors_) == 399
    assert not Factorization(rank=4).fit(stars()).remove(users=np.array([7])).knows([7])[0]


DERIVATIONS = {
    "partial_fit": lambda path: Factorization.open(path).partial_fit(NEW),
    "remove": lambda path: Factorization.open(path).remove(users="u1"),
    "pickle": lambda path: pickle.loads(pickle.dumps(Factorization.open(path).partial_fit(NEW))),
    "init_model": lambda path: Factorization("implicit", rank=8).fit(tastes(), init_model=Factorization.open(path)),
    "path": lambda path: Factorization("implicit", rank=8).fit(tastes(), init_model=path),
    "workers": lambda path: Factorization("implicit", rank=8, workers=2).fit(tastes(), init_model=path),
}


@pytest.mark.parametrize("is_versioned", [False, True])
@pytest.mark.parametrize("derive", DERIVATIONS.values(), ids=DERIVATIONS)
def test_a_derived_model_does_not_overwrite_the_work_of_another_writer(tmp_path, derive, is_versioned):
    path = tmp_path / "model"

    def save(model, tag):
        model.save(path, keep_seen=True, tag=tag if is_versioned else None)

    save(Factorization("implicit", rank=8).fit(tastes()), "first")
    outdated = derive(path)
    save(Factorization.open(path).partial_fit([("other", "i1")]), "other")
    with pytest.raises(ConflictError):
        save(outdated, "late")
    assert Factorization.open(path).knows(["other"])[0]
    outdated.save(tmp_path / "elsewhere")
    current = derive(path)
    save(current, "again")
    save(current.remove(users="u3"), "last")  # A model does not conflict with its own earlier save.


def test_a_version_that_is_opened_by_its_folder_conflicts_too(tmp_path):
    path = tmp_path / "model"
    Factorization("implicit", rank=8).fit(tastes()).save(path, tag="first")
    outdated = Factorization.open(path / "versions/first").remove(users="u1")
    Factorization.open(path).remove(users="u2").save(path, tag="second")
    with pytest.raises(ConflictError):
        outdated.save(path, tag="third")


def test_a_resumed_warm_start_conflicts_with_a_later_update(tmp_path):
    path = tmp_path / "model"
    Factorization("implicit", rank=8).fit(tastes()).save(path)
    model = Factorization("implicit", rank=8, epochs=2, checkpoints=tmp_path / "checkpoints",
                          settings={"output.checkpoint_every": 1}).fit(tastes(), init_model=path, resume=True)
    Factorization.open(path).remove(users="u2").save(path)
    with pytest.raises(ConflictError):
        model.set_params(epochs=4).fit(tastes(), init_model=path, resume=True).save(path)


def test_conditions_neither_block_an_update_nor_end_with_it(tmp_path):
    path, data = tmp_path / "model", tastes().sample(frac=1, random_state=1)
    settings = {"data.split.test": 0.2, "output.publish_if": ["recall@20 >= 0.9 * previous"]}
    Factorization("implicit", rank=5, settings=settings).fit(data[150:]).save(path, keep_seen=True)
    with pytest.warns(ConcertoWarning, match="not checked"):
        Factorization.open(path).partial_fit(data[:150]).save(path, keep_seen=False)
    with pytest.raises(ValueError, match="previous is not satisfied"):
        Factorization("implicit", rank=1, settings=settings).fit(data).save(path)
