"""Trains in several ordinary Spark tasks, each of which runs a launcher with one worker.

The driver runs launcher 0, which has no worker and decides how the job ends. If Spark repeats a task, its new launcher
takes the place of the lost one. Barrier mode is not used, because Spark rejects it under dynamic allocation.

No disk is shared. Spark gives each task a copy of the prepared data, and the task that has the model returns it.
"""

from __future__ import annotations

import collections
import contextlib
import json
import os
import pickle
import socket
import subprocess
import sys
import threading
import uuid
from collections.abc import Iterable, Iterator
from datetime import datetime
from functools import partial, reduce
from typing import Any, NamedTuple

import pyarrow as pa
from pyspark import TaskContext
from pyspark.sql import DataFrame

from .._job import Workspace, error_from_log, format_event, parse_event
from .._messages import tell, warn
from .._programs import environment, path_of
from ._columns import Interactions
from ._files import export, prepare, receive, with_encoded_ids
from ._params import EstimatorParams
from ._pieces import Piece, gather_pieces, map_pieces, pack, release, replicate
from ._resources import request_cores, task_gpu, task_threads
from ._results import ResultRows
from ._saving import stage_results

_MAX_LOG_LINES = 200
_BAD_INPUT = 2
_TASK_WAIT_SECONDS = 3.0
_RESERVATION = threading.Lock()  # Concurrent fits could otherwise each reserve some executors and wait for the rest.


class _Job(NamedTuple):
    """The settings that all launchers of a job share."""

    name: str
    workers: int
    threads: int
    join_limit: float
    token: str
    arguments: list[str]  # The arguments of `concerto train`.
    rows: ResultRows


def train_with_workers(data: Interactions, settings: dict[str, Any], params: EstimatorParams) -> DataFrame:
    """Trains a model, and returns a frame of its `ResultRows`."""
    keys = {"replication.layout": "partitioned", **settings, "output.keep_seen": False}
    arguments = [f"--set={key}={json.dumps(value)}" for key, value in keys.items()]
    token = subprocess.run([path_of("concerto-launch"), "--new-join-token"], capture_output=True, text=True, check=True)
    job = _Job(f"concerto-{uuid.uuid4().hex}", params.getNumWorkers(), params.getNumThreads(), params.getJoinLimit(),
               token.stdout.strip(), arguments, ResultRows(data.frame))
    with contextlib.ExitStack() as cached:
        batches = _prepare_and_train(data, settings, job, cached).where("name = 'batch'")
        if (writer := batches.select("position").first()) is None:
            raise RuntimeError("the task that held the trained model failed before it returned the factors; look for "
                               "the cause in the executors' logs, and fit again")
        factors = batches.where(batches.position == writer.position)  # After a failure, two tasks may have the model.
        results = map_pieces(factors, lambda pieces: map(Piece.batch, pieces), schema=job.rows.spark_schema)
        kept = stage_results(results, params.getStagingPath(), job.name) if params.getStagingPath() else results
        if kept is results:
            cached.pop_all()  # The executors have the only copies.
        return kept


def _prepare_and_train(data: Interactions, settings: dict[str, Any], job: _Job,
                       cached: contextlib.ExitStack) -> DataFrame:
    """Returns what the workers' tasks yield. The executors keep it until `cached` is closed."""
    spark = data.frame.sparkSession
    with contextlib.ExitStack() as stack:
        stack.enter_context(_RESERVATION)
        threads, profile = request_cores(spark, 1, job.threads)
        speculates = spark.sparkContext.getConf().get("spark.speculation", "").lower() == "true"
        if not profile and not speculates:
            stack.close()  # Other fits need not wait for this one.
        preparing = map_pieces(gather_pieces(with_encoded_ids(data.frame)),
                               partial(prepare, data.names, settings, threads), profile)
        stack.callback(release, preparing)
        prepared = replicate(preparing, job.workers)  # Spark starts tasks where their input is, so this spreads them.
        if (first := prepared.first()).name == "error":
            raise pickle.loads(first.data)
        threads, worker_profile = request_cores(spark, job.workers, job.threads)
        if speculates:
            stack.enter_context(_without_speculation(spark))
        copies = reduce(type(prepared).union, [prepared] * job.workers)
        return _coordinate(copies, job._replace(threads=threads), worker_profile if profile else None, cached)


@contextlib.contextmanager
def _without_speculation(spark: Any) -> Iterator[None]:
    """Prevents speculative tasks in the stages that start in this block. The caller must hold `_RESERVATION`.

    A copy of the task that returns the model would finish first, without rows, and Spark would kill the original. Spark
    has no switch for one stage, but each stage reads these settings of the context when it starts.
    """
    conf = spark.sparkContext._jsc.sc().conf()
    never = {"spark.speculation.quantile": "1", "spark.speculation.task.duration.threshold": "10000d"}
    with contextlib.ExitStack() as stack:
        for key, value in never.items():
            stack.callback(partial(conf.set, key, conf.get(key)) if conf.contains(key) else partial(conf.remove, key))
            conf.set(key, value)
        yield


