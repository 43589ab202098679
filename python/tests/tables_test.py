"""What generated tables do not cover: spellings after training, the order of a matrix, and large or numeric tables."""
import pickle

import numpy as np
import pandas as pd
import polars as pl
import pytest
import scipy.sparse as sp
from concerto_mf import Factorization
from samples import tastes


def fitted(data, workers=1, **more):
    return Factorization("implicit", rank=4, threads=2, workers=workers).fit(data, **more)


@pytest.mark.parametrize("workers", [1, 2])
def test_padded_ids_keep_their_spelling_and_match_files(tmp_path, workers):
    data = tastes()[["user", "item"]].apply(lambda column: column.str.ljust(8))
    items = [*data["item"].unique(), "cold    "]
    catalog = pd.DataFrame({"item": items, "kind": np.arange(len(items)) % 2})
    fitted(data, workers, item_features=catalog).save(tmp_path / "model")
    data[::7].to_csv(tmp_path / "today.csv", index=False)
    model = Factorization.open(tmp_path / "model").partial_fit(tmp_path / "today.csv")
    model.partial_fit([("new ", "i1"), ("new ", "i2"), ("new", "i3")])
    assert sorted(model.user_ids_) == sorted({*data["user"], "new "}) and sorted(model.item_ids_) == sorted(items)
    assert model.recommend_frame(["u1"], 1)["user"].tolist() == ["u1      "]
    assert "data.item_features" not in model.settings_


def test_ids_that_lost_their_zeros_cause_a_warning():
    with pytest.warns(UserWarning, match="leading zeros"):
        fitted([("001", "07"), ("002", "07"), ("002", "08")]).partial_fit([(1, 8)])


def test_two_stored_spellings_stay_apart():
    model = Factorization.from_factors([[1.0], [2.0]], [[1.0]], user_ids=["ann", "ann "], item_ids=["tea"],
                                       objective="explicit")
    assert model.evaluate([("ann", "tea", 1), ("ann ", "tea ", 2)], exclude=False)["rmse"] == 0


@pytest.mark.parametrize("workers", [1, 2])
def test_factors_are_in_the_order_of_a_matrix(tmp_path, workers):
    matrix = sp.random(50, 30, 0.3, "csr", random_state=1)
    trained = Factorization(rank=3, workers=workers).fit(matrix)
    trained.save(tmp_path / "model")
    for model in (trained, pickle.loads(pickle.dumps(trained)),
                  Factorization.open(tmp_path / "model").partial_fit([(50, 3, 0.5)])):
        assert model.user_ids_[:50].tolist() == list(range(50)) and model.item_ids_.tolist() == list(range(30))
        scores = model.item_factors_ @ model.user_factors_[7] + model.item_biases_ + model.user_biases_[7] + model.mean_
        np.testing.assert_allclose(model.item_vectors() @ model.user_vectors()[7], scores, atol=1e-5)
        items, best = model.recommend(7, 5)
        np.testing.assert_allclose(best, scores[items], atol=1e-5)


def test_a_frame_of_many_batches_gives_the_model_of_its_file(tmp_path):
    random = np.random.default_rng(1)
    data = pd.DataFrame(random.integers(0, [3000, 99], (150_000, 2)), columns=["user", "item"]).astype(str)
    data.loc[140_000, "user"] = "a late and rather long word"
    data.to_csv(tmp_path / "data.csv", index=False)
    expected = fitted(tmp_path / "data.csv").user_factors_
    for frame in (data, data.astype(object), data.astype("category"), pl.from_pandas(data)):
        np.testing.assert_array_equal(fitted(frame).user_factors_, expected)
    data.loc[145_000, "item"] = None
    with pytest.raises(ValueError, match='X: position 145000: column "item"'):
        fitted(data)


@pytest.mark.parametrize("width", [1, 3, 20])
def test_a_numeric_catalog_gives_the_model_of_its_text(tmp_path, width):
    random = np.random.default_rng(1)
    data = pd.DataFrame({"user": random.integers(1, 99, 2000), "item": random.integers(1, 80, 2000)})
    catalog = pd.DataFrame(random.standard_normal((100, width), np.float32)).add_prefix("f").assign(item=range(1, 101))
    catalog.loc[::11, "f0"] = np.nan
    results = []
    for write, suffix in ((pd.DataFrame.to_csv, "csv"), (pd.DataFrame.to_parquet, "parquet"), (None, "")):
        parts = {"old": catalog[:60], "new": catalog[60:]}
        for name in parts if write else ():
            write(parts[name], tmp_path / f"{name}.{suffix}", index=False)
            parts[name] = tmp_path / f"{name}.{suffix}"
        results.append(fitted(data, item_features=parts["old"]).add(item_features=parts["new"]).item_factors_)
    np.testing.assert_array_equal(results[1], results[0])
    np.testing.assert_array_equal(results[2], results[0])


def test_lists_are_ordered_by_a_column_of_predictions():
    data = tastes()
    train, test = data[data.index % 5 > 0], data[data.index % 5 == 0]
    model = fitted(train)
    lists = model.recommend_frame(n=20).drop(columns="rank").sort_values("item").assign(system="ours")
    lists = lists[["system", "user", "item", "score"]]
    metrics = model.evaluate(test, lists=lists.rename(columns={"score": "prediction"}))
    assert metrics.baselines["other_lists"]["ndcg@20"] == pytest.approx(metrics["ndcg@20"])
    with pytest.warns(UserWarning, match="order of the lines counts"):
        model.evaluate(test, lists=lists.rename(columns={"score": "y_hat"}))
