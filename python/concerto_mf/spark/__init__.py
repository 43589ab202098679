"""A replacement for `pyspark.ml.recommendation` that trains with Concerto. The manual is docs/spark.md."""

try:
    import pyarrow  # noqa: F401
    from pyspark.ml.recommendation import ALSModel
except ImportError as error:
    raise ImportError(f"concerto_mf.spark needs PySpark and pyarrow ({error}); "
                      "run pip install \"concerto-mf[spark]\"") from error

from ._estimator import ALS
from ._lists import recommend
from ._model import ConcertoALSModel

__all__ = ["ALS", "ALSModel", "ConcertoALSModel", "recommend"]
