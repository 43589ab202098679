"""The local files from which several workers read their data, and to which they write their model.

The interactions are written as text part files, which `concerto prepare` converts. A string id is written as "x" and
its bytes in hexadecimal, so that no id is normalized, split or mistaken for a number or a missing value.
"""

from __future__ import annotations

import itertools
import pickle
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.csv
from pyspark.sql import DataFrame, functions, types

from .._job import Workspace, error_from_log
from .._programs import path_of
from ._columns import check_values
from ._pieces import Piece
from ._resources import task_threads
from ._results import ResultRows

_EXPORT_BATCH_ROWS = 1 << 16
_PIECE_BYTES = 1 << 18
# The option of `concerto prepare` for each configuration key that it applies.
PREPARING_OPTIONS = {"data.duplicates": "--duplicates", "data.ids": "--ids", "data.outliers": "--outliers",
                     "data.min_value": "--min-value", "data.max_value": "--max-value", "data.min_count": "--min-count"}


def with_encoded_ids(interactions: DataFrame) -> DataFrame:
    """Converts string ids to the form that they have in the files."""
    ids = [functions.concat(functions.lit("x"), functions.hex(field.name)).alias(field.name)
           if isinstance(field.dataType, types.StringType) else field.name for field in interactions.schema[:2]]
    return interactions.select(*ids, "value")


def prepare(names: tuple[str, str, str], settings: dict[str, Any], threads: int,
            interactions: Iterable[Piece]) -> Iterator[pa.RecordBatch]:
    """Runs `concerto prepare`, and yields the files of the folder "prepared" as `Piece` rows.

    On failure, it yields one piece named "error" with the pickled exception. Large data is sorted on disk.
    """
    with Workspace() as space:
        try:
            _write_text(Path(space.path("text")), names, interactions)
            _run_concerto(space, "prepare", space.path("text"), "--out", space.path("prepared"), "--input-format",
                          "text",
                          "--separator", "comma", "--header", "no", "--columns", "user=1,item=2,value=3",
                          "--threads", str(task_threads(threads)), *_preparing_options(settings))
        except (MemoryError, RuntimeError, ValueError) as error:
            yield Piece("error", 0, pickle.dumps(error)).row()
            return
        for path in filter(Path.is_file, Path(space.path("prepared")).rglob("*")):
            with path.open("rb") as file:
                for offset in range(0, max(1, path.stat().st_size), _PIECE_BYTES):
                    yield Piece(str(path.relative_to(space.path(""))), offset, file.read(_PIECE_BYTES)).row()


def receive(space: Workspace, pieces: Iterable[Piece]) -> None:
    """Writes the files whose pieces `prepare` has yielded."""
    for piece in pieces:
        path = Path(space.path(piece.name))
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
        with path.open("r+b") as file:
            file.seek(piece.position)
            file.write(piece.data)


def export(space: Workspace, rows: ResultRows) -> Iterator[pa.RecordBatch]:
    """Streams the factors from the folder "model"."""
    out = space.path("factors")
    _run_concerto(space, "export", space.path("model"), "--output-format", "npy", "--out", out)
    for side in ("user", "item"):
        is_text = pa.types.is_string(rows.schema.field(side).type)
        with open(f"{out}/{side}_ids.txt", encoding="ascii") as lines, open(f"{out}/{side}s.npy", "rb") as file:
            np.lib.format.read_magic(file)
            rank = np.lib.format.read_array_header_1_0(file)[0][1]
            while some := list(itertools.islice(lines, _EXPORT_BATCH_ROWS)):
                ids = [bytes.fromhex(line[1:]) if is_text else int(line) for line in some]
                factors = np.frombuffer(file.read(4 * rank * len(ids)), dtype=np.float32).reshape(-1, rank)
                yield from rows.factors(side, pa.array(ids), factors)


def _write_text(folder: Path, names: tuple[str, str, str], interactions: Iterable[Piece]) -> None:
    """Writes one file for each partition, so that the order in which the partitions arrive does not matter."""
    folder.mkdir()
    for piece in interactions:
        batch = piece.batch()
        check_values(batch, names)
        with open(folder / f"part-{piece.position:06d}.csv", "ab") as file:
            pyarrow.csv.write_csv(batch, file, pyarrow.csv.WriteOptions(include_header=False, quoting_style="none"))
    if not any(folder.iterdir()):
        raise ValueError("the data frame has no interactions to train on; check its filters")


def _run_concerto(space: Workspace, *arguments: str) -> None:
    log = list(space.run([path_of("concerto"), *arguments]))
    if space.status != 0:
        raise error_from_log(log, space.status)


def _preparing_options(settings: dict[str, Any]) -> list[str]:
    """Returns the options of `concerto prepare` for the keys that decide how the data is read."""
    given = dict(settings)
    if "model.alpha" in given:
        given["model.values"] = "weight"
    options = {"model.objective": "--objective", "model.values": "--values", **PREPARING_OPTIONS}
    return [f"{option}={given[key]}" for key, option in options.items() if key in given]
