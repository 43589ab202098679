"""The names of earlier releases still work, and the models that they stored give the recorded answers."""
import importlib
import json
import os
import pathlib
import shutil

import numpy as np
import pytest
from concerto_mf import ConflictError, Factorization

RELEASES = pathlib.Path(os.environ["CONCERTO_RELEASED_MODELS"])
RECORDED = sorted(folder.parent for folder in RELEASES.glob("*/python"))


def each_release_with(part):
    """A recording holds only what was new in its release."""
    releases = [release for release in RECORDED if (release / part).exists()]
    assert releases
    return pytest.mark.parametrize("release", releases, ids=lambda release: release.name)


@pytest.fixture
def compatibility(monkeypatch):
    """The modules that made the recordings: (python_answers, matching)."""
    monkeypatch.syspath_prepend(RELEASES.parent)
    return importlib.import_module("python_answers"), importlib.import_module("matching")


def recorded(release, name):
    return json.loads((release / "python" / name).read_text(encoding="ascii"))


def test_a_release_is_recorded():
    assert RECORDED


@each_release_with("python")
def test_names_and_arguments_stay(release, compatibility):
    python_answers, _ = compatibility
    names = recorded(release, "names.json")
    assert [problem for path, kept in names.items() for problem in python_answers.broken_name(path, kept)] == []


@each_release_with("python")
def test_pickles_and_npz_files_give_the_same_answers(release, compatibility):
    python_answers, matching = compatibility
    for name, kept in recorded(release, "answers.json").items():
        assert matching.mismatches(kept, python_answers.answers_of_file(release / "python" / name), name) == []


@each_release_with("models/versioned")
def test_opens_versions_and_encrypted_models(release, monkeypatch):
    plain = Factorization.open(release / "models/explicit").item_factors_
    for version, rank in (("", 3), ("@untagged", 4), ("@monday", 2), ("@tuesday", 3), ("@refused", 1)):
        assert Factorization.open(f"{release}/models/versioned{version}").rank == rank
    assert np.array_equal(Factorization.open(f"{release}/models/versioned@untagged").item_factors_, plain)
    # A key file must be private, but Git does not keep modes, so a command prints the key.
    monkeypatch.setenv("CONCERTO_AT_REST_KEY", f"command:echo {(release / 'access/test.key').read_text().strip()}")
    assert np.array_equal(Factorization.open(release / "models/encrypted").item_factors_, plain)


@each_release_with("stores/plain.db")
def test_learns_from_an_event_store_and_notices_another_writer(release, tmp_path):
    path = shutil.copytree(release / "models/sqlite", tmp_path / "model")
    store = shutil.copyfile(release / "stores/plain.db", tmp_path / "events.db")
    model, other = Factorization.open(path), Factorization.open(path)
    model.partial_fit(event_store=store).save(path)
    assert model.knows(["g\u00e4st", "u4", "u5", "u6"]).tolist() == [True, False, False, True]
    with pytest.raises(ConflictError) as raised:
        other.remove(users="u1").save(path)
    assert raised.value.reason == "superseded"


def test_a_changed_name_or_argument_is_noticed(compatibility):
    python_answers, _ = compatibility
    kept = python_answers.parameters(lambda a, b=1, *, c=2: None)
    for same in (lambda a, b=1, *, c=2: None, lambda a=0, b=2, c=2, d=3: None, lambda a, b=1, *, d=3, c=2: None):
        assert not python_answers.broken_calls(kept, python_answers.parameters(same))
    for other in (lambda a, b=1: None, lambda b, a=1, *, c=2: None, lambda a, *, b=1, c=2: None,
                  lambda a, b, *, c=2: None, lambda a, b=1, *, c=2, d: None, lambda a, /, b=1, *, c=2: None):
        assert python_answers.broken_calls(kept, python_answers.parameters(other))
    assert python_answers.broken_name("concerto_mf:Factorization.absent", {})
    assert python_answers.broken_name("concerto_mf.als:ModelFitError", {"bases": ["KeyError"]})


@each_release_with("python/als.npz")
def test_changed_factors_are_noticed(release, compatibility, tmp_path):
    python_answers, matching = compatibility
    with np.load(release / "python/als.npz") as arrays:
        np.savez(tmp_path / "als.npz", **{**arrays, "item_factors": arrays["item_factors"] * 1.01})
    kept = recorded(release, "answers.json")["als.npz"]
    assert matching.mismatches(kept, python_answers.answers_of_file(tmp_path / "als.npz"))
