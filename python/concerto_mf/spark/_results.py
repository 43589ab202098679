"""The rows in which a task returns a trained model: factors of users, factors of items, warnings and an error.

An error that a retry would repeat is returned as a row, so that the driver can raise it as one line.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import numpy as np
import numpy.typing as npt
import pyarrow as pa
from pyspark.sql import DataFrame, types

_ARROW_TYPES = {"int": pa.int32(), "bigint": pa.int64(), "string": pa.string()}
_BATCH_FLOATS = 1 << 18


class ResultRows:
    """Builds result rows with the id types of `interactions`. Each row has a user, an item, a warning or an error."""

    def __init__(self, interactions: DataFrame) -> None:
        user, item = ("string" if isinstance(field.dataType, types.StringType) else field.dataType.simpleString()
                      for field in interactions.schema.fields[:2])
        self.spark_schema = f"user {user}, item {item}, features array<float>, warning string, error string"
        self.schema = pa.schema({"user": _ARROW_TYPES[user], "item": _ARROW_TYPES[item],
                                 "features": pa.list_(pa.float32()), "warning": pa.string(), "error": pa.string()})

    def factors(self, side: str, ids: Any, factors: npt.NDArray[np.float32]) -> Iterator[pa.RecordBatch]:
        """Yields the rows of "user" or "item" ids, which are an Arrow array."""
        step = max(1, _BATCH_FLOATS // factors.shape[1])
        for begin in range(0, len(factors), step):
            some = np.ascontiguousarray(factors[begin:begin + step])
            offsets = np.arange(0, some.size + 1, some.shape[1], dtype=np.int32)
            yield self._batch({side: ids[begin:begin + step],
                               "features": pa.ListArray.from_arrays(offsets, some.ravel())}, len(some))

    def message(self, kind: str, text: str) -> pa.RecordBatch:
        """Returns the row of a "warning" or an "error"."""
        return self._batch({kind: pa.array([text])}, 1)

    def _batch(self, columns: dict[str, Any], count: int) -> pa.RecordBatch:
        return pa.record_batch([columns[field.name].cast(field.type) if field.name in columns
                                else pa.nulls(count, field.type) for field in self.schema], schema=self.schema)
