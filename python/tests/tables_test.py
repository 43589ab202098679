"""What generated tables do not cover: spellings after training, the order of a matrix, and large or numeric tables."""
import copy
import pickle
from decimal import Decimal

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
import scipy.io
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


def test_ids_that_lost_their_zeros_are_refused():
    model = fitted([("001", "tea"), ("002", "tea"), ("002", "jam"), ("003", "jam")])
    with pytest.raises(ValueError, match='such as "1" from "001"'):
        model.partial_fit([(1, "jam"), (2, "jam"), (3, "tea")])


def test_ids_of_bytes_cause_a_warning():
    with pytest.warns(UserWarning, match="user ids are bytes"):
        fitted([(b"ann", "tea"), (b"bob", "tea")])


def test_strings_of_digits_stay_strings():
    model = fitted([(user, item) for user in "01237" for item in "123"])
    assert sorted(model.user_ids_) == list("01237") and len(model.user_factors_) == len(model.user_vectors()) == 5
    with pytest.raises(ValueError, match="does not know"):
        model.recommend("4")
    assert sorted(model.partial_fit([("007", "1"), ("4", "2")]).user_ids_) == ["0", "007", *"12347"]


def test_a_known_id_in_brackets_is_not_a_list():
    model = fitted([("ann", "[a, b, c]"), ("ann", "Heat"), ("bob", "Heat"), ("bob", "Up")])
    assert sorted(model.partial_fit([("bob", "[a, b, c]")]).item_ids_) == ["Heat", "Up", "[a, b, c]"]


def test_added_items_take_the_type_of_large_integer_ids():
    items = [2**40 + item for item in range(6)]
    model = fitted([(user, item) for user in range(4) for item in items],
                   item_features=pd.DataFrame({"item": items, "kind": list("abcabc")}))
    assert 99 in model.add(item_features=pd.DataFrame({"item": ["99.0"], "kind": ["a"]})).item_ids_


@pytest.mark.parametrize("workers", [1, 2])
def test_small_tables_get_the_columns_that_the_contents_chose(workers):
    random = np.random.default_rng(1)
    data = pd.DataFrame({"user_id": random.integers(1, 20, 400), "item_id": range(1, 401),
                         "product_id": random.integers(1, 20, 400), "rating": random.integers(1, 6, 400)})
    model = Factorization(rank=2, epochs=2, workers=workers).fit(data[:350], validation=data[350:])
    named = Factorization(rank=2, epochs=2, workers=workers, columns={"item": "product_id"})
    assert model.history_[-1]["validation_rmse"] == pytest.approx(
        named.fit(data[:350], validation=data[350:]).history_[-1]["validation_rmse"])
    np.testing.assert_array_equal(model.predict(data[:5]), model.predict(data)[:5])
    assert len(model.partial_fit(data[-5:]).item_ids_) == 19


@pytest.mark.parametrize("index", ["timestamp", ["user", "item"]])
def test_a_named_index_counts_as_columns(index):
    random = np.random.default_rng(1)
    data = pd.DataFrame(random.integers(1, [9, 9, 6, 10**9], (300, 4)), columns=["user", "item", "rating", "timestamp"])
    plain, indexed = (Factorization(rank=2, epochs=2).fit(one) for one in (data, data.set_index(index)))
    np.testing.assert_array_equal(indexed.predict(data.set_index(index)), plain.predict(data))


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
    assert trained.partial_fit([(-1, 3, 0.5)]).user_ids_.tolist() == [*range(50), -1]


def test_factors_are_in_the_order_of_a_matrix_file(tmp_path):
    matrix = sp.random(50, 30, 0.3, "csr", random_state=1)
    sp.save_npz(tmp_path / "matrix.npz", matrix)
    scipy.io.mmwrite(tmp_path / "matrix.mtx", matrix)
    for name, first in (("matrix.npz", 0), ("matrix.mtx", 1)):
        model = Factorization(rank=3).fit(tmp_path / name)
        assert model.user_ids_.tolist() == list(range(first, first + 50))
        assert model.item_ids_.tolist() == list(range(first, first + 30))


