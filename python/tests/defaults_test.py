"""With nothing set, Python and C++ train the model of the command, and protect it as the command does."""
import json
import os
import pathlib
import pickle
import stat
import subprocess

import numpy as np
import pandas as pd
import pytest
from concerto_mf import Factorization

PROGRAM = pathlib.Path(os.environ.get("CONCERTO_PROGRAM", "absent"))
LIBRARY = PROGRAM.with_name("library_front_end")
needs_programs = pytest.mark.skipif(not LIBRARY.exists(), reason="needs the programs that scripts/test builds")


@pytest.fixture
def frame(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    umask = os.umask(0o022)
    draw = np.random.default_rng(1)
    rows = [(f"u{user}", f"i{item}", int(draw.integers(1, 6))) for user in range(150) for item in range(60)
            if draw.random() < (0.5 if item % 3 == user % 3 else 0.05)]
    yield pd.DataFrame(rows, columns=["user", "item", "rating"])
    os.umask(umask)


def train_in_library(settings):
    task = {"data": "log.csv", "settings": settings, "questions": [{"users": ["u1"], "top": 5}]}
    return subprocess.run([LIBRARY], input=json.dumps(task), capture_output=True, text=True, check=False)


def modes(folder):
    return {stat.S_IMODE(path.stat().st_mode) for path in pathlib.Path(folder).iterdir()}


@needs_programs
@pytest.mark.parametrize("columns", [["user", "item"], ["user", "item", "rating"]])
def test_the_front_ends_train_the_same_model_by_default(frame, columns):
    frame[columns].to_csv("log.csv", index=False)
    subprocess.run([PROGRAM, "train", "log.csv", "--out", "m"], check=True)
    expected = Factorization.open("m")
    assert expected.settings_["model.auto"] == ("rating" not in columns)
    for data in ("log.csv", frame[columns], list(frame[columns].itertuples(index=False, name=None))):
        model = Factorization().fit(data)
        assert np.array_equal(model.item_factors_, expected.item_factors_)
        assert model.recommend("u1", 5)[0].tolist() == expected.recommend("u1", 5)[0].tolist()
    items, scores = zip(*json.loads(train_in_library({}).stdout)[1][0]["u1"], strict=True)
    assert list(items) == expected.recommend("u1", 5)[0].tolist()
    assert scores == pytest.approx(expected.recommend("u1", 5)[1], abs=1e-6)


def test_explicit_settings_are_obeyed(frame):
    pairs = frame[["user", "item"]]
    for model in (Factorization(rank=4, auto=False), Factorization("implicit", rank=4)):
        assert (model.fit(pairs).settings_["model.objective"], model.settings_["model.auto"]) == ("implicit", False)
    with pytest.raises(ValueError, match="needs ratings"):
        Factorization("explicit").fit(pairs)


@needs_programs
def test_a_tuned_configuration_in_the_library_must_name_its_defaults(frame):
    frame.to_csv("log.csv", index=False)
    for key in ("model.regularization", "solver.learning_rate"):
        assert f"{key} needs model.defaults" in train_in_library({key: 0.05}).stderr
        assert train_in_library({key: 0.05, "model.defaults": "auto"}).returncode == 0


@pytest.mark.parametrize("workers", [1, 2])
def test_a_model_of_a_private_file_is_private(frame, workers):
    frame.to_csv("log.csv", index=False)
    frame[:20].assign(user="new").to_csv("more.csv", index=False)
    public = Factorization(rank=4, workers=workers).fit("log.csv")
    pickle.loads(pickle.dumps(public)).save("public")
    assert modes("public") == {0o644}
    for name in ("log.csv", "more.csv"):
        os.chmod(name, 0o600)
    Factorization(rank=4, workers=workers).fit("log.csv").save("private")
    Factorization.open("private").save("copied")
    Factorization(rank=4).fit(frame, init_model="private").save("warm")
    public.partial_fit("more.csv").save("updated")
    assert [modes(name) for name in ("private", "copied", "warm", "updated")] == [{0o600}] * 4
