"""Weighted events give the same model as a column of their weights."""
import os
import pickle
import subprocess

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from concerto_mf import ConcertoWarning, Factorization
from sklearn.base import clone

pytestmark = pytest.mark.filterwarnings("error::concerto_mf.ConcertoWarning", "ignore:.*also in the training set",
                                        "ignore:.*too optimistic")

EVENTS = {"view": 1, "cart": 3, "purchase": 10, "dislike": 0, "search": "skip"}
SMALL = {"rank": 4, "epochs": 2, "threads": 1}


def log(seed=1):
    draw = np.random.default_rng(seed)
    return pd.DataFrame({"user": draw.integers(0, 40, 600), "item": draw.integers(0, 60, 600),
                         "event": draw.choice(list(EVENTS), 600)})


def weights(frame):
    kept = frame[frame["event"] != "search"]
    return kept[["user", "item"]].assign(weight=kept["event"].map(EVENTS).astype(float))


def expected():
    settings = {"model.values": "weight", "data.min_value": 1}
    return Factorization("implicit", settings=settings, **SMALL).fit(weights(log()))


def assert_same(model, other):
    np.testing.assert_allclose(model.item_factors_, other.item_factors_, atol=1e-4)
    assert model.recommend(1, n=60)[0].tolist() == other.recommend(1, n=60)[0].tolist()


@pytest.mark.parametrize("convert", [
    lambda frame: frame.assign(quantity=np.nan), lambda frame: frame.astype({"event": "category"}),
    lambda frame: frame.assign(item=frame["item"].where(frame["event"] != "search")),
    pl.from_pandas, lambda frame: pl.from_pandas(frame).cast({"event": pl.Categorical}), pa.Table.from_pandas,
    lambda frame: list(frame.itertuples(index=False)), lambda frame: tuple(frame[name].tolist() for name in frame)])
def test_tables(convert):
    assert_same(Factorization(events=EVENTS, **SMALL).fit(convert(log())), expected())


def test_codes_and_y():
    pairs, codes = log()[["user", "item"]], log()["event"].map(list(EVENTS).index)
    model = Factorization(events=dict(enumerate(EVENTS.values())), columns={"event": "kind"}, **SMALL)
    assert_same(model.fit(pairs.assign(kind=codes)), expected())
    assert model.evaluate(log(2)[["user", "item"]])
    assert_same(model.fit(pairs, codes), expected())


@pytest.mark.parametrize("workers", [1, 2])
def test_files_and_workers(tmp_path, workers):
    log().to_csv(tmp_path / "log.csv", index=False)
    log().to_parquet(tmp_path / "log.parquet")
    for data in (tmp_path / "log.csv", tmp_path / "log.parquet"):
        assert_same(Factorization(events=EVENTS, workers=workers, **SMALL).fit(data), expected())


@pytest.mark.parametrize("partitions", [None, ["event"]])
@pytest.mark.parametrize("has_codes", [False, True])
def test_the_command_reads_parquet(tmp_path, partitions, has_codes):
    names = {kind: code if has_codes else kind for code, kind in enumerate(EVENTS)}
    log().assign(event=log()["event"].map(names)).to_parquet(tmp_path / "log.parquet", partition_cols=partitions)
    events = ",".join(f"{names[kind]}={weight}" for kind, weight in EVENTS.items())
    subprocess.run([os.environ["CONCERTO_PROGRAM"], "train", "log.parquet", "--events", events, "--factors", "4",
                    "--epochs", "2", "--out", "model"], cwd=tmp_path, check=True)
    assert_same(Factorization.open(tmp_path / "model"), expected())


def test_the_model_remembers_the_weights(tmp_path):
    Factorization(events=EVENTS, **SMALL).fit(log()).save(tmp_path / "model", keep_seen=True)
    log(2).to_csv(tmp_path / "next.csv", index=False)
    for data in (log(2), tmp_path / "next.csv"):
        model = Factorization.open(tmp_path / "model")
        assert model.events == EVENTS
        assert model.evaluate(data) == expected().evaluate(weights(log(2)))
        assert_same(model.partial_fit(data), expected().partial_fit(weights(log(2))))


def test_the_objective_is_implicit_unless_it_is_named():
    for model, objective in [(Factorization(events=EVENTS, **SMALL), "implicit"),
                             (Factorization("explicit", events=EVENTS, **SMALL), "explicit")]:
        copy = pickle.loads(pickle.dumps(clone(model)))
        assert copy.tune(log(), epochs=4).fit(log()).settings_["model.objective"] == objective
        assert copy.events == EVENTS


def test_errors():
    model = Factorization(events=EVENTS, **SMALL)
    with pytest.raises(ValueError, match=r'position 1.*"share" has no weight'):
        model.fit([(1, 2, "view"), (1, 3, "share")])
    with pytest.raises(ValueError, match="no event column"):
        model.fit(weights(log()))


def test_hints_and_warnings():
    frame = weights(log()).query("weight > 0")
    with pytest.raises(ValueError, match="would count in favor"):
        Factorization("implicit", **SMALL).fit(log())
    with pytest.warns(ConcertoWarning, match="no effect beyond their sign"):
        Factorization("implicit", **SMALL).fit(frame[["user", "item"]], frame["weight"])
    for column in ("weight", 3):
        with pytest.warns(ConcertoWarning, match="no effect beyond their sign") as caught:
            Factorization("implicit", columns={"value": column}, **SMALL).fit(frame)
        assert len(caught) == 1
