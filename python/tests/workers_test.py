"""Training in worker processes, checkpoints and versions."""
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

import concerto_mf
import numpy as np
import pytest
import scipy.sparse
from concerto_mf import ConcertoWarning, Factorization
from concerto_mf._programs import path_of
from samples import group_of, stars, tastes

EXACT = {"replication.layout": "replicated", "replication.collective": "factors", "solver.inner": "cholesky"}
ENDLESS = """
import sys
from concerto_mf import Factorization
from samples import tastes
def say(epoch):
    print(epoch["epoch"], flush=True)
    if sys.argv[1] == "raise":
        raise KeyError
Factorization("implicit", rank=4, epochs=100_000, workers=2).fit(tastes(), callback=say)
"""


@pytest.fixture(autouse=True)
def temporary(tmp_path_factory, monkeypatch):
    """A folder for temporary files. No test may leave a file in it, or a process that uses it."""
    folder = tmp_path_factory.mktemp("tmp")
    monkeypatch.setenv("TMPDIR", str(folder))
    monkeypatch.setattr(tempfile, "tempdir", str(folder))
    yield folder
    assert not processes_in(folder) and not list(folder.iterdir())


def processes_in(folder):
    """Maps the processes whose command line names the folder to their environments."""
    found = {}
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        try:
            if bytes(folder) in (process / "cmdline").read_bytes():
                found[int(process.name)] = (process / "environ").read_bytes().split(b"\0")
        except OSError:
            pass
    return found


def kill_worker(folder, rank):
    os.kill(next(one for one, names in processes_in(folder).items() if b"CONCERTO_RANK=%d" % rank in names),
            signal.SIGKILL)


@pytest.mark.filterwarnings("ignore::concerto_mf.ConcertoWarning")
@pytest.mark.parametrize("objective, make, settings", [
    ("implicit", tastes, {"data.split.test": 0.2, "data.split.by": "last", "model.half_life": "1h"}),
    ("implicit", lambda: tastes().assign(user=lambda frame: frame["user"].str[1:]).replace("i0", "NULL"), {}),
    ("explicit", stars, {"data.validation": 0.1, "data.min_value": 1.0}),
    ("implicit", lambda: scipy.sparse.random(50, 40, 0.05, "csr", random_state=1), {})])
def test_workers_train_the_model_of_one_process(objective, make, settings):
    alone, job = (Factorization(objective, "als", 4, epochs=3, workers=workers, settings=EXACT | settings).fit(make())
                  for workers in (1, 2))
    assert job.user_ids_.tolist() == alone.user_ids_.tolist() and np.array_equal(job.item_factors_, alone.item_factors_)
    assert job.recommend_frame(n=99).equals(alone.recommend_frame(n=99))
    assert job.metrics_ == pytest.approx(alone.metrics_) and job.metrics_.counts == alone.metrics_.counts
    assert job.metrics_.baselines.keys() == alone.metrics_.baselines.keys() and job.settings_ == alone.settings_
    assert [list(epoch) for epoch in job.history_] == [list(epoch) for epoch in alone.history_]


@pytest.mark.parametrize("consistency", ["strong", "bounded", "eventual"])
def test_a_lost_worker_is_replaced(consistency, temporary):
    killed = []

    def kill_once(epoch):
        if epoch["epoch"] >= 2 and not killed:
            killed.append(kill_worker(temporary, 1))

    epochs = 600 if consistency == "strong" else 3000  # The job must outlast the callback by seconds.
    model = Factorization("implicit", rank=8, epochs=epochs, workers=3, consistency=consistency)
    with pytest.warns(ConcertoWarning):
        model.fit(tastes(), callback=kill_once)
    frame = model.recommend_frame(n=5)
    assert killed and (frame["user"].map(group_of) == frame["item"].map(group_of)).mean() > 0.99


def test_a_callback_stops_the_workers(tmp_path):
    tastes().to_csv(tmp_path / "a 'file'.csv", index=False)
    seen = []
    model = Factorization("implicit", rank=4, epochs=100_000, workers=2, settings={"data.validation": 0.2})
    model.fit(tmp_path / "a 'file'.csv", callback=lambda epoch: seen.append(epoch) or epoch["epoch"] == 3)
    assert len(seen) == 3 <= len(model.history_) < 100_000
    assert seen[2] | {"seconds": 0} == pytest.approx(model.history_[2] | {"seconds": 0}, rel=1e-5, abs=1e-4)


@pytest.mark.parametrize("ending", ["raise", "SIGINT", "SIGTERM", "SIGKILL"])
def test_nothing_is_left_however_python_ends(ending, temporary):
    with subprocess.Popen([sys.executable, "-c", ENDLESS, ending], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                          cwd=pathlib.Path(__file__).parent, start_new_session=True) as python:
        assert python.stdout.readline() == b"1\n"
        if ending != "raise":
            assert len(processes_in(temporary)) >= 4
            os.killpg(python.pid, getattr(signal, ending))
        python.communicate(timeout=60)
    deadline = time.monotonic() + (30 if ending in ("SIGTERM", "SIGKILL") else 0)
    while processes_in(temporary) and time.monotonic() < deadline:
        time.sleep(0.05)