def test_whole_decimals_are_integers(tmp_path):
    users = pa.array(map(Decimal, (0, 7, 7, 2**40)), pa.decimal128(38, 10))
    table = pa.table({"user": users, "item": [1, 1, 2, 2]})
    pq.write_table(table, tmp_path / "log.parquet")
    for data in (table, table.to_pandas(), tmp_path / "log.parquet"):
        assert sorted(Factorization("implicit", rank=2).fit(data).user_ids_.tolist()) == [0, 7, 2**40]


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


def baskets(count):
    """Some lists are empty or null, and some elements are null."""
    random = np.random.default_rng(1)
    rows = []
    for length in random.integers(0, 5, count):
        rows.append({"user": random.choice(["u", "\xfc"]) + str(random.integers(300)),
                     "item": [int(item) or None for item in random.integers(0, 90, length)],
                     "rating": random.integers(1, 6, length).tolist(),
                     "timestamp": (np.datetime64("2024-01-01T00:00:00") + random.integers(0, 10**7, length)).tolist()})
        if random.random() < 0.01:
            rows[-1] |= dict.fromkeys(("item", "rating", "timestamp"))
    return pa.Table.from_pylist(rows)


def test_lists_give_the_model_of_their_elements(tmp_path):
    table = baskets(40_000)
    pq.write_table(table, tmp_path / "lists.parquet", row_group_size=15_000)
    flat = pl.from_arrow(table).explode("item", "rating", "timestamp").drop_nulls()
    flat.write_csv(tmp_path / "flat.csv")

    def factors(data):  # The newest rating of a pair counts.
        return Factorization("explicit", rank=2, epochs=1, threads=2,
                             settings={"data.missing": "skip"}).fit(data).item_factors_

    expected = factors(tmp_path / "flat.csv")
    for data in (tmp_path / "lists.parquet", table, table.to_pandas(), pl.from_arrow(table),
                 pd.DataFrame(table.to_pylist()).astype({"user": "category"})):
        np.testing.assert_array_equal(factors(data), expected)


@pytest.mark.parametrize("item, rating, message", [
    ([1, None], [4, 5], 'position 7: column "item": the item is missing'),
    ([1, 2], [4], 'position 7: column "rating": the list has 1 element'),
    ([1, 2.0**60], [4, 5], 'position 7: column "item": the floating-point id')])
def test_an_error_in_a_list_names_its_row(item, rating, message):
    data = pd.DataFrame([{"user": user, "item": [1, 2, 3], "rating": [3, 4, 5]} for user in range(7)]
                        + [{"user": 7, "item": item, "rating": rating}])
    with pytest.raises(ValueError, match=message):
        Factorization("explicit").fit(data)


@pytest.mark.parametrize("workers", [1, 2])
def test_integers_and_lists_of_a_catalog_give_the_model_of_their_text(tmp_path, workers):
    random = np.random.default_rng(1)
    data = pd.DataFrame({"user": random.integers(1, 99, 3000), "item": random.integers(1, 180, 3000)})
    catalog = pa.table({
        "item": range(1, 201), "pages": [None, *random.integers(-9, 900, 199).tolist()],
        "shelf": random.integers(0, 40, 200), "brand_id": 2**60 + random.integers(0, 5, 200),
        "added": 20240101 + random.integers(0, 28, 200), "sizes": [list(range(38, 38 + k % 4)) for k in range(200)],
        "vector": [None, *(random.integers(-99, 99, (199, 9)) / 64).tolist()]})
    pd.DataFrame(catalog.to_pylist(), dtype=object).to_csv(tmp_path / "catalog.csv", index=False)
    pq.write_table(catalog, tmp_path / "catalog.parquet")
    expected = fitted(data, workers, item_features=tmp_path / "catalog.csv").item_factors_
    for features in (tmp_path / "catalog.parquet", catalog.to_pandas(), pl.from_arrow(catalog)):
        np.testing.assert_array_equal(fitted(data, workers, item_features=features).item_factors_, expected)


@pytest.mark.parametrize("kind", ["string", "category", "Int64", "int64", "float64"])
def test_baskets_from_groupby_are_lists_also_in_a_file(tmp_path, kind):
    random = np.random.default_rng(1)
    lines = pd.DataFrame(random.integers(1, [200, 60], (500, 2)), columns=["user", "item"]).drop_duplicates()
    grouped = lines.astype({"item": kind}).groupby("user")["item"].unique().reset_index()
    grouped.to_csv(tmp_path / "baskets.csv", index=False)
    for data in (grouped, tmp_path / "baskets.csv"):
        np.testing.assert_array_equal(fitted(data).item_factors_, fitted(lines).item_factors_)