@contextlib.contextmanager
def _launcher(job: _Job, node: int, address: str, folder: str = "", gpu: str | None = None,
              threads: int = 1) -> Iterator[tuple[subprocess.Popen[str], Iterator[str]]]:
    """Runs a launcher that outlives neither this block nor this process. Yields it and the lines of its log."""
    # All workers must be given the same paths, so each reaches its own folder through the same file descriptor.
    train = ["/bin/sh", "-c", 'exec "$@" 9<"$0"', folder, path_of("concerto"), "train", "/proc/self/fd/9/prepared",
             "--out", "/proc/self/fd/9/model"]
    command = [path_of("concerto-launch"), "--coordinator", "--die-with-parent", "--job", job.name,
               "--nnodes", str(job.workers + 1), "--node-rank", str(node), "--nproc-per-node", "1",
               "--rendezvous", address, "--join-limit", str(job.join_limit), "--devices", gpu or "none",
               "--fail-on-sigterm", "--", *train, f"--set=compute.backend=\"{'cuda' if gpu else 'cpu'}\"",
               f"--set=compute.threads={threads}", *job.arguments]
    # The launcher inherits both ends of its log pipe. Otherwise, if this process is killed, SIGPIPE would end the job.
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


def _coordinate(copies: DataFrame, job: _Job, profile: Any, cached: contextlib.ExitStack) -> DataFrame:
    """Runs launcher 0 and the Spark tasks, and stops either if the other fails. Returns what the tasks yield."""
    context = copies.sparkSession.sparkContext
    host = context.getConf().get("spark.driver.host")
    log: collections.deque[str] = collections.deque(maxlen=_MAX_LOG_LINES)
    tasks_ended = threading.Event()
    with _launcher(job, 0, f"{host}:0") as (launcher, lines):
        for line in lines:
            log.append(line)
            if address := parse_event(line).get("rendezvous"):
                break
        else:
            raise error_from_log(log, launcher.wait())

        def follow() -> None:
            with contextlib.suppress(ValueError):  # The log is closed if the fit has failed.
                for line in lines:
                    log.append(line)
                    tell(False, format_event(parse_event(line)).encode())
            # Cancel repeatedly, because tasks may still be waiting for a slot.
            while launcher.wait() != 0 and not tasks_ended.wait(_TASK_WAIT_SECONDS):
                context.cancelJobsWithTag(job.name)

        follower = threading.Thread(target=follow, daemon=True)
        follower.start()
        context.addJobTag(job.name)
        try:
            working = map_pieces(copies, partial(_work, job, address), profile)
            cached.callback(release, working)
            outputs = replicate(working, 2)
            reports = outputs.where("name != 'batch'").collect()
        except Exception:
            if not launcher.poll():
                raise
            reports = []
        except BaseException:
            context.cancelJobsWithTag(job.name)
            raise
        finally:
            tasks_ended.set()
            context.removeJobTag(job.name)
        if errors := [report.data.decode() for report in reports if report.name == "error"]:
            follower.join(_TASK_WAIT_SECONDS)
            if launcher.poll() != 0:  # A repeated task also fails if the others have finished without it.
                raise error_from_log(errors, _BAD_INPUT)
        follower.join()
    if launcher.returncode != 0:
        error = error_from_log(log, launcher.returncode)
        if vars(error)["reason"] == "join_timeout":
            error.args = (f"not all {job.workers} workers started within {job.join_limit:g} s, which includes copying "
                          f"the data to them; Spark must run {job.workers} tasks at once, and they must be able to "
                          "reach the driver; lower numWorkers, add executors, or raise joinLimit",)
        raise error
    for warning in dict.fromkeys(report.data.decode() for report in reports if report.name == "warning"):
        warn(warning)
    return outputs


def _work(job: _Job, address: str, prepared: Iterable[Piece]) -> Iterator[pa.RecordBatch]:
    with Workspace() as space:
        receive(space, prepared)
        if not _has_ended(address):  # Spark may repeat a task after the others have finished without it.
            yield from _train(job, address, space)


def _has_ended(address: str) -> bool:
    """Whether launcher 0 has exited.

    Some networks drop connections to a closed port instead of refusing them, so in a repeated task any error counts.
    """
    host, _, port = address.rpartition(":")
    try:
        socket.create_connection((host.strip("[]"), int(port)), _TASK_WAIT_SECONDS).close()
    except OSError as error:
        return isinstance(error, ConnectionRefusedError) or TaskContext.get().attemptNumber() > 0
    return False


def _train(job: _Job, address: str, space: Workspace) -> Iterator[pa.RecordBatch]:
    """Runs the launcher of one task, and yields `Piece` rows named "error", "warning" or "batch". Logs to stderr."""
    log: collections.deque[str] = collections.deque(maxlen=_MAX_LOG_LINES)
    warnings, has_model = [], False
    with _launcher(job, TaskContext.get().partitionId() + 1, address, space.path(""), task_gpu(),
                   task_threads(job.threads)) as (launcher, lines):
        for line in lines:
            event = parse_event(line)
            prefix = f"[rank {event['rank']}] " if "rank" in event else ""
            if event["program"] == "concerto" and event["level"] != "error":
                prefix += f"{datetime.now().astimezone():%Y-%m-%dT%H:%M:%S%z} "
            print(prefix + format_event(event), file=sys.stderr, flush=True)
            log.append(line)
            has_model |= event["event"] == "summary"
            if event["level"] == "warning":
                warnings.append(event["message"])
        status = launcher.wait()
    if status not in (0, _BAD_INPUT):
        if _has_ended(address):  # Launcher 0 has decided the result, and a failed task could still abort the stage.
            return
        raise error_from_log(log, status)  # Spark then repeats the task.
    for text in log if status else warnings:
        yield Piece("error" if status else "warning", 0, text.encode()).row()
    if has_model and not status:
        yield from pack(export(space, job.rows))
