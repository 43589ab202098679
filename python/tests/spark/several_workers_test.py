"""Training in several tasks."""
import concurrent.futures
import json
import os
import signal
from unittest import mock

import numpy as np
import pytest
from concerto_mf import ConcertoWarning
from concerto_mf.spark import ConcertoALSModel, _saving, _workers
from spark_faults import EPOCHS, await_result, cancel_the_job, executor_of, kill_a_task, processes_of
from spark_samples import awkward_ratings, factors_of, frame_of, ratings, rmse, small_als

pytestmark = pytest.mark.filterwarnings("error:stagingPath")


def test_users_are_partitioned_and_ids_are_kept_exactly(spark, tmp_path):
    rows = awkward_ratings()
    frame = frame_of(spark, rows)
    model = small_als(numWorkers=3, stagingPath=str(tmp_path / "new"),
                      settings={"output.report": str(tmp_path / "report.json")}).fit(frame)
    assert type(model) is ConcertoALSModel
    assert set(factors_of(model.userFactors)) == set(rows["user"])
    assert set(factors_of(model.itemFactors)) == set(rows["item"])
    assert rmse(model, frame) < 0.05
    assert json.loads((tmp_path / "report.json").read_text())["replication"]["layout"] == "partitioned"
    assert list(tmp_path.glob("new/concerto-*/*.parquet"))


def test_staging_on_a_file_system_that_only_spark_knows(spark, tmp_path):
    spark.sparkContext._jsc.hadoopConfiguration().set("fs.viewfs.mounttable.default.link./shop", tmp_path.as_uri())
    frame = frame_of(spark, ratings())
    assert rmse(small_als(numWorkers=2, stagingPath="viewfs:///shop/staging").fit(frame), frame) < 0.05
    assert list(tmp_path.glob("staging/concerto-*/*.parquet"))


def test_a_staging_path_without_a_connector_does_not_cost_the_model(spark):
    frame = frame_of(spark, ratings())
    with pytest.warns(ConcertoWarning, match="stagingPath: Spark cannot write to s3://shop .*No FileSystem"):
        assert rmse(small_als(numWorkers=2, stagingPath="s3://shop").fit(frame), frame) < 0.05


def cached_rdds(spark):
    return set(spark.sparkContext._jsc.getPersistentRDDs())


def test_a_staged_model_leaves_nothing_behind(spark, tmp_path):
    frame, before = frame_of(spark, ratings()), cached_rdds(spark)
    with mock.patch.object(_saving, "atexit") as at_exit:
        model = small_als(numWorkers=2, stagingPath=str(tmp_path)).fit(frame)
    assert cached_rdds(spark) <= before and rmse(model, frame) < 0.05
    at_exit.register.call_args.args[0]()
    assert not list(tmp_path.iterdir())


def test_failed_staging_leaves_no_folder(spark, tmp_path):
    with pytest.warns(ConcertoWarning, match="stagingPath"):
        _saving.stage_results(spark.range(1).selectExpr("string(raise_error('full')) text"), str(tmp_path), "factors")
    assert not list(tmp_path.iterdir())


def test_the_stage_of_the_workers_is_not_speculated(spark, monkeypatch):
    context = spark.sparkContext
    changed = context.getConf().set("spark.speculation", "true")
    monkeypatch.setattr(context, "getConf", lambda: changed)

    def tasks_of_workers():
        assert not fit.done(), fit.exception()
        for stage in context.statusTracker().getActiveStageIds():
            found = context._jsc.sc().taskScheduler().taskSetManagerForAttempt(stage, 0)
            if found.isDefined() and found.get().numTasks() == 3:
                return found.get()
        return None

    before = cached_rdds(spark)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        fit = pool.submit(small_als(numWorkers=3, maxIter=1_000_000).fit, frame_of(spark, ratings()))
        try:
            assert await_result(tasks_of_workers, "the workers' stage").minFinishedForSpeculation() == 3
        finally:
            context.cancelAllJobs()
    assert not context._jsc.sc().conf().contains("spark.speculation.quantile")
    assert cached_rdds(spark) <= before and not _workers._RESERVATION.locked()


@pytest.mark.parametrize("connections", [[TimeoutError], [mock.Mock(), ConnectionRefusedError]])
def test_a_task_that_is_repeated_too_late_does_not_fail(connections):
    with (mock.patch.object(_workers, "TaskContext") as task, mock.patch.object(_workers, "_launcher") as launcher,
          mock.patch.object(_workers, "task_gpu"), mock.patch("socket.create_connection", side_effect=connections)):
        task.get().attemptNumber.return_value = 3
        launcher().__enter__.return_value = mock.Mock(wait=lambda: 1), []
        assert not list(_workers._work(mock.Mock(), "127.0.0.1:0", []))


@pytest.mark.parametrize("params", [{"loss": "softmax", "implicitPrefs": True}, {"nonnegative": True}], ids=str)
def test_other_objectives(spark, params):
    model = small_als(numWorkers=2, **params).fit(frame_of(spark, ratings()))
    factors = np.array(list(factors_of(model.userFactors).values()))
    assert factors.shape == (40, 3) and np.isfinite(factors).all()
    assert (factors.min() >= 0) == ("nonnegative" in params)


@pytest.mark.parametrize("with_executor", [False, True])
def test_a_killed_task_loses_no_epoch(spark, tmp_path, with_executor):
    frame, model, report = kill_a_task(spark, tmp_path, with_executor)
    assert [epoch["epoch"] for epoch in report["epochs"]] == list(range(1, EPOCHS + 1))
    assert report["membership"]["ranks_lost"] == 1 and report["membership"]["ranks_joined"] >= 1
    assert rmse(model, frame) < 0.05


def test_the_model_survives_the_loss_of_an_executor(spark):
    frame = frame_of(spark, ratings())
    model = small_als(numWorkers=2).fit(frame)
    os.kill(executor_of(model.userFactors.rdd.map(lambda _: os.getppid()).first()), signal.SIGKILL)
    assert rmse(model, frame) < 0.05


def test_a_cancelled_job_leaves_no_process(spark, tmp_path):
    error, _ = cancel_the_job(spark, tmp_path)
    assert "cancelled" in str(error)


def test_too_few_task_slots(spark, tmp_path):
    with pytest.raises(RuntimeError, match=r"not all 7 workers started within 5 s.* lower numWorkers"):
        small_als(numWorkers=7, joinLimit=5, settings={"output.report": str(tmp_path / "report.json")}).fit(
            frame_of(spark, ratings()))
    await_result(lambda: not processes_of(tmp_path), "the end of all processes")


@pytest.mark.parametrize("workers", [1, 2])
def test_the_reason_of_an_error_reaches_the_driver(spark, workers):
    als = small_als(numWorkers=workers)
    with pytest.raises(ValueError, match="diverged") as caught:
        als.setSettings({"solver.kind": "sgd", "solver.learning_rate": 1e6}).fit(frame_of(spark, ratings()))
    assert caught.value.reason == "diverged"


def test_errors_reach_the_driver(spark, tmp_path):
    als = small_als(numWorkers=2)
    with pytest.raises(ValueError, match="'item' has ids that are null"):
        als.fit(spark.createDataFrame([(1, None, 1.0)], "user int, item int, rating double"))
    with pytest.raises(ValueError, match="no interactions"):
        als.fit(frame_of(spark, ratings()).where("rating < 0"))
    with pytest.raises(ValueError, match="absent"):
        als.setSettings({"model.warm_start": str(tmp_path / "absent")}).fit(frame_of(spark, ratings()))
