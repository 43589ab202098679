"""Turns the rows that training returns into a Spark model."""

from __future__ import annotations

import contextlib
import json
import uuid
from typing import Any

from pyspark.errors import IllegalArgumentException
from pyspark.ml.recommendation import ALSModel
from pyspark.sql import DataFrame, functions

from .._messages import exception, warn
from ._model import ConcertoALSModel
from ._params import EstimatorParams
from ._pieces import pin_rdd
from ._saving import read_factors, write_factors, write_spark_metadata


def model_in_session(results: DataFrame, params: EstimatorParams) -> Any:
    """Evaluates a frame of `ResultRows`, and returns a model whose factors are stored on the executors."""
    results = pin_rdd(results.repartition(params.getNumUserBlocks(), "user", "item"))
    users, items, fits_spark = _split_results(results)
    items = pin_rdd(items.repartition(params.getNumItemBlocks(), "id"))
    if not fits_spark:
        return ConcertoALSModel(params.getRank(), users, items)
    java_class = results.sparkSession._jvm.org.apache.spark.ml.recommendation.ALSModel
    model = java_class(params.uid, params.getRank(), users._jdf, items._jdf)
    return ALSModel(model.setParent(_java_estimator(results.sparkSession, params)))


def model_in_folder(results: DataFrame, params: EstimatorParams) -> Any:
    """Evaluates a frame of `ResultRows`, and returns a model whose factors are in a new folder of the staging path."""
    spark, path = results.sparkSession, f"{params.getStagingPath().rstrip('/')}/concerto-{uuid.uuid4().hex}"
    results = results.repartition(params.getNumUserBlocks(), "user", "item").persist()
    try:
        users, items, fits_spark = _split_results(results)
        write_factors(path, users, items)
    finally:
        results.unpersist()
    if not fits_spark:
        return ConcertoALSModel(params.getRank(), *read_factors(spark, path))
    write_spark_metadata(spark, path, params)
    return ALSModel.load(path)


def _java_estimator(spark: Any, params: EstimatorParams) -> Any:
    """Returns Spark's estimator with the same parameters, which programs read through `model._java_obj.parent()`."""
    estimator = spark._jvm.org.apache.spark.ml.recommendation.ALS(params.uid)
    for param, value in params.extractParamMap().items():
        if estimator.hasParam(param.name):
            # Spark also validates parameters that Concerto ignores.
            with contextlib.suppress(IllegalArgumentException):
                estimator.set(estimator.getParam(param.name).w(value))
    return estimator


def _split_results(results: DataFrame) -> tuple[DataFrame, DataFrame, bool]:
    """Returns the user factors, the item factors, and whether all ids are 32-bit integers.

    Raises the error and issues the warnings that training has returned as rows.
    """
    summary = results.agg(functions.max("error"), functions.collect_set("warning"), functions.min("user"),
                          functions.max("user"), functions.min("item"), functions.max("item")).collect()[0]
    error, warnings, *extremes = summary
    if error is not None:
        message, reason = json.loads(error)
        raise exception(ValueError, message.encode(), reason)
    if None in extremes:
        raise ValueError("the data frame has no interactions to train on; check its filters")
    for warning in warnings:
        warn(warning)
    fits_spark = all(isinstance(value, int) and -2**31 <= value < 2**31 for value in extremes)

    def factors(side: str) -> DataFrame:
        ids = functions.col(side)
        return results.where(ids.isNotNull()).select((ids.cast("int") if fits_spark else ids).alias("id"), "features")

    return factors("user"), factors("item"), fits_spark
