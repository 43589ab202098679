"""The estimator that replaces Spark's `ALS`."""

from __future__ import annotations

from typing import Any

from pyspark.ml import Estimator
from pyspark.ml.util import DefaultParamsReadable, MLWritable
from pyspark.sql import DataFrame
from pyspark.sql.utils import is_remote

from ._assembly import model_in_folder, model_in_session
from ._columns import select_interactions
from ._one_task import train_in_one_task
from ._params import EstimatorParams
from ._resources import sharing_cores
from ._saving import ParamsWriter
from ._settings import training_settings
from ._workers import train_with_workers


class ALS(Estimator, EstimatorParams, DefaultParamsReadable, MLWritable):
    """Matrix factorization with the parameters and the objective of `pyspark.ml.recommendation.ALS`.

    `fit` returns Spark's `ALSModel` if all ids are 32-bit integers, and otherwise a `ConcertoALSModel`. All parameters
    are passed by name. These exist in addition to Spark's:

    Parameters
    ----------
    loss : {"squared", "softmax"}, default="squared"
        The softmax loss usually gives better recommendations on sparse data. It needs `implicitPrefs=True`.
    numWorkers : int, default=1
        The number of tasks that train together. Each holds a share of the users.
    numThreads : int, default=0
        The number of threads of each worker. 0 uses all cores that Spark lets the worker's task reserve.
    stagingPath : str, default=""
        A folder in which Spark keeps the factors. Required under Spark Connect, and optional with several workers.
    joinLimit : float, default=300.0
        The number of seconds to wait until all workers have a task slot.
    settings : dict, default={}
        Other configuration keys and their values, such as `{"solver.inner": "cg"}`.
    """

    __module__ = "concerto_mf.spark"  # Saved estimators name their class.

    def __init__(self, **params: Any) -> None:
        super().__init__()
        self.setParams(**params)

    def setParams(self, **params: Any) -> ALS:  # noqa: N802
        """Set parameters by name, and return this estimator. A value of None leaves its parameter unchanged."""
        known = [param.name for param in self.params]
        for name in params:
            if name not in known:
                raise TypeError(f"unknown parameter {name!r}; valid parameters are {', '.join(known)}")
        self._set(**{name: value for name, value in params.items() if value is not None})
        return self

    def write(self) -> ParamsWriter:
        """Get a writer that saves this estimator."""
        return ParamsWriter(self)

    @sharing_cores()
    def _fit(self, dataset: DataFrame) -> Any:
        settings, workers = training_settings(self), self.getNumWorkers()
        if is_remote() and workers > 1:
            raise ValueError("numWorkers must be 1 under Spark Connect; for several workers, use spark-submit")
        if is_remote() and dataset.sparkSession.version.startswith("3."):
            raise ValueError("Spark Connect supports these models only from Spark 4 on; upgrade, or use spark-submit")
        if is_remote() and not self.getStagingPath():
            raise ValueError("stagingPath is required under Spark Connect; set it to a folder that Spark can write")
        data = select_interactions(dataset, self)
        if workers > 1:
            results = train_with_workers(data, settings, self)
        else:
            results = train_in_one_task(data, settings, self.getNumThreads())
        model = (model_in_folder if is_remote() else model_in_session)(results, self)
        self._copyValues(model._resetUid(self.uid))
        if hasattr(model, "_java_obj") and not is_remote():
            model._transfer_params_to_java()  # Spark does this for `transform`, but not for `recommendForAllUsers`.
        return model
