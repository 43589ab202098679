"""The folder through which several workers get their data and return their model.

The interactions are written as text part files, which `concerto prepare` converts. A string id is written as "x" and
its bytes in hexadecimal, so that no id is normalized, split or mistaken for a number or a missing value.
"""

from __future__ import annotations

import itertools
import os
import re
import time
import uuid
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.csv
import pyarrow.fs
from pyspark import TaskContext
from pyspark.sql import DataFrame, functions, types

from .._job import Workspace, error_of
from .._parquet import plain_errors, s3_file_system
from .._programs import path_of
from ._columns import Interactions, check_values
from ._resources import task_threads
from ._results import ResultRows

_EXPORTED_ROWS = 1 << 16
_REMOVAL_ATTEMPTS = 6
# The keys that `concerto prepare` applies, with its options. Training on prepared data does not accept them.
PREPARING_OPTIONS = {"data.duplicates": "--duplicates", "data.ids": "--ids", "data.outliers": "--outliers",
                     "data.min_value": "--min-value", "data.max_value": "--max-value", "data.min_count": "--min-count"}


class Staging:
    """A new folder in the staging path, with the subfolders "text", "prepared" and "model"."""

    def __init__(self, path: str) -> None:
        path = re.sub(r"^file:(//)?", "", path)
        if re.match(r"\w+:/", path) and not path.startswith(("s3://", "s3a://")):
            raise ValueError(f"stagingPath must be a mounted folder or start with s3://, not {path}")
        base = "s3://" + path.partition("://")[2].rstrip("/") if "://" in path else os.path.abspath(path)
        self.name = f"concerto-{uuid.uuid4().hex}"
        self._root = f"{base}/{self.name}"

    def path(self, name: str) -> str:
        """Returns the path of a subfolder, as the commands take it."""
        return f"{self._root}/{name}"

    def remove(self, name: str = "") -> None:
        """Removes a subfolder, or the whole folder, if that is possible."""
        for _ in range(_REMOVAL_ATTEMPTS):
            try:
                files, root = self._files()
                files.delete_dir(f"{root}/{name}".rstrip("/"))
                return
            except FileNotFoundError:
                if not os.path.exists(self.path(name)):
                    return
            except OSError:
                if self._root.startswith("s3://"):
                    return
            time.sleep(0.5)  # The workers of a cancelled job may still be writing.

    def write(self, data: Interactions) -> None:
        """Writes the interactions as text, with one task for each partition."""
        try:
            files, root = self._files()
            if not self._root.startswith("s3://"):
                files.create_dir(f"{root}/text")
        except OSError as error:
            raise ValueError(f"stagingPath: cannot write to {self._root}: {error}; choose another folder") from None
        ids = [functions.concat(functions.lit("x"), functions.hex(field.name)).alias(field.name)
               if isinstance(field.dataType, types.StringType) else field.name for field in data.frame.schema[:2]]
        parts = data.frame.select(*ids, "value").mapInArrow(partial(self._write_part, data.names),
                                                           "rows bigint, error string").collect()
        if errors := [part.error for part in parts if part.error]:
            raise ValueError(errors[0])
        if not sum(part.rows for part in parts):
            raise ValueError("the data frame has no interactions to train on; check its filters")

    def prepare(self, spark: Any, settings: dict[str, Any], threads: int) -> None:
        """Converts the text to prepared data in one task, which sorts on disk if it lacks memory."""
        failures = spark.range(0, 1, 1, 1).mapInArrow(partial(self._prepare, settings, threads),
                                                      "status int, log string").collect()
        if failures:
            raise error_of(failures[0].log.split("\n"), failures[0].status)

    def results(self, data: Interactions) -> DataFrame:
        """Returns a frame of `ResultRows` that streams the factors from the trained model."""
        rows = ResultRows(data.frame)
        return data.frame.sparkSession.range(0, 1, 1, 1).mapInArrow(partial(self._export, rows), rows.spark_schema)

    def _files(self) -> tuple[Any, str]:
        if not self._root.startswith("s3://"):
            return pyarrow.fs.LocalFileSystem(), self._root
        return s3_file_system(self._root), self._root.removeprefix("s3://")

    def _write_part(self, names: tuple[str, str, str], batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        files, root = self._files()
        part = f"part-{TaskContext.get().partitionId():06d}.csv"
        hidden = f"{root}/text/.{part}-{uuid.uuid4().hex}"  # Attempts at the same partition may overlap.
        count, error = 0, None
        try:
            with plain_errors(self._root), files.open_output_stream(hidden) as stream:
                for batch in batches:
                    check_values(batch, names)
                    pyarrow.csv.write_csv(batch, stream,
                                          pyarrow.csv.WriteOptions(include_header=False, quoting_style="none"))
                    count += len(batch)
            if count:
                files.move(hidden, f"{root}/text/{part}")
        except FileNotFoundError:
            error = f"stagingPath: an executor cannot see {self._root}; choose a folder that all machines share"
        except ValueError as invalid:
            error = str(invalid)
        yield pa.record_batch({"rows": [count], "error": pa.array([error], pa.string())})

    def _prepare(self, settings: dict[str, Any], threads: int, _: Any) -> Iterator[pa.RecordBatch]:
        command = [path_of("concerto"), "prepare", self.path("text"), "--out", self.path("prepared"),
                   "--format", "text", "--separator", "comma", "--header", "no", "--columns", "user=1,item=2,value=3",
                   "--threads", str(task_threads(threads)), *_preparing_options(settings)]
        with Workspace() as space:
            log = list(space.run(command))
            if space.status != 0:
                yield pa.record_batch({"status": pa.array([space.status], pa.int32()), "log": ["\n".join(log)]})

    def _export(self, rows: ResultRows, _: Any) -> Iterator[pa.RecordBatch]:
        with Workspace() as space:
            out = space.path("factors")
            log = list(space.run([path_of("concerto"), "export", self.path("model"), "--format", "npy", "--out", out]))
            if space.status != 0:
                raise error_of(log, space.status)
            for side in ("user", "item"):
                is_text = pa.types.is_string(rows.schema.field(side).type)
                with open(f"{out}/{side}_ids.txt", encoding="ascii") as lines, open(f"{out}/{side}s.npy", "rb") as file:
                    np.lib.format.read_magic(file)
                    rank = np.lib.format.read_array_header_1_0(file)[0][1]
                    while some := list(itertools.islice(lines, _EXPORTED_ROWS)):
                        ids = [bytes.fromhex(line[1:]) if is_text else int(line) for line in some]
                        factors = np.frombuffer(file.read(4 * rank * len(ids)), dtype=np.float32).reshape(-1, rank)
                        yield from rows.factors(side, pa.array(ids), factors)


def _preparing_options(settings: dict[str, Any]) -> list[str]:
    """Returns the options of `concerto prepare` for the keys that decide how the data is read."""
    given = dict(settings)
    if "model.alpha" in given:
        given["model.values"] = "weight"
    options = {"model.objective": "--objective", "model.values": "--values", **PREPARING_OPTIONS}
    return [f"{option}={given[key]}" for key, option in options.items() if key in given]
