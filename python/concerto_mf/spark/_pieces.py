"""Moves Arrow batches and files between tasks as large binary rows, which Spark handles much faster than small ones."""

from __future__ import annotations

import collections
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any, NamedTuple

import pyarrow as pa
from pyspark import StorageLevel, TaskContext
from pyspark.sql import DataFrame
from pyspark.sql.utils import is_remote

_SCHEMA = "name string, position bigint, data binary"
_ROWS_PER_PIECE = 1 << 16
_MAX_COPIES = 39  # The highest replication that Spark allows in a storage level.


class Piece(NamedTuple):
    """A binary row that holds a part of a file, an Arrow batch or a message.

    `position` is the offset in the file, or the partition that the batch came from.
    """

    name: str
    position: int
    data: bytes

    def row(self) -> pa.RecordBatch:
        """Returns the piece as an Arrow batch with one row, which a task can yield."""
        return pa.record_batch([pa.array([value]) for value in self], names=self._fields)

    def batch(self) -> pa.RecordBatch:
        """Returns the batch that `pack` has put in this piece."""
        return pa.ipc.open_stream(self.data).read_next_batch()


Task = Callable[[Iterable[Piece]], Iterator[pa.RecordBatch]]


def pack(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """Converts batches to pieces with the name "batch"."""
    for batch in batches:
        for begin in range(0, len(batch), _ROWS_PER_PIECE):
            packed = pa.BufferOutputStream()
            with pa.ipc.new_stream(packed, batch.schema) as stream:
                stream.write_batch(batch.slice(begin, _ROWS_PER_PIECE))
            yield Piece("batch", TaskContext.get().partitionId(), packed.getvalue().to_pybytes()).row()


def gather_pieces(frame: DataFrame) -> DataFrame:
    """Returns all rows of a frame as pieces in one partition."""
    return frame.mapInArrow(pack, _SCHEMA).repartition(1)


def map_pieces(pieces: DataFrame, task: Task, profile: Any = None, schema: str = _SCHEMA) -> DataFrame:
    """Applies `task` to each partition, with the resources of a `ResourceProfile` if one is given."""
    if is_remote():
        return pieces.mapInArrow(partial(_run, task), schema)
    # Spark 3.5 limits a batch only by its number of rows, and 10,000 pieces can exceed the JVM's memory.
    session = pieces.sparkSession.newSession()
    session.conf.set("spark.sql.execution.arrow.maxRecordsPerBatch", "1")
    mapped = pin_rdd(pieces, session).mapInArrow(partial(_run, task), schema)
    if profile is not None:
        mapped._jdf.rdd().withResources(profile._java_resource_profile)
    return pin_rdd(mapped, pieces.sparkSession)


def _run(task: Task, batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    pieces = (Piece(**row) for batch in batches for row in batch.to_pylist())
    yield from task(pieces)
    collections.deque(pieces, maxlen=0)  # Spark expects a task to read all of its input.


def pin_rdd(frame: DataFrame, session: Any = None) -> DataFrame:
    """Returns a frame that reuses one RDD, and thus the files of its shuffle, in every query.

    Unlike a cached frame, it is released when nothing refers to it.
    """
    spark = session or frame.sparkSession
    return DataFrame(spark._jsparkSession.createDataFrame(frame._jdf.rdd(), frame._jdf.schema()), spark)


def replicate(frame: DataFrame, copies: int) -> DataFrame:
    """Evaluates a frame once, and keeps it on the disks of several executors until `release(frame)` is called."""
    level = StorageLevel(useDisk=True, useMemory=False, useOffHeap=False, deserialized=False,
                         replication=min(copies, _MAX_COPIES))
    frame._jdf.rdd().persist(frame.sparkSession.sparkContext._getJavaStorageLevel(level)).localCheckpoint().count()
    return pin_rdd(frame)


def release(frame: DataFrame) -> None:
    """Removes the copies that `replicate` has made. Spark also does so when nothing refers to them."""
    frame._jdf.rdd().unpersist(False)
