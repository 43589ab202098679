"""Trains in several ordinary Spark tasks, each of which runs a launcher with one worker.

The driver runs launcher 0, which has no worker and decides how the job ends. If Spark repeats a task, its new launcher
takes the place of the lost one. Barrier mode is not used, because Spark rejects it under dynamic allocation.
"""

from __future__ import annotations

import atexit
import collections
import contextlib
import json
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from datetime import datetime
from functools import partial
from typing import Any, NamedTuple

import pyarrow as pa
from pyspark import TaskContext
from pyspark.sql import DataFrame

from .._job import error_of, event_of, text_of
from .._messages import tell, warn
from .._programs import environment, path_of
from ._columns import Interactions
from ._params import EstimatorParams
from ._resources import task_gpu, task_threads
from ._staging import PREPARING_OPTIONS, Staging

_KEPT_LINES = 200
_BAD_INPUT = 2
_TASK_PATIENCE_SECONDS = 3.0


class _Job(NamedTuple):
    """What every launcher needs to know."""

    name: str
    workers: int
    threads: int
    join_limit: float
    token: str
    arguments: list[str]  # of `concerto train`


def train_with_workers(data: Interactions, settings: dict[str, Any], params: EstimatorParams) -> DataFrame:
    """Trains a model, and returns a frame of `ResultRows` that reads it from the staging path."""
    spark, staging = data.frame.sparkSession, Staging(params.getStagingPath())
    keys = {"replication.layout": "partitioned", **settings, "output.model": staging.path("model"),
            "output.keep_seen": False}
    arguments = [staging.path("prepared"), *(f"--set={key}={json.dumps(value)}" for key, value in keys.items()
                                             if key not in PREPARING_OPTIONS)]
    token = subprocess.run([path_of("concerto-launch"), "--new-join-token"], capture_output=True, text=True, check=True)
    job = _Job(staging.name, params.getNumWorkers(), params.getNumThreads(), params.getJoinLimit(),
               token.stdout.strip(), arguments)
    atexit.register(staging.remove)  # Until then, Spark reads the model again if it loses an executor.
    try:
        staging.write(data)
        staging.prepare(spark, settings, job.threads)
        staging.remove("text")
        _coordinate(spark, job)
        staging.remove("prepared")
    except BaseException:
        staging.remove()
        raise
    return staging.results(data)


@contextlib.contextmanager
def _launcher(job: _Job, node: int, address: str, gpu: str | None = None,
              threads: int = 1) -> Iterator[tuple[subprocess.Popen[str], Iterator[str]]]:
    """Runs a launcher that outlives neither this block nor this process. Yields it and the lines of its log."""
    command = [path_of("concerto-launch"), "--coordinator", "--die-with-parent", "--job", job.name,
               "--nnodes", str(job.workers + 1), "--node-rank", str(node), "--nproc-per-node", "1",
               "--rendezvous", address, "--join-limit", str(job.join_limit), "--devices", gpu or "none",
               "--fail-on-sigterm", "--", path_of("concerto"), "train",
               f"--set=compute.backend=\"{'cuda' if gpu else 'cpu'}\"",
               f"--set=compute.threads={threads}", *job.arguments]
    # The launcher holds both ends of its log. If this process is killed, SIGPIPE would otherwise end the whole job.
    reading, writing = os.pipe()
    with open(reading, encoding="utf-8", errors="replace") as output:
        try:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=writing, stderr=writing,
                                       pass_fds=[reading], start_new_session=True, text=True,
                                       env=environment() | {"CONCERTO_JOIN_TOKEN": job.token})
        finally:
            os.close(writing)
        try:
            yield process, (line.rstrip() for line in output)
        finally:
            process.kill()
            process.wait()


def _coordinate(spark: Any, job: _Job) -> None:
    """Runs launcher 0 and the tasks, and ends each of them if the other has ended."""
    context = spark.sparkContext
    host = context.getConf().get("spark.driver.host")
    log: collections.deque[str] = collections.deque(maxlen=_KEPT_LINES)
    tasks_ended = threading.Event()
    with _launcher(job, 0, f"{host}:0") as (launcher, lines):
        for line in lines:
            log.append(line)
            if address := event_of(line).get("rendezvous"):
                break
        else:
            raise error_of(log, launcher.wait())

        def follow() -> None:
            with contextlib.suppress(ValueError):  # The log is closed if the fit has failed.
                for line in lines:
                    log.append(line)
                    tell(False, text_of(event_of(line)).encode())
            launcher.wait()
            while not tasks_ended.wait(_TASK_PATIENCE_SECONDS):  # Some tasks may still be waiting for a slot.
                context.cancelJobsWithTag(job.name)

        follower = threading.Thread(target=follow, daemon=True)
        follower.start()
        context.addJobTag(job.name)
        try:
            reports = spark.range(0, job.workers, 1, job.workers).mapInArrow(
                partial(_work, job, address), "error string, warning string").collect()
        except Exception:
            if launcher.poll() is None:
                raise
            reports = []
        except BaseException:
            context.cancelJobsWithTag(job.name)
            raise
        finally:
            tasks_ended.set()
            context.removeJobTag(job.name)
        if errors := [report.error for report in reports if report.error]:
            follower.join(_TASK_PATIENCE_SECONDS)
            if launcher.poll() != 0:  # A repeated task also fails if the others have finished without it.
                raise error_of(errors, _BAD_INPUT)
        follower.join()
    if launcher.returncode != 0:
        error = error_of(log, launcher.returncode)
        if vars(error)["reason"] == "join_timeout":
            error.args = (f"not all {job.workers} workers started within {job.join_limit:g} s; Spark must run "
                          f"{job.workers} tasks at once, and they must be able to reach the driver; lower numWorkers, "
                          "add executors, or raise joinLimit",)
        raise error
    for warning in dict.fromkeys(report.warning for report in reports if report.warning):
        warn(warning)


def _work(job: _Job, address: str, _: Any) -> Iterator[pa.RecordBatch]:
    """Runs the launcher of one task. Its log goes to that of the executor."""
    log: collections.deque[str] = collections.deque(maxlen=_KEPT_LINES)
    warnings = []
    with _launcher(job, TaskContext.get().partitionId() + 1, address, task_gpu(),
                   task_threads(job.threads)) as (launcher, lines):
        for line in lines:
            event = event_of(line)
            prefix = f"[rank {event['rank']}] " if "rank" in event else ""
            if event["program"] == "concerto" and event["level"] != "error":
                prefix += f"{datetime.now().astimezone():%Y-%m-%dT%H:%M:%S%z} "
            print(prefix + text_of(event), file=sys.stderr, flush=True)
            log.append(line)
            if event["level"] == "warning":
                warnings.append(event["message"])
        status = launcher.wait()
    if status not in (0, _BAD_INPUT):
        raise error_of(log, status)  # Spark then repeats the task.
    rows = [(line, None) for line in log] if status else [(None, warning) for warning in warnings]
    yield pa.record_batch([pa.array([row[column] for row in rows], pa.string()) for column in (0, 1)],
                          ["error", "warning"])
