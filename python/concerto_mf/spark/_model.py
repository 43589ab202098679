# ruff: noqa: N802, N803
"""The model for ids that Spark's `ALSModel` cannot hold."""

from __future__ import annotations

from typing import Any

from pyspark.ml import Model
from pyspark.ml.util import DefaultParamsReader, DefaultParamsWriter, MLReadable, MLReader, MLWritable
from pyspark.sql import DataFrame, functions

from ._lists import sides_of, top_lists
from ._params import ModelParams
from ._saving import ParamsWriter, metadata_context, read_factors, write_factors

_CLASS = "concerto_mf.spark.ConcertoALSModel"


class ConcertoALSModel(Model, ModelParams, MLReadable, MLWritable):
    """The result of `ALS.fit` for string or 64-bit ids. It has the methods of Spark's `ALSModel`.

    Attributes
    ----------
    rank : int
        The number of factors.
    userFactors, itemFactors : DataFrame
        The factors, in the columns "id" and "features".
    """

    __module__ = "concerto_mf.spark"  # Saved models name their class.

    def __init__(self, rank: int, userFactors: DataFrame, itemFactors: DataFrame) -> None:
        super().__init__()
        self._setDefault(userCol="user", itemCol="item", coldStartStrategy="nan")
        self.rank, self.userFactors, self.itemFactors = rank, userFactors, itemFactors

    def __repr__(self) -> str:
        return f"ConcertoALSModel: uid={self.uid}, rank={self.rank}"

    def recommendForAllUsers(self, numItems: int) -> DataFrame:
        """Recommend the top items to every user, including items that the user has seen."""
        users, items = sides_of(self)
        return top_lists(users, items, numItems)

    def recommendForAllItems(self, numUsers: int) -> DataFrame:
        """Find the top users for every item. The user factors must fit in the driver and in each task."""
        users, items = sides_of(self)
        return top_lists(items, users, numUsers)

    def recommendForUserSubset(self, dataset: DataFrame, numItems: int) -> DataFrame:
        """Recommend the top items to the known users in the `userCol` of `dataset`."""
        users, items = sides_of(self)
        return top_lists(users, items, numItems, subset=dataset)

    def recommendForItemSubset(self, dataset: DataFrame, numUsers: int) -> DataFrame:
        """Find the top users for the known items in the `itemCol` of `dataset`."""
        users, items = sides_of(self)
        return top_lists(items, users, numUsers, subset=dataset)

    def write(self) -> ParamsWriter:
        """Get a writer that saves this model."""
        return _Writer(self)

    @classmethod
    def read(cls) -> MLReader:
        """Get a reader that loads a saved model."""
        return _Reader()

    def _transform(self, dataset: DataFrame) -> DataFrame:
        prediction, drops_unknown = self.getPredictionCol(), self._drops_unknown()
        if prediction in dataset.columns:
            raise ValueError(f"predictionCol: the data frame already has a column {prediction!r}; choose another name")
        joined, vectors = dataset, []
        for side in sides_of(self):
            key, vector = f"{self.uid}_{side.parameter}", f"{self.uid}_{side.parameter}_features"
            joined = joined.join(side.factors.select(functions.col("id").alias(key),
                                                     functions.col("features").alias(vector)),
                                 side.ids_in(dataset) == functions.col(key),
                                 "inner" if drops_unknown else "left").drop(key)
            vectors.append(vector)
        products = functions.zip_with(*vectors, lambda left, right: left * right)
        score = functions.aggregate(products, functions.lit(0.0), lambda total, product: total + product)
        score = functions.coalesce(score, functions.lit(float("nan"))).cast("float")
        return joined.withColumn(prediction, score).drop(*vectors)


class _Writer(ParamsWriter):
    def saveImpl(self, path: str) -> None:
        model = self.instance
        DefaultParamsWriter.saveMetadata(model, path, metadata_context(self.sparkSession), {"rank": model.rank})
        write_factors(path, model.userFactors, model.itemFactors)


class _Reader(MLReader):
    def load(self, path: str) -> Any:
        metadata = DefaultParamsReader.loadMetadata(path, metadata_context(self.sparkSession))
        if metadata["class"] != _CLASS:
            name = metadata["class"].rpartition(".")[2]
            raise ValueError(f"{path} was not saved by ConcertoALSModel; load it with {name}.load")
        model = ConcertoALSModel(metadata["rank"], *read_factors(self.sparkSession, path))
        model._resetUid(metadata["uid"])
        DefaultParamsReader.getAndSetParams(model, metadata)
        return model
