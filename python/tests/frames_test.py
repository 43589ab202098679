"""Data frames in and out, batches of neighbors, vectors for an index, and the display in notebooks."""
import os
import pickle
import subprocess
import sys
import xml.etree.ElementTree as ET

import faiss
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from concerto_mf import Factorization, split_by_time, split_by_user
from samples import group_of, stars, tastes

IDS = ["a", "exactly12byt", "thirteen byte", "zo\u00eb \U0001f375", "007", "7", "longer than a view can hold"]


def fitted(data, **more):
    return Factorization("implicit", rank=8, **more).fit(data)


def arrow_layouts(ids):
    """The same strings in every layout, sliced and in several chunks."""
    padded = ["unused", *ids]
    for kind in (pa.string(), pa.large_string(), pa.string_view()):
        yield pa.chunked_array([pa.array(padded[:4], kind)[1:], pa.array([], kind), pa.array(padded[4:], kind)])
    for index in (pa.int8(), pa.uint16(), pa.int32(), pa.int64()):
        whole = pa.array(padded).dictionary_encode().cast(pa.dictionary(index, pa.string()))
        yield pa.chunked_array([whole[1:5], pa.array(ids[4:]).dictionary_encode().cast(whole.type)])
    yield from (pd.Series(padded, dtype=kind)[1:] for kind in (object, "string[python]", "string[pyarrow]", "category"))
    yield from (pl.Series(padded, dtype=kind)[1:] for kind in (pl.String, pl.Categorical, pl.Enum(sorted({*padded}))))


def test_string_ids_give_the_same_model_in_every_layout():
    random = np.random.default_rng(3)
    users, items = (random.choice(IDS, 40).tolist() for _ in range(2))
    expected = fitted((users, items))
    assert sorted(expected.user_ids_) == sorted(IDS)
    for columns in zip(arrow_layouts(users), arrow_layouts(items), strict=True):
        model = fitted(columns)
        assert model.user_ids_.tolist() == expected.user_ids_.tolist(), columns[0]
        assert np.array_equal(model.item_factors_, expected.item_factors_), columns[0]


@pytest.mark.parametrize("bad", [None, ""])
def test_bad_ids_are_located_in_every_layout(bad):
    users = [*IDS[:5], bad, *IDS[5:]]
    columns = [pa.chunked_array([users[:3], users[3:]]), pa.chunked_array([pa.array(users).dictionary_encode()]),
               pa.chunked_array([pa.array(users).dictionary_encode(null_encoding="encode")]), pl.Series(users),
               pl.Series(users, dtype=pl.Categorical),
               pd.Series(users, dtype=object), pd.Series(users, dtype="category")]
    for column in columns:
        with pytest.raises(ValueError, match='position 5: column "users": the user is missing'):
            fitted((column, ["x"] * 8))


@pytest.mark.parametrize("library", [pd, pl])
def test_recommendations_come_as_a_frame_like_the_input(library):
    data = tastes()
    model = fitted(data if library is pd else pl.from_pandas(data))
    frame = pickle.loads(pickle.dumps(model)).recommend_frame(n=3)
    assert isinstance(frame, library.DataFrame) and list(frame.columns) == ["user", "item", "score", "rank"]
    users = sorted(set(data["user"]))
    ids, scores = model.recommend(users, 3)
    assert list(frame["user"]) == np.repeat(users, 3).tolist() and list(frame["rank"]) == [1, 2, 3] * len(users)
    assert list(frame["item"]) == ids.ravel().tolist() and np.array_equal(frame["score"], scores.ravel())
    assert isinstance(model.recommend_frame(pl.Series(["u1"])), pl.DataFrame)
    assert len(model.recommend_frame([])) == 0 and len(model.recommend_frame("u1", 50, items=["i0", "i2"])) == 2


def test_a_frame_has_the_fallback_and_the_minimum_count():
    data = tastes()
    model, counts = fitted(data), data["item"].value_counts()
    with pytest.raises(ValueError, match="does not know 'new'"):
        model.recommend_frame(["u1", "new"])
    with pytest.raises(ValueError, match="position 1 is missing"):
        model.recommend_frame(["u1", None], fallback="popular")
    assert Factorization(rank=2).fit(stars()).recommend_frame(["1"], 1)["user"].tolist() == [1]
    frame = model.recommend_frame(["u1", "new"], 1, fallback="popular")
    assert frame["user"].tolist() == ["u1", "new"] and counts[frame["item"][1]] == counts.max()
    assert counts[model.recommend_frame(min_count=44)["item"]].min() == 44


