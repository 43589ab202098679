"""Trains in a single Spark task, which needs no port and no shared folder."""

from __future__ import annotations

import contextlib
import json
import os
import warnings
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame

from .._job import Workspace
from ..factorization import ConcertoWarning, Factorization
from ._columns import Interactions, check_values
from ._pieces import Piece, gather_pieces, map_pieces
from ._resources import request_cores, task_gpu, task_threads
from ._results import ResultRows


def train_in_one_task(data: Interactions, settings: dict[str, Any], threads: int) -> DataFrame:
    """Returns a frame of `ResultRows`, whose evaluation trains the model."""
    rows = ResultRows(data.frame)
    threads, profile = request_cores(data.frame.sparkSession, 1, threads)
    train = partial(_train, data.names, settings, threads, rows)
    return map_pieces(gather_pieces(data.frame), train, profile, rows.spark_schema)


def _train(names: tuple[str, str, str], settings: dict[str, Any], threads: int, rows: ResultRows,
           pieces: Iterable[Piece]) -> Iterator[pa.RecordBatch]:
    batches = [piece.batch() for piece in pieces]
    if not batches:
        return
    table = pa.Table.from_batches(batches)
    try:
        check_values(table, names)
        (users, user_names), (items, item_names) = _numbered(table["user"]), _numbered(table["item"])
        columns = users, items, table["value"].to_numpy()
        del table, batches
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always", ConcertoWarning)
            model = _fit(columns, settings, task_threads(threads))
    except (MemoryError, ValueError) as error:
        advice = "; give the executors more memory outside the JVM, or raise numWorkers"
        message = str(error) + (advice if isinstance(error, MemoryError) else "")
        yield rows.message("error", json.dumps([message, getattr(error, "reason", "other")]))
        return
    yield from (rows.message("warning", str(one.message)) for one in caught if one.category is ConcertoWarning)
    for side, ids, labels, factors in (("user", model.user_ids_, user_names, model.user_factors_),
                                       ("item", model.item_ids_, item_names, model.item_factors_)):
        yield from rows.factors(side, pa.array(ids) if labels is None else labels.take(ids), factors)


def _numbered(ids: pa.ChunkedArray) -> tuple[Any, Any]:
    """Returns integer ids, and for strings also the string of each integer.

    The engine would normalize strings, whereas Spark compares their bytes. Sorting them makes the model independent of
    the order of the rows, so that a repeated task returns the same factors.
    """
    if pa.types.is_integer(ids.type):
        return ids.to_numpy(), None
    ids = ids.cast(pa.large_string())
    labels = pc.unique(ids).sort()
    return pc.index_in(ids, value_set=labels).to_numpy(), labels


def _fit(columns: tuple[Any, Any, Any], settings: dict[str, Any], threads: int) -> Factorization:
    others = dict(settings)
    objective, rank, seed = (others.pop(key) for key in ("model.objective", "model.rank", "model.seed"))
    with contextlib.ExitStack() as stack:
        if (gpu := task_gpu()) is not None:
            stack.enter_context(_visible_gpu(gpu))
            others.setdefault("compute.backend", "cuda")
            # Spark reuses this process for tasks with other GPUs, so it must not be bound to this GPU. Setting
            # checkpoints makes `fit` train in a new process.
            others.setdefault("output.checkpoints", stack.enter_context(Workspace()).path("checkpoints"))
        others.setdefault("compute.backend", "cpu")  # A task uses only the GPU that Spark has assigned to it.
        return Factorization(objective, rank=rank, seed=seed, threads=threads, settings=others).fit(columns)


@contextlib.contextmanager
def _visible_gpu(gpu: str) -> Iterator[None]:
    before = os.environ.get("CUDA_VISIBLE_DEVICES")
    os.environ["CUDA_VISIBLE_DEVICES"] = gpu
    try:
        yield
    finally:
        del os.environ["CUDA_VISIBLE_DEVICES"]
        if before is not None:
            os.environ["CUDA_VISIBLE_DEVICES"] = before
