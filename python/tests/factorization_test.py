"""Factorization as its users meet it: data in every shape, ids that come back, scikit-learn, signals, files."""
import copy
import gc
import multiprocessing
import os
import pathlib
import pickle
import signal
import subprocess
import sys
import threading
import time

import concerto_mf
import numpy as np
import pandas as pd
import polars as pl
import pytest
import scipy.sparse as sp
import sklearn.base
import sklearn.exceptions
from concerto_mf import Factorization
from sklearn.base import clone
from sklearn.model_selection import GridSearchCV, KFold


def plays(users=60, items=40):
    """Users have met three of four items that have their number's remainder by 4."""
    pairs = [(user, item) for user in range(users) for item in range(user % 4, items, 4) if (user // 4 + item // 4) % 4]
    return pd.DataFrame(pairs, columns=["user", "item"])


def named(frame):
    return pd.DataFrame({"listener": "u" + frame["user"].astype(str), "track": "t" + frame["item"].astype(str)})


def ratings(users=300, items=80, seed=1):
    """Of taste and quality, with a little noise, from 1 to 5."""
    draw = np.random.default_rng(seed)
    taste = draw.normal(size=(users, 2)) @ draw.normal(size=(2, items)) * 0.6 + draw.normal(size=items) * 0.5 + 3
    user, item = np.nonzero(draw.random(taste.shape) < 0.3)
    value = np.clip(taste[user, item] + draw.normal(size=len(user)) * 0.1, 1, 5)
    return pd.DataFrame({"user": user, "item": item, "rating": value.astype(np.float32)})


def trained(data=None, **settings):
    return Factorization("implicit", **{"rank": 8, "threads": 2, **settings}).fit(plays() if data is None else data)


def groups(ids):
    return {int(str(one).lstrip("t")) % 4 for one in np.ravel(ids)}


def test_recommends_what_is_missing_with_the_ids_of_the_data():
    model = trained(named(plays()))
    items, scores = model.recommend("u5", 2)
    assert groups(items) == {1} and items[0].startswith("t")
    assert scores[0] >= scores[1]
    many, _ = model.recommend(["u6", "u5"], 2)
    assert many.shape == (2, 2) and groups(many[0]) == {2}
    assert list(many[1]) == list(items)
    numbers, _ = trained().recommend(5, 2)
    assert numbers.dtype == np.int64 and groups(numbers) == {1}


def test_ids_come_back_as_they_were():
    frame = plays()
    for made, kind in [(frame, int), (frame.astype("category"), int), (frame.astype(str), str), (frame + 2**40, int),
                       (frame - 1000, int), (frame.astype(str).astype("category"), str), (frame.astype("Int64"), int),
                       (frame.astype("string"), str), (frame.astype("uint8"), int), (pl.from_pandas(frame), int)]:
        model = trained(made)
        user = made["user"][5]
        items, _ = model.recommend(user, 2)
        assert isinstance(items.tolist()[0], kind), made.dtypes
        assert set(items.tolist()) <= set(made["item"]) and set(model.user_ids_.tolist()) == set(made["user"])
        assert isinstance(model.similar(items[0], 1)[0][0], kind)
        assert model.recommend([user], 1)[0][0, 0] == items[0]


def test_takes_data_in_every_shape(tmp_path):
    frame = plays()
    matrix = sp.coo_matrix((np.ones(len(frame)), (frame["user"], frame["item"])), shape=(60, 40))
    expected = trained(frame).recommend(np.arange(60), 2)[0]
    frame.to_csv(tmp_path / "plays.csv", index=False)
    frame.to_parquet(tmp_path / "plays.parquet")
    shapes = [frame.to_numpy(), (frame["user"], frame["item"]), frame.to_records(index=False), pl.from_pandas(frame),
              tmp_path / "plays.csv", str(tmp_path / "plays.parquet"), frame.astype("category"),
              frame.astype(float), matrix, matrix.tocsr().astype(np.int8), sp.csr_array(matrix)]
    for shape in shapes:
        found = trained(shape).recommend(np.arange(60), 2)[0]
        assert groups(found[5]) == groups(expected[5]) == {1}, type(shape)


def test_missing_ids_are_named_whatever_stands_for_them():
    for column in (pd.array([1, None, 3], dtype="Int64"), pd.array(["a", None, "c"], dtype="string"),
                   [1.0, np.nan, 3.0], ["a", None, "c"], pd.Categorical(["a", None, "c"])):
        with pytest.raises(ValueError, match='X: position 1: column "user": the user is missing'):
            Factorization().fit(pd.DataFrame({"user": column, "item": [1, 2, 3], "rating": 1.0}))
    frame = plays().assign(note=pd.array(["new", None] * (len(plays()) // 2), dtype="string"))
    assert len(trained(frame).user_ids_) == 60
    with pytest.raises(ValueError, match="too large to be exact"):
        trained((np.array([1e20, 2e20]), [1, 2]))


def test_matrices_count_as_scipy_has_them():
    rows, columns = np.array([0, 0, 0, 1, 3]), np.array([0, 0, 1, 1, 0])
    twice = sp.coo_matrix((np.array([2.0, 2.0, 3.0, 5.0, 1.0]), (rows, columns)), shape=(4, 2))
    for matrix in (twice, twice.tocsr(), twice.tocsc()):
        assert Factorization(rank=1, epochs=1).fit(matrix).mean_ == pytest.approx(13 / 4)
    assert twice.nnz == 5
    frame = plays()
    clicks = sp.csr_matrix((np.ones(len(frame)), (frame["user"], frame["item"])), shape=(61, 40))
    zeros = clicks.copy()
    zeros.data[::2] = 0
    kept = zeros.copy()
    kept.eliminate_zeros()
    np.testing.assert_array_equal(trained(zeros).item_factors_, trained(kept).item_factors_)
    items, scores = trained(clicks).recommend([5, 60], 2)
    assert groups(items[0]) == {1} and list(items[1]) == [-1, -1] and np.isnan(scores[1]).all()


def test_times_are_read(tmp_path):
    frame = plays()
    days = pd.Series(pd.date_range("2026-01-01", periods=len(frame), freq="h"))
    expected = None
    for times in (days, days.dt.tz_localize("Europe/Berlin"), days.astype("int64") // 10**9, days.astype(str)):
        model = Factorization("implicit", rank=4, settings={"data.split.test": 0.2, "data.split.by": "last"})
        metrics = model.fit(frame.assign(timestamp=times)).metrics_
        expected = expected or metrics
        assert metrics == expected and metrics
    with pytest.raises(ValueError, match="is not a timestamp"):
        model.fit(frame.assign(timestamp="soon"))


def test_columns_are_found_by_name_or_named():
    frame = pd.DataFrame({"rating": [5.0, 1.0, 4.0, 2.0], "movieId": ["x", "y", "x", "y"],
                          "userId": ["ann", "ann", "bob", "bob"], "device": ["a", "b", "a", "b"]})
    model = Factorization(rank=2).fit(frame)
    assert sorted(model.user_ids_) == ["ann", "bob"] and sorted(model.item_ids_) == ["x", "y"]
    assert model.mean_ == pytest.approx(3.0)
    odd = frame.rename(columns={"userId": "a", "movieId": "b"})
    with pytest.raises(ValueError, match=r"cannot identify the user column.*columns"):
        Factorization(rank=2).fit(odd)
    named_so = {"user": "a", "item": "b", "value": "rating"}
    model = Factorization(rank=2, columns=named_so).fit(odd)
    assert sorted(model.user_ids_) == ["ann", "bob"]
    assert len(model.predict(odd[["a", "b"]])) == 4 and len(model.recommend("ann", exclude=odd[["a", "b"]])[0]) == 0
    numbered = odd.rename(columns={"rating": 0, "b": 1, "a": 2, "device": 3})
    model = Factorization(rank=2, columns={"user": 2, "item": 1, "value": 0}).fit(numbered)
    assert sorted(model.user_ids_) == ["ann", "bob"] and model.mean_ == pytest.approx(3.0)
    with pytest.raises(ValueError, match="two columns named 'x'"):
        Factorization().fit(pd.DataFrame([[1, 2, 3]], columns=["user", "x", "x"]))


def test_predicts_ratings():
    data = ratings()
    test = data.sample(frac=0.1, random_state=1)
    train = data.drop(test.index)
    model = Factorization(rank=4, seed=2).fit(train)
    predicted = model.predict(test[["user", "item"]])
    rmse = float(np.sqrt(np.mean((predicted - test["rating"]) ** 2)))
    assert rmse < 0.6 * test["rating"].std()
    assert model.evaluate(test, metrics=["rmse"])["rmse"] == pytest.approx(rmse, rel=1e-4)
    assert model.score(test) == pytest.approx(-rmse, rel=1e-4)
    assert model.predict([(10_000, 0)])[0] == pytest.approx(model.mean_ + _bias(model, 0), abs=1e-4)


def _bias(model, item):
    return model.item_biases_[list(model.item_ids_).index(item)] if len(model.item_biases_) else 0.0


def test_works_in_a_grid_search():
    data = ratings()
    search = GridSearchCV(Factorization(rank=4, epochs=5, threads=1), {"regularization": [0.01, 100.0]}, cv=2)
    search.fit(data[["user", "item"]], data["rating"])
    assert search.best_params_ == {"regularization": 0.01}
    assert search.best_score_ < 0
    clicks = GridSearchCV(Factorization("implicit", rank=4), {"rank": [2, 8]}, n_jobs=2,
                          cv=KFold(3, shuffle=True, random_state=1)).fit(plays())
    assert 0 < clicks.best_score_ <= 1


def test_the_constructor_only_stores():
    settings = {"solver.cg_steps": 5}
    model = Factorization("implicit", rank="many", settings=settings)
    assert model.settings is settings
    assert clone(model).get_params() == model.get_params()
    with pytest.raises(ValueError, match=r"model\.rank must be an integer"):
        model.fit(plays())
    with pytest.raises(ValueError, match="unknown parameter 'ranks'"):
        model.set_params(ranks=3)
    with pytest.raises(ValueError, match=r"model\.rank is already set by the parameter rank"):
        Factorization(settings={"model.rank": 3}).fit(plays())
    with pytest.raises(ValueError, match=r"did you mean solver\.cg_steps"):
        trained(settings={"solver.cgsteps": 3})
    assert repr(Factorization("implicit", rank=8)) == "Factorization(objective='implicit', rank=8)"


def test_exclude_adds_to_the_training_data():
    frame = plays()
    model = trained(frame)
    seen, everything = set(frame["item"][frame["user"] == 5]), set(model.item_ids_)
    best = model.recommend(5, 1)[0][0]
    assert set(model.recommend(5, 999, exclude=[(5, best)])[0]) == everything - seen - {best}
    assert set(model.recommend([6, 5], 999, exclude=[(6, best)])[0][1]) - {-1} == everything - seen
    assert set(model.recommend(5, 999, include_seen=True)[0]) == everything
    assert set(model.recommend(5, 999, exclude=[(5, best)], include_seen=True)[0]) == everything - {best}


def test_an_empty_row_of_a_matrix_is_not_a_known_user():
    model = Factorization("implicit", rank=2).fit(sp.csr_matrix([[1, 1], [0, 0], [0, 1]]))
    assert list(model.knows([0, 1, 2, 3])) == [True, False, True, False]


def test_errors_and_tags_are_those_of_scikit_learn():
    with pytest.raises(sklearn.exceptions.NotFittedError) as raised:
        Factorization().predict([(1, 1)])
    assert isinstance(raised.value, concerto_mf.NotFittedError)
    assert isinstance(pickle.loads(pickle.dumps(raised.value)), concerto_mf.NotFittedError)
    assert sklearn.base.is_regressor(Factorization("explicit"))
    assert not sklearn.base.is_regressor(Factorization("implicit"))


def test_leaves_out_what_it_is_told():
    frame = plays()
    model = trained(frame)
    met = set(frame["item"][frame["user"] == 5])
    assert not met & set(model.recommend(5, 40)[0])
    assert met <= set(model.recommend(5, 40, exclude=False)[0])
    best = model.recommend(5, 1)[0][0]
    assert best not in model.recommend(5, 40, exclude=[(5, best)])[0]
    for some in ([2, 3, 999], {2, 3}, np.array([2, 3])):
        assert set(model.recommend(5, 5, items=some, exclude=False)[0]) == {2, 3}
    assert list(model.knows([5, 999])) == [True, False]
    rest, scores = model.recommend([5, 6], 40)
    assert rest[0, -1] == -1 and np.isnan(scores[0, -1])


def test_tunes_what_is_open():
    data = ratings()
    model = Factorization("explicit", "als", rank=4)
    assert model.tune(data, epochs=30) is model
    assert model.rank == 4 and model.solver == "als" and model.regularization is not None
    assert len(model.trials_) > 1 and model.trials_[0]["score"] > 0
    assert model.fit(data).user_factors_.shape[1] == 4


def test_tuning_chooses_a_loss_and_drops_the_settings_of_the_other():
    clicks = [(user, user % 5 * 8 + (user + k) % 8) for user in range(200) for k in range(5)]
    model = Factorization("implicit", rank=6, loss="auto", regularization=100.0, epochs=15,
                          settings={"solver.cg_steps": 5}).tune(clicks, epochs=60)
    assert (model.loss, model.regularization, model.epochs) == ("softmax", None, 15)
    assert "solver.cg_steps" not in model.settings and len(model.trials_) == 4
    assert set(model.fit(clicks).recommend(0, n=3)[0]) == {5, 6, 7}
    assert pickle.loads(pickle.dumps(model)).temperature == model.temperature


def test_factors_are_views_that_outlive_the_model():
    model = trained()
    factors = model.user_factors_
    assert np.shares_memory(factors, model.user_factors_) and not factors.flags.writeable
    assert not model.item_ids_.flags.writeable and not hasattr(Factorization(), "item_ids_")
    row = list(model.user_ids_).index(5)
    items, scores = model.recommend(5, 1)
    item = list(model.item_ids_).index(items[0])
    assert factors[row] @ model.item_factors_[item] == pytest.approx(scores[0], rel=1e-4)
    before = factors.copy()
    del model
    gc.collect()
    np.testing.assert_array_equal(factors, before)


def test_is_kept_in_files_and_pickles(tmp_path):
    model = trained(named(plays()))
    model.save(tmp_path / "m", keep_seen=False)
    opened = Factorization.open(tmp_path / "m")
    assert (opened.objective, opened.rank) == ("implicit", 8)
    expected = model.recommend("u5", 3, exclude=False)[0]
    for again in (opened, pickle.loads(pickle.dumps(model))):
        assert list(again.recommend("u5", 3, exclude=False)[0]) == list(expected)
    with pytest.raises(ValueError, match="does not contain its training data"):
        opened.recommend("u5")
    with pytest.raises(ValueError, match="does not contain its training data"):
        opened.evaluate(named(plays()))
    assert list(copy.copy(model).recommend("u5", 1)[0]) == list(model.recommend("u5", 1)[0])
    rated = Factorization(rank=2).fit(ratings())
    again = pickle.loads(pickle.dumps(rated))
    assert again.score(ratings()) == pytest.approx(rated.score(ratings()))
    assert set(again.evaluate(ratings())) == {"rmse", "mae"}
    with pytest.raises(ValueError, match="absent does not exist"):
        Factorization.open(tmp_path / "absent")


def test_what_is_opened_under_a_key_is_saved_encrypted(tmp_path, monkeypatch):
    def readable(name):
        content = b"".join(path.read_bytes() for path in (tmp_path / name).rglob("*") if path.is_file())
        return [plain in content for plain in (b"implicit", model.item_factors_[0].tobytes())]

    model = trained()
    model.save(tmp_path / "plain")
    assert readable("plain") == [True, True]
    (tmp_path / "key").touch(0o600)
    (tmp_path / "key").write_text(bytes(range(32)).hex())
    monkeypatch.setenv("CONCERTO_AT_REST_KEY", str(tmp_path / "key"))
    for source, target in (("plain", "encrypted"), ("encrypted", "again")):
        Factorization.open(tmp_path / source).save(tmp_path / target)
        assert readable(target) == [False, False]
        assert np.array_equal(Factorization.open(tmp_path / target).item_factors_, model.item_factors_)


def test_a_folder_holds_versions(tmp_path):
    folder = tmp_path / "m"
    models = {rank: Factorization(rank=rank).fit(ratings()) for rank in (2, 3, 4)}
    models[2].save(folder)
    models[3].save(folder, tag="monday")
    models[4].save(folder, tag="tuesday")
    with pytest.raises(ValueError, match="contains model versions"):
        models[2].save(folder)
    with pytest.raises(ValueError, match="version monday already exists"):
        models[2].save(folder, tag="monday")
    with pytest.raises(ValueError, match="no version named friday"):
        Factorization.open(f"{folder}@friday")
    for end, rank in (("@untagged", 2), ("@monday", 3), ("@tuesday", 4), ("", 4)):
        assert np.array_equal(Factorization.open(f"{folder}{end}").item_factors_, models[rank].item_factors_)


def test_opens_models_of_earlier_releases():
    folder = pathlib.Path(os.environ["CONCERTO_RELEASED_MODELS"])
    models = [manifest.parent for manifest in folder.rglob("manifest.json")
              if "encrypted" not in str(manifest.relative_to(folder))]  # releases_test.py opens these with their key.
    assert models
    for path in models:
        model = Factorization.open(path)
        assert model.user_factors_.shape == (len(model.user_ids_), model.rank)


@pytest.mark.skipif("CONCERTO_PROGRAM" not in os.environ, reason="CONCERTO_PROGRAM names no program")
def test_shares_models_with_the_program(tmp_path):
    program = os.environ["CONCERTO_PROGRAM"]
    plays().to_csv(tmp_path / "plays.csv", index=False)
    (tmp_path / "run.toml").write_text('data.train = "plays.csv"\nmodel = {objective = "implicit", rank = 8}\n'
                                       'output.model = "theirs"\n')
    subprocess.run([program, "train", "run.toml"], cwd=tmp_path, check=True, capture_output=True)
    theirs, ours = Factorization.open(tmp_path / "theirs"), trained(tmp_path / "plays.csv")
    ours.save(tmp_path / "ours", keep_seen=False)
    lists = subprocess.run([program, "recommend", "ours", "--users", "5", "--top", "3"], cwd=tmp_path, check=True,
                           capture_output=True, text=True).stdout
    printed = [int(line.split()[1]) for line in lists.splitlines()]
    assert printed == list(ours.recommend(5, 3, exclude=False)[0]) == list(theirs.recommend(5, 3, exclude=False)[0])


def test_mistakes_name_the_argument(tmp_path, caplog):
    model = trained()
    for call, message in [
            (lambda: Factorization().fit([1, 2, 3]), "X must be a path, a sparse matrix"),
            (lambda: Factorization().fit(np.ones((3, 7))), "X has 7 columns"),
            (lambda: Factorization().fit(pd.DataFrame({"user": [], "item": []})), "X has no interactions"),
            (lambda: trained(pd.DataFrame({"user": ["a", None], "item": ["x", "y"]})), "position 1.*user is missing"),
            (lambda: Factorization().fit([("a", "x", "much")]), '"much" is not a number'),
            (lambda: trained([(1.5, 2)]), "fraction"),
            (lambda: Factorization().fit([(1, 2, 3.0), (1, 3, np.nan), (1, 4, 5.0)]),
             "position 1.*the value is missing"),
            (lambda: Factorization().fit(plays(), [1.0]), "y: the length differs"),
            (lambda: Factorization("explicit").fit(plays()), 'use objective="implicit"'),
            (lambda: trained(settings={"solver": {"epochs": 3}}), "solver must be a number, a string"),
            (lambda: model.similar([1, 2]), "item must be a single id"),
            (lambda: Factorization("guess").fit(plays()), "is not one of explicit, implicit"),
            (lambda: Factorization().recommend(1), "not fitted yet"),
            (lambda: model.recommend([5, 12345]), "does not know 12345"),
            (lambda: model.recommend(5, -1), "n must be a non-negative integer"),
            (lambda: model.recommend(5, items=["x"]), "knows none of these items"),
            (lambda: model.similar("x"), "does not know the item x"),
            (lambda: model.score(sp.csr_matrix((60, 40))), "loses its user ids"),
            (lambda: Factorization(alpha=1.0, unobserved_weight=1.0, objective="implicit").fit(plays()),
             "cannot be combined with model.unobserved_weight; set only one of them"),
    ]:
        with pytest.raises(ValueError, match=message):
            call()
    with pytest.raises(FileNotFoundError, match=r"absent\.csv"):
        Factorization().fit(tmp_path / "absent.csv")
    hidden = ratings().rename(columns={"rating": "mark"}).assign(genre="x")[["user", "item", "genre", "mark"]]
    with pytest.raises(ValueError, match="select the rating column"):
        Factorization("explicit").fit(hidden)
    with caplog.at_level("INFO"):
        Factorization(rank=2).fit(pd.DataFrame({"b": [1, 2], "a": [3, 4], "c": [1.5, 2.5]}))
    assert "user = b, item = a, value = c" in caplog.text


def test_people_it_does_not_know_are_folded_in():
    lists = trained(named(plays())).recommend_from([("max", "t2"), ("max", "t6"), ("moe", "unheard of")], 3)
    assert groups([item for item, _ in lists["max"]]) == {2}
    assert lists["moe"] == []


def test_says_why():
    parts = trained().explain(5, 1)
    assert {item % 4 for item, _ in parts} == {1}
    assert parts[0][1] >= parts[-1][1]


def _in_child(model, queue):
    queue.put((list(model.recommend(5, 3)[0]), list(trained().recommend(5, 3)[0])))


def test_works_right_after_a_fork():
    model = trained()
    expected = list(model.recommend(5, 3)[0])
    context = multiprocessing.get_context("fork")
    queue = context.Queue()
    child = context.Process(target=_in_child, args=(model, queue))
    child.start()
    assert queue.get(timeout=60) == (expected, expected)
    child.join(60)
    assert child.exitcode == 0


def test_threads_share_a_model():
    model = trained()
    expected = list(model.recommend(5, 3)[0])
    found = []
    threads = [threading.Thread(target=lambda: found.append(list(model.recommend(5, 3)[0]))) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert found == [expected] * 8


def test_ctrl_c_ends_a_fit_and_leaves_the_model():
    script = """
import numpy as np, sys
from concerto_mf import Factorization
small = np.random.default_rng(1).integers(0, 50, (500, 2))
model = Factorization("implicit", rank=4).fit(small)
before = model.user_factors_.copy()
large = np.random.default_rng(1).integers(0, 20000, (3_000_000, 2))
print("begins", flush=True)
try:
    model.set_params(rank=128, epochs=100000).fit(large)
except KeyboardInterrupt:
    print("interrupted", np.array_equal(before, model.user_factors_), flush=True)
"""
    child = subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE, text=True)
    assert child.stdout.readline() == "begins\n"
    time.sleep(6)
    child.send_signal(signal.SIGINT)
    out, _ = child.communicate(timeout=60)
    assert out == "interrupted True\n"
    assert child.returncode == 0


@pytest.mark.parametrize("model", ['Factorization("implicit", rank=64, epochs=10**6)',
                                   "als.AlternatingLeastSquares(64, iterations=10**6)"])
def test_python_may_end_while_a_thread_trains(model):
    script = f"""
import threading, time, numpy as np, scipy.sparse as sp
from concerto_mf import Factorization, als
clicks = sp.random(20000, 5000, 0.01, format="csr", dtype=np.float32, random_state=np.random.default_rng(1))
threading.Thread(target={model}.fit, args=(clicks,), daemon=True).start()
time.sleep(3)
"""
    assert subprocess.run([sys.executable, "-c", script], timeout=60, check=False).returncode == 0


def test_progress_is_shown(capsys):
    pytest.importorskip("tqdm")
    trained(progress=True, epochs=7)
    assert "7/7" in capsys.readouterr().err

