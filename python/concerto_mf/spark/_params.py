# ruff: noqa: N815
"""The parameters of the estimator and of its model: those of Spark, and those that Concerto adds."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from pyspark.ml.param import Param, Params, TypeConverters
from pyspark.ml.recommendation import _ALSModelParams, _ALSParams


def _setter(*names: str) -> Callable[[Any, Any], Any]:
    def set_value(self: Any, value: Any) -> Any:
        return self._set(**dict.fromkeys(names, value))

    set_value.__doc__ = f"Set {' and '.join(names)}, and return this object."
    return set_value


def _getter(name: str) -> Callable[[Any], Any]:
    def get_value(self: Any) -> Any:
        return self.getOrDefault(name)

    get_value.__doc__ = f"Get the value of {name}."
    return get_value


def _to_dict(value: Any) -> dict[str, Any]:
    if not isinstance(value, Mapping):
        raise TypeError(f"expected a dict of configuration keys and values, not {value!r}")
    return dict(value)


class ModelParams(_ALSModelParams):
    """The parameters that apply to a fitted model."""

    setUserCol = _setter("userCol")
    setItemCol = _setter("itemCol")
    setPredictionCol = _setter("predictionCol")
    setColdStartStrategy = _setter("coldStartStrategy")
    setBlockSize = _setter("blockSize")

    def _drops_unknown(self) -> bool:
        strategy: str = self.getColdStartStrategy()
        if strategy.lower() not in ("nan", "drop"):
            raise ValueError(f"coldStartStrategy must be \"nan\" or \"drop\", not {strategy!r}")
        return strategy.lower() == "drop"


class EstimatorParams(_ALSParams, ModelParams):
    """The parameters of training."""

    loss = Param(Params._dummy(), "loss", "\"squared\", or \"softmax\" for implicit feedback", TypeConverters.toString)
    numWorkers = Param(Params._dummy(), "numWorkers", "the number of tasks that train together", TypeConverters.toInt)
    numThreads = Param(Params._dummy(), "numThreads", "the threads of each worker; 0 is all cores of its task",
                       TypeConverters.toInt)
    stagingPath = Param(Params._dummy(), "stagingPath", "a folder in which Spark keeps the factors",
                        TypeConverters.toString)
    joinLimit = Param(Params._dummy(), "joinLimit", "the seconds to wait until all workers have a task slot",
                      TypeConverters.toFloat)
    settings = Param(Params._dummy(), "settings", "other configuration keys of Concerto, with their values", _to_dict)

    def __init__(self) -> None:
        super().__init__()
        self._setDefault(seed=1, loss="squared", numWorkers=1, numThreads=0, stagingPath="", joinLimit=300.0,
                         settings={})

    setRank = _setter("rank")
    setMaxIter = _setter("maxIter")
    setRegParam = _setter("regParam")
    setImplicitPrefs = _setter("implicitPrefs")
    setAlpha = _setter("alpha")
    setNonnegative = _setter("nonnegative")
    setSeed = _setter("seed")
    setRatingCol = _setter("ratingCol")
    setNumUserBlocks = _setter("numUserBlocks")
    setNumItemBlocks = _setter("numItemBlocks")
    setNumBlocks = _setter("numUserBlocks", "numItemBlocks")
    setCheckpointInterval = _setter("checkpointInterval")
    setIntermediateStorageLevel = _setter("intermediateStorageLevel")
    setFinalStorageLevel = _setter("finalStorageLevel")
    getLoss, setLoss = _getter("loss"), _setter("loss")
    getNumWorkers, setNumWorkers = _getter("numWorkers"), _setter("numWorkers")
    getNumThreads, setNumThreads = _getter("numThreads"), _setter("numThreads")
    getStagingPath, setStagingPath = _getter("stagingPath"), _setter("stagingPath")
    getJoinLimit, setJoinLimit = _getter("joinLimit"), _setter("joinLimit")
    getSettings, setSettings = _getter("settings"), _setter("settings")
