"""One Spark cluster for all tests of a run, in a network namespace without a route to the outside."""
import importlib.util
import os
import shutil
import sys

import pytest
from isolation import isolate

OBSTACLE = ("PySpark is not installed" if not importlib.util.find_spec("pyspark")
            else "Java is not installed" if not shutil.which("java") and "JAVA_HOME" not in os.environ else isolate())
COMMON = {"spark.ui.enabled": "false", "spark.ui.showConsoleProgress": "false", "spark.sql.shuffle.partitions": "2",
          "spark.driver.host": "127.0.0.1", "spark.driver.bindAddress": "127.0.0.1",
          # Short runs start faster without the optimizing compiler.
          "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
          "spark.executor.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"}


class Skipped(pytest.File):
    def collect(self):
        pytest.skip(f"SKIPPED: {OBSTACLE}")


def pytest_pycollect_makemodule(module_path, parent):
    return Skipped.from_parent(parent, path=module_path) if OBSTACLE else None


def pytest_sessionfinish(session, exitstatus):
    if OBSTACLE and exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
        session.exitstatus = pytest.ExitCode.OK


@pytest.fixture(scope="session")
def bucket():
    """An S3 bucket, or None without MinIO."""
    sys.path.append(os.path.join(os.environ["CONCERTO_MANUAL"], "tests/e2e"))
    import object_store
    import pyarrow.fs
    if not object_store.MINIO:
        yield None
        return
    with object_store.minio():
        pyarrow.fs.S3FileSystem(endpoint_override=os.environ["AWS_ENDPOINT_URL"], region="us-east-1",
                                allow_bucket_creation=True).create_dir("shop")
        yield "s3://shop"


@pytest.fixture(scope="session")
def spark(tmp_path_factory, bucket):
    """A cluster of three executors with one task slot each. They inherit the bucket's credentials."""
    from pyspark.sql import SparkSession
    folder = tmp_path_factory.mktemp("spark")
    os.environ.update(SPARK_LOCAL_DIRS=str(folder), SPARK_SCALA_VERSION="2.13")
    session = SparkSession.builder.master("local-cluster[3,1,1024]").config(
        map=COMMON | {"spark.sql.warehouse.dir": str(folder)}).getOrCreate()
    yield session
    session.stop()


@pytest.fixture(scope="session")
def remote():
    """A session of Spark Connect, with its own server."""
    from pyspark import SparkContext
    from pyspark.sql import SparkSession
    if SparkContext._gateway is not None:
        pytest.skip("SKIPPED: Spark Connect needs a process of its own; run this file alone")
    session = SparkSession.builder.remote("local[2]").config(
        map=COMMON | {"spark.connect.grpc.binding.address": "127.0.0.1"}).getOrCreate()
    yield session
    session.stop()
