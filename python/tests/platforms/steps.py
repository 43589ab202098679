"""Uses Concerto and other packages in one process, in the order of the arguments. tutorial.py has prepared the data."""
import importlib
import importlib.util
import os
import sys


def use_concerto():
    from concerto_mf import Factorization
    local, remote = (Factorization(rank=3, epochs=2).fit(data) for data in ("ratings.parquet", "s3://shop/ratings"))
    remote.save("s3://shop/saved")
    assert (Factorization.open("s3://shop/saved").user_factors_ == local.user_factors_).all()
    assert len(remote.recommend(remote.user_ids_[0], n=3)[0]) == 3


def use_pyarrow():
    import pyarrow.fs
    import pyarrow.parquet as pq
    store = pyarrow.fs.S3FileSystem(endpoint_override=os.environ["AWS_ENDPOINT_URL"], region="us-east-1")
    assert len(pq.read_table("shop/ratings", filesystem=store)) == len(pq.read_table("ratings.parquet"))
    if sys.argv[-1] == "concerto":
        del store
        pyarrow.fs.finalize_s3()  # This must not end Concerto's client.


def use_pandas():
    import pandas as pd
    from concerto_mf import Factorization
    frame = pd.read_parquet("ratings.parquet").astype({"user": "string[pyarrow]"})
    assert len(Factorization(rank=3, epochs=2).fit(frame).recommend_frame(frame["user"][:1], n=3)) == 3


def use_pyspark():
    from concerto_mf.spark import ALS
    from pyspark.sql import SparkSession
    os.environ.update(SPARK_LOCAL_IP="127.0.0.1", PYSPARK_PYTHON=sys.executable)
    with SparkSession.builder.master("local[1]").config("spark.ui.enabled", False).getOrCreate() as spark:
        model = ALS(rank=3, maxIter=2).fit(spark.read.parquet("ratings.parquet"))
        assert len(model.recommendForAllUsers(3).first().recommendations) == 3


def use_mlflow():
    os.environ["MLFLOW_DISABLE_TELEMETRY"] = "true"
    importlib.import_module("mlflow.pyfunc")


used = []
for name in sys.argv[1:]:
    module = name.replace("concerto", "concerto_mf")
    if name == "concerto" or importlib.util.find_spec(module):
        globals()[f"use_{name}"]()
        used.append(f"{name} {sys.modules[module].__version__}")
print(", ".join(used))