@pytest.mark.parametrize("columns", [None, {"user": "customer.id", "item": "lines.sku", "value": "lines.qty"}])
def test_structs_in_a_frame_are_read_as_in_parquet(tmp_path, columns):
    random = np.random.default_rng(1)
    table = pa.Table.from_pylist([
        {"customer": {"id": f"c{random.integers(50)}"},
         "lines": [{"sku": f"s{item}", "qty": 1 + item % 3} for item in random.integers(0, 40, order % 4).tolist()]}
        for order in range(300)])
    pq.write_table(table, tmp_path / "orders.parquet")
    expected, *others = (Factorization("implicit", rank=4, alpha=1, columns=columns).fit(data) for data in (
        tmp_path / "orders.parquet", table, table.to_pandas(), pl.from_arrow(table)))
    assert len(expected.item_ids_) == 40
    for model in others:
        np.testing.assert_array_equal(model.item_factors_, expected.item_factors_)


def test_joined_items_are_split_but_composite_ids_are_not():
    random = np.random.default_rng(1)
    users = random.integers(0, 30, 300)
    composite = [f"s{a}|c{b}" for a, b in random.integers(0, 9, (300, 2))]
    assert set(fitted(pd.DataFrame({"user": users, "item": composite})).item_ids_) == set(composite)
    baskets = ["|".join(f"s{k}" for k in random.integers(0, 30, 1 + user % 4)) for user in users]
    assert set(fitted(pd.DataFrame({"user": users, "item": baskets})).item_ids_) == {f"s{k}" for k in range(30)}


def test_long_lists_in_strings_are_split_if_they_do_not_repeat():
    lists = [str([user, user + 1, user + 2]) for user in range(20)]
    assert len(fitted(pd.DataFrame({"user": range(20), "item": lists})).item_ids_) == 22


def test_a_catalog_has_its_own_encoding(tmp_path):
    model = fitted([(user, item) for user in range(9) for item in range(user % 3, 20, 3)])
    (tmp_path / "items.csv").write_text("item,title\n1,Am\xe9lie\n2,Up\n", encoding="latin-1")
    with pytest.raises(ValueError, match=r"items\.csv:2.*not valid UTF-8"):
        model.set_catalog(tmp_path / "items.csv")
    model.set_catalog(tmp_path / "items.csv", encoding="latin1")
    assert model.titles([1]) == ["Am\xe9lie"]


def test_large_tags_that_became_floats_stay_apart():
    model = fitted([(user, item) for user in range(9) for item in range(user % 3, 20, 3)])
    tags = [[100_000_000.0 + item + 20 * k for k in range(9)] for item in range(20)]
    model.set_catalog(pd.DataFrame({"item": range(20), "tags": tags}))
    assert model.recommend(0, include_seen=True, where={"tags": 100_000_003})[0].tolist() == [3]


def test_the_words_of_a_name_choose_the_ids_of_a_catalog():
    model = fitted([(user, item) for user in range(9) for item in range(1 + user % 3, 21, 3)])
    titles = {"title": [f"title {item}" for item in range(1, 21)]}
    for name in ("ProductKey", "DimProductID"):
        model.set_catalog(pd.DataFrame({"SalesRank": range(20, 0, -1), name: range(1, 21), **titles}))
        assert model.titles([3]) == ["title 3"]
    with pytest.raises(ValueError, match='"id" or "ProductKey"'):
        model.set_catalog(pd.DataFrame({"ProductKey": range(20, 0, -1), "id": range(1, 21), **titles}))


