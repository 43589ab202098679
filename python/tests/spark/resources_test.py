"""The cores that training gets, and data that exceeds one batch."""
import concurrent.futures
import json
import time

import pytest
from concerto_mf.spark import _pieces, _resources, recommend
from spark_faults import await_result
from spark_samples import frame_of, ratings, rmse, small_als


@pytest.fixture
def cluster(spark):
    """The session, once all three executors are there."""
    await_result(lambda: len(spark.sparkContext._jsc.sc().statusTracker().getExecutorInfos()) == 4, "the executors")
    return spark


def test_workers_get_the_cores_of_their_executors(cluster, tmp_path):
    report = tmp_path / "report.json"
    small_als(numWorkers=2, settings={"output.report": str(report)}).fit(frame_of(cluster, ratings()))
    assert json.loads(report.read_text())["config"]["compute"]["threads"] == 2


def test_one_task_gets_the_cores_of_its_executor(cluster, monkeypatch):
    def report_threads(names, settings, threads, rows, pieces):
        yield rows.message("error", json.dumps([f"{_resources.task_threads(threads)} threads", "other"]))

    monkeypatch.setattr("concerto_mf.spark._one_task._train", report_threads)
    with pytest.raises(ValueError, match="2 threads"):
        small_als().fit(frame_of(cluster, ratings()))


@pytest.mark.parametrize(("workers", "wanted", "conf", "reserved"), [
    (3, 0, {}, 2), (4, 0, {}, None), (1, 1, {}, None), (1, 9, {}, 2), (4, 0, {"spark.executor.cores": "8"}, 4),
    (1, 0, {"spark.task.cpus": "2"}, None), (1, 0, {"spark.task.resource.gpu.amount": "1"}, None),
    (1, 0, {"spark.dynamicAllocation.enabled": "true"}, None)])
def test_only_cores_that_spark_can_grant_are_requested(cluster, monkeypatch, workers, wanted, conf, reserved):
    changed = cluster.sparkContext.getConf().setAll(conf.items())
    monkeypatch.setattr(cluster.sparkContext, "getConf", lambda: changed)
    threads, profile = _resources.request_cores(cluster, workers, wanted)
    assert (threads, profile and profile.taskResources["cpus"].amount) == (wanted, reserved)


def test_local_mode_uses_its_cores_without_a_request(spark, monkeypatch):
    monkeypatch.setattr(spark.sparkContext, "master", "local[*]")
    assert _resources.request_cores(spark, 1, 0) == (spark._jvm.Runtime.getRuntime().availableProcessors(), None)


def test_local_mode_rejects_more_workers_than_slots(spark, monkeypatch):
    monkeypatch.setattr(spark.sparkContext, "master", "local[2]")
    with pytest.raises(RuntimeError, match="lower numWorkers to 2"):
        _resources.request_cores(spark, 3, 0)


def test_concurrent_fits_divide_the_cores_in_local_mode(spark, monkeypatch):
    monkeypatch.setattr(spark.sparkContext, "master", "local[*]")
    cores, _ = _resources.request_cores(spark, 1, 0)
    with _resources.sharing_cores(), concurrent.futures.ThreadPoolExecutor(1) as pool:
        second = pool.submit(_resources.sharing_cores()(_resources.request_cores), spark, 1, 0)
        assert second.result() == (cores // 2, None)


def test_no_cores_are_reserved_beside_another_job(cluster):
    context = cluster.sparkContext
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pool.submit(context.parallelize([3600], 1).foreach, time.sleep)
        try:
            await_result(lambda: _resources.request_cores(cluster, 1, 0) == (0, None), "a request for one slot")
        finally:
            context.cancelAllJobs()
    assert _resources.request_cores(cluster, 1, 0)[1]


def test_no_cores_are_reserved_beside_a_stream(cluster):
    query = cluster.readStream.format("rate").load().writeStream.format("noop").trigger(processingTime="1 day").start()
    try:
        await_result(lambda: query.lastProgress, "the first batch")
        assert _resources.request_cores(cluster, 1, 0) == (0, None)
    finally:
        query.stop()


def test_a_task_receives_more_than_an_arrow_batch_can_hold(spark):
    def measure(pieces):
        yield _pieces.Piece("bytes", sum(len(piece.data) for piece in pieces), b"").row()

    pieces = spark.range(0, 2200, 1, 1).selectExpr("'' name", "id position", "binary(space(1000000 + int(id))) data")
    assert _pieces.map_pieces(pieces, measure).collect()[0].position == sum(range(1_000_000, 1_002_200))


@pytest.mark.parametrize("workers", [1, 2])
def test_batches_of_unlimited_size(spark, configure, workers):
    configure("spark.sql.execution.arrow.maxRecordsPerBatch", 0)
    configure("spark.sql.ansi.enabled", False)
    frame = spark.range(0, 210_000, 1, 2).selectExpr("id div 3 user", "id % 71 item").selectExpr(
        "concat('u', user) user", "concat('i', item) item", "double((1 + user % 5) * (1 + item % 3)) rating")
    model = small_als(rank=1, maxIter=60, regParam=1e-4, nonnegative=True, numWorkers=workers,
                      numUserBlocks=1).fit(frame)
    assert rmse(model, frame) < 0.5
    seen = frame.where("user not like '%7'")
    lists = recommend(model, 71, exclude=seen).selectExpr("user", "recommendations.item items").cache()
    assert lists.where("size(items) = if(user like '%7', 71, 68)").count() == 70_000
    assert lists.join(seen, "user").where("array_contains(items, item)").isEmpty()
    lists.unpersist()