def test_neighbors_come_in_batches():
    model = fitted(tastes())
    for similar, ids, factors in ((model.similar_items, model.item_ids_, model.item_factors_),
                                  (model.similar_users, model.user_ids_, model.user_factors_)):
        unit = factors / np.linalg.norm(factors, axis=1, keepdims=True)
        cosines = unit @ unit.T - 9 * np.eye(len(ids))
        neighbors, found = similar(ids, 4)
        assert np.allclose(found, -np.sort(-cosines)[:, :4], atol=1e-5)
        assert all(group_of(one) == group_of(own) for own, row in zip(ids, neighbors, strict=True) for one in row)
        assert similar(ids[3], 4)[0].tolist() == neighbors[3].tolist()
        assert similar(ids[:2], 10**6)[0].shape == (2, len(ids) - 1)
        with pytest.raises(ValueError, match="does not know 'nobody'"):
            similar([ids[0], "nobody"])


def test_an_inner_product_index_gives_the_lists_of_the_model(tmp_path):
    data = stars()
    model = Factorization(rank=6).fit(data[data["item"] != 5])  # Item 5 keeps a row without interactions.
    model.save(tmp_path / "model")
    subprocess.run([os.environ["CONCERTO_PROGRAM"], "export", tmp_path / "model", "--output-format", "npy",
                    "--for-index",
                    "--out", tmp_path / "out"], check=True)
    exported = [np.load(tmp_path / f"out/{side}s.npy") for side in ("user", "item")]
    exported += [np.loadtxt(tmp_path / f"out/{side}_ids.txt", dtype=int) for side in ("user", "item")]
    for users, items, user_ids, item_ids in (exported, (model.user_vectors(), model.item_vectors(), model.user_ids_,
                                                        model.item_ids_)):
        index = faiss.IndexFlatIP(items.shape[1])
        index.add(items)
        scores, rows = index.search(users, 10)
        expected, expected_scores = model.recommend(user_ids, 10, include_seen=True)
        assert np.array_equal(item_ids[rows], expected) and np.allclose(scores, expected_scores, atol=1e-4)
    implicit = fitted(tastes())
    assert np.array_equal(implicit.item_vectors(), implicit.item_factors_) and implicit.item_vectors().flags.writeable


@pytest.mark.parametrize("convert", [lambda frame: frame, pl.from_pandas])
def test_splitters_return_frames(convert):
    data = convert(tastes().assign(note="kept", time=lambda frame: pd.to_datetime(frame["time"], unit="s")))
    train, test = split_by_time(data, 0.25)
    assert type(test) is type(data) and list(test.columns) == list(data.columns)
    assert (len(train), len(test)) == (3000, 1000) and train["time"].max() < test["time"].min()
    for latest in (False, True):
        train, test = (pd.DataFrame(dict(zip(part.columns, part.to_numpy().T, strict=True)))
                       for part in split_by_user(data, 0.2, latest=latest))
        assert set(test["user"].value_counts()) == {2} and set(train["user"].value_counts()) == {8}
        assert (train.groupby("user")["time"].max() < test.groupby("user")["time"].min()).all() == latest
    assert not split_by_user(data, seed=2)[1].equals(split_by_user(data)[1])


def test_splitters_name_mistakes():
    data = tastes()
    for call, words in [(lambda: split_by_time(data[["user", "item"]]), "no column of timestamps"),
                        (lambda: split_by_time(data.assign(time=data["time"].where(data.index > 0))), "timestamp"),
                        (lambda: split_by_time(data.assign(time=1_700_000_000)), "time"),
                        (lambda: split_by_user(data, 1.5), "test_size"),
                        (lambda: split_by_user(data[:0]), "no interactions"),
                        (lambda: split_by_user([("a", "b")]), "pandas or polars")]:
        with pytest.raises(ValueError, match=words):
            call()


def test_a_notebook_shows_a_summary_and_the_learning_curves():
    model = Factorization("implicit", rank=4, epochs=5, columns={"user": "<b>"}, settings={"data.validation": 0.2})
    assert model._repr_html_() is None
    page = ET.fromstring(model.fit(tastes().rename(columns={"user": "<b>"}))._repr_html_())
    assert page.find(".//b") is None and "<b>" in page.find("code").text
    assert {row[0].text: row[1].text for row in page.iter("tr")}["users"] == "400"
    assert [len(line.get("points").split()) for line in page.iter("polyline")] == [5, 5, 5]


def test_importing_the_package_loads_no_library():
    code = "import sys, concerto_mf; print({'numpy', 'concerto_mf._engine', 'implicit'} & set(sys.modules))"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "set()\n"