def test_a_deep_copy_has_a_catalog_of_its_own():
    model = fitted([(user, item) for user in range(9) for item in range(1 + user % 3, 21, 3)])
    model.set_catalog(pd.DataFrame({"item": range(1, 21), "title": [f"old {item}" for item in range(1, 21)]}))
    first, second = copy.deepcopy(model), copy.deepcopy(model)
    for one, word in ((first, "first"), (model, "new")):
        one.set_catalog(pd.DataFrame({"item": range(1, 21), "title": [f"{word} {item}" for item in range(1, 21)]}))
    assert [one.titles([3]) for one in (model, first, second)] == [["new 3"], ["first 3"], ["old 3"]]
    np.testing.assert_array_equal(first.item_factors_, second.item_factors_)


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
    nearest = lists.assign(distance=9 - lists["score"].astype(float)).drop(columns="score")
    assert model.evaluate(test, lists=nearest).baselines["other_lists"] == pytest.approx(
        metrics.baselines["other_lists"], abs=0.01)
    with pytest.warns(UserWarning, match="no other list has a test item"):
        model.evaluate(test, lists=fitted(data).recommend_frame(n=20))
    with pytest.warns(UserWarning, match="order of the lines counts"):
        model.evaluate(test, lists=lists.rename(columns={"score": "y_hat"}))


@pytest.mark.parametrize("other", ["sales_rank", "est_price", "is_pos"])
def test_a_score_outranks_other_columns_of_lists(other):
    data = tastes()[["user", "item"]]
    model = fitted(data[::2])
    lists = model.recommend_frame(n=20)[["user", "item", "score"]]
    plain, wider = (model.evaluate(data[1::2], lists=one).baselines["other_lists"]
                    for one in (lists, lists.assign(**{other: np.arange(len(lists)) % 7})))
    assert plain == wider


@pytest.mark.parametrize("ids", [["[2020]", "[2021]"], ["[0, 50, 1]", "[50, 99, 1]"], [frozenset("a"), frozenset("b")],
                                 pd.to_timedelta([1, 2], "D"), pd.date_range("2024-01-01", periods=2, tz="Asia/Tokyo")])
def test_unusual_ids_are_found_again(ids):
    model = fitted(pd.DataFrame({"user": ["ann", "ann"], "item": ids}))
    assert model.similar(str(ids[0]), 1)[0][0] == str(ids[1])


def test_unused_columns_may_have_any_type_and_name():
    data = tastes()[["user", "item"]]
    model = fitted(data)
    typed = pl.from_pandas(data).with_columns(pl.col("item").cast(pl.Categorical), big=pl.lit(1, pl.Int128))
    for table in (typed, pa.table(typed.drop("big")), data.assign(**{"None": [np.array(1)] * len(data)})):
        np.testing.assert_array_equal(model.predict(table), model.predict(data))
        np.testing.assert_array_equal(fitted(table).item_factors_, model.item_factors_)


@pytest.mark.parametrize("values", [np.float32([0.1, 0.2]), pd.date_range("2024-01-01", periods=2, tz="Asia/Tokyo")])
def test_a_cell_of_the_catalog_selects_its_item(values):
    model = fitted(tastes())
    model.set_catalog(pd.DataFrame({"item": ["i1", "i2"], "z": values}))
    assert [item for item, _ in model.similar("i3", where={"z": values[1]})] == ["i2"]


@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize("dates", [["2024-03-01"], [*(f"2024-03-{day}" for day in range(10, 30)), None]])
def test_guessed_times_that_cannot_be_split_leave_the_split_random(tmp_path, dates):
    data = tastes()[["user", "item"]].assign(shop="north", transaction_date=lambda data: np.resize(dates, len(data)))
    data.to_csv(tmp_path / "log.csv", index=False)
    for source in (data, tmp_path / "log.csv"):
        model = Factorization("implicit", rank=4, auto=True).fit(source, validation=0.1)
        assert model.settings_.get("data.split.by", "random") == "random"


@pytest.mark.parametrize("labels", ["0123", range(4)])
def test_an_error_does_not_suggest_numbers_that_are_other_labels(labels):
    noise = np.random.default_rng(0).random(300)
    columns = noise, [f"u{row % 30}" for row in range(300)], [f"i{row % 19}" for row in range(300)], noise
    frame = pd.DataFrame(dict(zip(labels, columns, strict=True)))
    with pytest.raises(ValueError, match=r'"user": frame.columns\[1\], "item": frame.columns\[2\]'):
        Factorization().fit(frame)
    chosen = {"user": frame.columns[1], "item": frame.columns[2]}
    model = Factorization(objective="implicit", rank=2, columns=chosen).fit(frame)
    assert set(model.item_ids_) == set(columns[2])
