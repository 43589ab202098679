"""Top-N recommendations, computed by the engine inside Spark tasks."""

from __future__ import annotations

import operator
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt
import pyarrow as pa
import pyarrow.compute as pc
import scipy.sparse
from pyspark.sql import DataFrame, functions, types

from .. import _engine
from .._sparse import to_engine
from ._columns import ids_like
from ._resources import task_threads

_BATCH_RESULTS = 1 << 22


class Side(NamedTuple):
    """The user or the item factors of a model, with the name of their id column and of the parameter that sets it."""

    factors: DataFrame
    column: str
    parameter: str

    def ids_in(self, dataset: DataFrame) -> Any:
        """Returns this side's id column of `dataset`, cast to the model's id type."""
        return ids_like(self.factors, dataset, self.column, self.parameter)


def sides_of(model: Any) -> tuple[Side, Side]:
    """Returns the users and the items."""
    return (Side(model.userFactors, model.getUserCol(), "userCol"),
            Side(model.itemFactors, model.getItemCol(), "itemCol"))


def recommend(model: Any, numItems: int, *, exclude: DataFrame | None = None,  # noqa: N803
              users: DataFrame | None = None) -> DataFrame:
    """Recommend the top items to each user, optionally without the items that the user has seen.

    Parameters
    ----------
    model : ALSModel or ConcertoALSModel
        A fitted model. It may have been trained by Spark.
    numItems : int
        The maximum number of items for each user.
    exclude : DataFrame or None, default=None
        User-item pairs not to recommend, such as the training data, in the model's `userCol` and `itemCol`.
    users : DataFrame or None, default=None
        The users, in the model's `userCol`. Unknown users are left out. None means all users.

    Returns
    -------
    recommendations : DataFrame
        One row for each user, with the columns of `ALSModel.recommendForAllUsers`.
    """
    if not hasattr(model, "userFactors"):
        raise ValueError(f"model must be an ALSModel or a ConcertoALSModel, not {type(model).__name__}; for a "
                         "pipeline, pass its stage, and for a validator, its bestModel")
    sides = sides_of(model)
    for argument, frame, needed in (("exclude", exclude, sides), ("users", users, sides[:1])):
        for side in needed if frame is not None else ():
            _check_ids(argument, frame, side)
    return top_lists(*sides, numItems, subset=users, exclude=exclude)


def _check_ids(argument: str, frame: Any, side: Side) -> None:
    if not hasattr(frame, "sparkSession"):
        raise TypeError(f"{argument} must be a Spark data frame, not {type(frame).__name__}")
    try:
        ids = side.ids_in(frame)
    except ValueError:
        raise ValueError(f"{argument} needs a column {side.column!r} of integers or strings, and has "
                         f"{', '.join(frame.columns)}; rename or cast its column") from None
    is_cast = frame.select(side.column).dtypes[0][1] == "string" != dict(side.factors.dtypes)["id"]
    if is_cast and frame.where(ids.isNotNull()).isEmpty() and not frame.isEmpty():
        raise ValueError(f"{argument}: the column {side.column!r} has text, but the model's ids are integers; pass "
                         "the ids that the model was trained on")


def top_lists(queries: Side, candidates: Side, count: int, subset: DataFrame | None = None,
              exclude: DataFrame | None = None) -> DataFrame:
    """Returns the best candidates for each query. The candidates' factors are collected and sent to every task."""
    if operator.index(count) < 1:
        raise ValueError(f"the number of recommendations must be at least 1, not {count}")
    rows = queries.factors
    if subset is not None:
        rows = rows.join(subset.select(queries.ids_in(subset).alias("id")), "id", "left_semi")
    if exclude is not None:
        pairs = exclude.select(queries.ids_in(exclude).alias("id"), candidates.ids_in(exclude).alias("seen"))
        rows = rows.join(pairs.groupBy("id").agg(functions.collect_list("seen").alias("seen")), "id", "left")
    table = _collect_arrow(candidates.factors).sort_by("id")  # The engine breaks ties in favor of the earlier row.
    entry = types.StructType().add(candidates.column, candidates.factors.schema["id"].dataType).add("rating", "float")
    schema = types.StructType().add(queries.column, queries.factors.schema["id"].dataType).add(
        "recommendations", types.ArrayType(entry))
    rank = partial(_rank, table["id"].combine_chunks(), _factor_matrix(table["features"]), min(count, len(table)),
                   queries.column, candidates.column)
    return rows.mapInArrow(rank, schema)


def _collect_arrow(frame: DataFrame) -> pa.Table:
    return frame.toArrow() if hasattr(frame, "toArrow") else pa.Table.from_batches(frame._collect_as_arrow())


def _factor_matrix(features: Any) -> npt.NDArray[np.float32]:
    return np.array(pc.list_flatten(features), dtype=np.float32).reshape(len(features), -1)


def _rank(ids: pa.Array, factors: npt.NDArray[np.float32], count: int, query_column: str, candidate_column: str,
          batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    step = max(1, _BATCH_RESULTS // count)
    for batch in (whole.slice(begin, step) for whole in batches for begin in range(0, len(whole), step)):
        seen = _seen_rows(batch["seen"], ids) if "seen" in batch.schema.names else None
        best, scores = _engine.rank(_factor_matrix(batch["features"]), factors, count, seen, None, cosine=False,
                                    reverses_ties=False, threads=task_threads(0))
        is_found = best >= 0
        offsets = np.concatenate([[0], np.cumsum(is_found.sum(axis=1))]).astype(np.int32)
        entries = pa.StructArray.from_arrays([ids.take(best[is_found]), pa.array(scores[is_found])],
                                             [candidate_column, "rating"])
        yield pa.record_batch([batch["id"], pa.ListArray.from_arrays(offsets, entries)],
                              [query_column, "recommendations"])


def _seen_rows(lists: pa.Array, ids: pa.Array) -> _engine.SparseRows:
    """Converts lists of ids to a sparse matrix with a column for each of `ids`. Other ids are ignored."""
    columns = pc.index_in(pc.list_flatten(lists).cast(ids.type), value_set=ids).fill_null(-1).to_numpy()
    rows, is_known = pc.list_parent_indices(lists).to_numpy(), columns >= 0
    matrix = scipy.sparse.csr_matrix((np.ones(is_known.sum(), dtype=np.float32), (rows[is_known], columns[is_known])),
                                     shape=(len(lists), len(ids)))
    return to_engine(matrix, "exclude", with_values=False)
