"""Writes estimators and models in Spark's directory format."""

from __future__ import annotations

import atexit
import contextlib
import json
import os
import re
import time
from typing import Any

from pyspark.ml.util import DefaultParamsWriter
from pyspark.sql import DataFrame, functions
from pyspark.sql.utils import is_remote

from .._messages import warn
from ._params import EstimatorParams


class ParamsWriter(DefaultParamsWriter):
    """Writes the parameters of an object. Unlike its base class, it can overwrite under Spark Connect."""

    def _handleOverwrite(self, path: str) -> None:  # noqa: N802
        if is_remote():
            from pyspark.ml.connect.readwrite import RemoteMLWriter  # This needs the packages of Spark Connect.
            RemoteMLWriter.handleOverwrite(path, True)
        else:
            super()._handleOverwrite(path)


def metadata_context(spark: Any) -> Any:
    """Returns what `saveMetadata` and `loadMetadata` take in this version of Spark."""
    return spark.sparkContext if spark.version.startswith("3.") else spark


def stage_results(results: DataFrame, folder: str, name: str) -> DataFrame:
    """Writes a frame to `folder`, and returns a frame that reads this copy, which is deleted when the driver exits.

    If writing fails, warns and returns `results` itself.
    """
    spark = results.sparkSession
    path = os.path.join(folder if re.match(r"\w+:/", folder) else f"file:{os.path.abspath(folder)}", name)
    cleanup = contextlib.ExitStack()
    atexit.register(cleanup.close)  # The JVM of a notebook can outlive Python.
    try:
        place = spark._jvm.org.apache.hadoop.fs.Path(path)
        files = place.getFileSystem(spark._jsparkSession.sessionState().newHadoopConf())
        cleanup.callback(_delete, files, place)
        files.mkdirs(place)
        files.deleteOnExit(place)  # This covers a killed Python process, but only for a folder that already exists.
        results.write.parquet(path, mode="append")
        copy = spark.read.schema(results.schema).parquet(path)
        if copy.count() == results.count():
            return copy
        cause = "the machines do not share it"
    except Exception as error:  # Each file system has its own errors, and none of them should lose the trained model.
        cause = str(getattr(error, "java_exception", error)).partition("\n")[0]
    cleanup.close()
    warn(f"stagingPath: Spark cannot write to {folder} ({cause}), so only the executors keep the factors; choose "
         "another folder, or save the model")
    return results


def _delete(files: Any, place: Any) -> None:
    with contextlib.suppress(Exception):  # The file system or the JVM may be gone.
        files.delete(place, True)


def write_factors(path: str, users: DataFrame, items: DataFrame) -> None:
    """Writes the two factor matrices of a model."""
    users.write.parquet(f"{path}/userFactors")
    items.write.parquet(f"{path}/itemFactors")


def read_factors(spark: Any, path: str) -> tuple[DataFrame, DataFrame]:
    """Returns the factors of the users and of the items."""
    return spark.read.parquet(f"{path}/userFactors"), spark.read.parquet(f"{path}/itemFactors")


def write_spark_metadata(spark: Any, path: str, params: EstimatorParams) -> None:
    """Makes a folder of factors readable by `ALSModel.load`."""
    defaults = {name: params.getOrDefault(name)
                for name in ("userCol", "itemCol", "predictionCol", "coldStartStrategy", "blockSize")}
    metadata = {"class": "org.apache.spark.ml.recommendation.ALSModel", "timestamp": int(time.time() * 1000),
                "sparkVersion": spark.version, "uid": params.uid, "paramMap": {}, "defaultParamMap": defaults,
                "rank": params.getRank()}
    spark.range(0, 1, 1, 1).select(functions.lit(json.dumps(metadata))).write.text(f"{path}/metadata")