def test_errors_of_workers_are_python_errors():
    for parameters, words in [({"workers": 0}, "workers"), ({"consistency": "weak"}, "^consistency"),
                              ({"settings": {"solver.learning_rate": 1e6}}, "training diverged"),
                              ({"settings": {"data.split.test": 0.1, "data.split.by": "time"}}, "timestamps"),
                              ({"settings": {"output.publish_if": ["rmse < 1"]}}, "publish_if"),
                              ({"device": "cuda", "workers": 2}, "GPU|CUDA|driver")]:
        if "device" not in parameters or not os.path.exists("/proc/driver/nvidia"):
            with pytest.raises(ValueError, match=words):
                Factorization(**{"rank": 4, "workers": 2, **parameters}).fit(stars())
    with pytest.raises(MemoryError):
        Factorization(workers=2, settings={"compute.memory_limit_bytes": 1_000_000}).fit(stars())


@pytest.mark.parametrize("workers", [1, 2])
def test_training_resumes_from_a_checkpoint(workers, tmp_path):
    settings = {"solver.inner": "cholesky", "output.checkpoint_every": 1} | (EXACT if workers > 1 else {})
    model = Factorization("implicit", rank=4, epochs=3, workers=workers, checkpoints=tmp_path / "saved",
                          settings=settings)
    model.fit(tastes(), resume=True)
    assert 1 <= concerto_mf.list_checkpoints(tmp_path / "saved")[0]["epoch"] <= 3
    with pytest.raises(ValueError, match="resume=True"):
        model.fit(tastes())
    seen = []
    model.set_params(epochs=6).fit(tastes(), resume=True, callback=lambda epoch: seen.append(epoch["epoch"]))
    whole = Factorization("implicit", rank=4, epochs=6, settings={"solver.inner": "cholesky"}).fit(tastes())
    assert seen[0] > 1 and len(model.history_) == 6 and np.array_equal(model.item_factors_, whole.item_factors_)
    with pytest.raises(ValueError, match="needs checkpoints"):
        whole.fit(tastes(), resume=True)


def test_ctrl_c_leaves_a_checkpoint(tmp_path):
    def interrupt(_):
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        Factorization("implicit", rank=4, epochs=100_000, checkpoints=tmp_path).fit(tastes(), callback=interrupt)
    assert len(concerto_mf.list_checkpoints(tmp_path)) == 1


def test_the_saved_model_has_the_parameters_of_the_user(tmp_path):
    columns = {"user": "a", "item": "b"}
    Factorization("implicit", rank=4, workers=2, columns=columns).fit(
        tastes()[["item", "user"]].set_axis(["b", "a"], axis=1)).save(tmp_path / "model")
    opened = Factorization.open(tmp_path / "model")
    assert opened.columns == columns and opened.settings is None


def test_versions_are_listed_and_switched(tmp_path):
    for rank, tag in ((2, "monday"), (3, "tuesday")):
        Factorization("implicit", rank=rank).fit(tastes()).save(tmp_path / "model", tag=tag)
    concerto_mf.use_version(tmp_path / "model", "monday")
    assert {one["name"]: one["current"] for one in concerto_mf.list_versions(tmp_path / "model")} == {
        "monday": True, "tuesday": False}
    assert Factorization.open(tmp_path / "model").rank == 2
    with pytest.raises(ValueError, match="friday"):
        concerto_mf.use_version(tmp_path / "model", "friday")


@pytest.mark.parametrize("workers", [1, 2])
def test_prepared_data_is_refitted_and_checked_before_it_is_published(tmp_path, workers):
    stars().to_csv(tmp_path / "stars.csv", index=False)
    subprocess.run([path_of("concerto"), "prepare", "stars.csv", "--out", "prepared"], cwd=tmp_path, check=True)

    def fit(data, condition):
        settings = {"data.split.test": 0.1, "data.validation": 0.2, "solver.refit": True,
                    "output.publish_if": [condition]}
        return Factorization(rank=4, solver="als", workers=workers, settings=settings).fit(data)

    fit(tmp_path / "prepared", f"entries > {int(0.85 * len(stars()))}").save(tmp_path / "model")
    fit(stars(), "rmse < 1.1 * previous").save(tmp_path / "model")
    with pytest.raises(ValueError, match=r"rmse < 0\.5"):
        fit(stars(), "rmse < 0.5 * previous").save(tmp_path / "model")


def test_the_test_set_of_prepared_data_is_used(tmp_path):
    stars().to_csv(tmp_path / "stars.csv", index=False)
    subprocess.run([path_of("concerto"), "prepare", "stars.csv", "--split=0.2", "--out=p"], cwd=tmp_path, check=True)
    one, two = (Factorization(rank=4, solver="als", workers=workers).fit(tmp_path / "p") for workers in (1, 2))
    assert one.metrics_["rmse"] == pytest.approx(two.metrics_["rmse"], rel=0.01)
    assert one.evaluate(tmp_path / "p")["rmse"] == pytest.approx(one.metrics_["rmse"], rel=1e-4)


def test_checkpoints_can_be_given_as_settings(tmp_path):
    settings = {"output.checkpoints": tmp_path, "output.checkpoint_every": 1, "output.checkpoint_keep": 2}
    Factorization("implicit", rank=2, epochs=3, settings=settings).fit([(1, 1), (1, 2), (2, 2), (3, 3)])
    assert len(list(tmp_path.glob("0*"))) == 2
