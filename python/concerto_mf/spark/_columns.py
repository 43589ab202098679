"""Selects the ids and ratings of a data frame, and checks their values."""

from __future__ import annotations

import re
from typing import Any, NamedTuple

import pyarrow.compute as pc
from pyspark.errors import AnalysisException
from pyspark.sql import Column, DataFrame, functions, types

from ._params import EstimatorParams


class Interactions(NamedTuple):
    """A frame with the columns "user", "item" and "value", and their names in the caller's frame."""

    frame: DataFrame
    names: tuple[str, str, str]


def _id_sql(dataset: DataFrame, name: str, parameter: str) -> str:
    """Returns SQL for a column of ids as strings or integers. A number that is not a 64-bit integer becomes null."""
    kind = _column_type(dataset, name, parameter)
    # Spark 3.5 has `try_cast` only in SQL, where each part of a nested name must be quoted.
    column = re.sub(r"((?:`[^`]*`)+)|[^.]+", lambda part: part[1] or f"`{part[0]}`", name)
    if isinstance(kind, types.StringType):
        return f"cast({column} as string)"
    if isinstance(kind, types.IntegralType):
        return f"cast({column} as {'bigint' if isinstance(kind, types.LongType) else 'int'})"
    if isinstance(kind, types.NumericType):
        return f"if({column} = try_cast({column} as bigint), try_cast({column} as bigint), null)"
    raise ValueError(f"{parameter}: the column {name!r} has the type {kind.simpleString()}; cast it to integers or "
                     "strings")


def ids_like(factors: DataFrame, dataset: DataFrame, name: str, parameter: str) -> Column:
    """Returns a column of ids, cast to the id type of `factors`. An id that cannot be cast becomes null."""
    return functions.expr(f"try_cast({_id_sql(dataset, name, parameter)} as {dict(factors.dtypes)['id']})")


def select_interactions(dataset: DataFrame, params: EstimatorParams) -> Interactions:
    """Selects the training data."""
    user, item, rating = params.getUserCol(), params.getItemCol(), params.getRatingCol()
    if rating and not isinstance(kind := _column_type(dataset, rating, "ratingCol"), types.NumericType):
        raise ValueError(f"ratingCol: the column {rating!r} has the type {kind.simpleString()}; cast it to numbers")
    value = functions.col(rating) if rating else functions.lit(1)
    users, items = map(functions.expr, (_id_sql(dataset, user, "userCol"), _id_sql(dataset, item, "itemCol")))
    frame = dataset.select(users.alias("user"), items.alias("item"), value.cast("float").alias("value"))
    # The softmax loss uses only positive values. Nulls are kept so that `check_values` reports them.
    if params.getLoss() == "softmax":
        frame = frame.where("value > 0 or value is null")
    return Interactions(frame, (user, item, rating))


def check_values(rows: Any, names: tuple[str, str, str]) -> None:
    """Raises ValueError if an Arrow table or batch of interactions has an invalid id or rating."""
    for column, name in zip(rows.columns[:2], names, strict=False):
        if column.null_count:
            raise ValueError(f"the column {name!r} has ids that are null, or numbers that are not 64-bit integers; "
                             "drop these rows, or cast the column to strings")
    if not pc.all(pc.is_finite(rows["value"]), skip_nulls=False, min_count=0).as_py():
        raise ValueError(f"the column {names[2]!r} has ratings that are null, NaN or infinite; drop these rows")


def _column_type(dataset: DataFrame, name: str, parameter: str) -> types.DataType:
    try:
        return dataset.select(functions.col(name)).schema[0].dataType
    except AnalysisException:
        raise ValueError(f"{parameter}: {name!r} does not name one column of the data frame, which has "
                         f"{', '.join(dataset.columns)}; set {parameter}") from None
