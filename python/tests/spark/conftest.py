"""One Spark cluster for all tests of a run, in a network namespace without a route to the outside."""
import importlib.util
import os
import pathlib
import shutil

import pytest
from isolation import isolate

OBSTACLE = ("PySpark is not installed" if not importlib.util.find_spec("pyspark")
            else "Java is not installed" if not shutil.which("java") and "JAVA_HOME" not in os.environ else isolate())
COMMON = {"spark.ui.enabled": "false", "spark.ui.showConsoleProgress": "false", "spark.sql.shuffle.partitions": "2",
          "spark.driver.host": "127.0.0.1", "spark.driver.bindAddress": "127.0.0.1",
          "spark.python.authenticate.socketTimeout": "300s",
          # Short runs start faster without the optimizing compiler.
          "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
          "spark.executor.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"}


class Skipped(pytest.File):
    def collect(self):
        pytest.skip(f"SKIPPED: {OBSTACLE}")


def pytest_addoption(parser):
    parser.addoption("--master", default="local-cluster[3,2,1024]", help="by default, three executors with two cores")


def pytest_configure(config):
    for words in ("distutils Version classes", "PySpark does not yet fully support pandas"):
        config.addinivalue_line("filterwarnings", f"ignore:{words}")


def pytest_pycollect_makemodule(module_path, parent):
    return Skipped.from_parent(parent, path=module_path) if OBSTACLE else None


def pytest_sessionfinish(session, exitstatus):
    if OBSTACLE and exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
        session.exitstatus = pytest.ExitCode.OK


@pytest.fixture(scope="session")
def spark(tmp_path_factory, pytestconfig):
    import pyspark
    from pyspark.sql import SparkSession
    folder, home = tmp_path_factory.mktemp("spark"), tmp_path_factory.mktemp("home")
    for name in ("bin", "jars", "python"):  # Executors write their logs to Spark's home.
        (home / name).symlink_to(pathlib.Path(pyspark.__file__).with_name(name))
    os.environ.update(SPARK_HOME=str(home), SPARK_LOCAL_DIRS=str(folder), SPARK_SCALA_VERSION="2.13")
    session = SparkSession.builder.master(pytestconfig.getoption("master")).config(map=COMMON | {
        "spark.sql.warehouse.dir": str(folder), "spark.executor.cores": "2", "spark.default.parallelism": "2",
        "spark.sql.ansi.enabled": "true"}).getOrCreate()
    yield session
    session.stop()


@pytest.fixture
def configure(spark):
    """A function that changes a setting of the session for one test."""
    before = {}

    def change(key, value):
        before.setdefault(key, spark.conf.get(key))
        spark.conf.set(key, value)

    yield change
    for key, value in before.items():
        spark.conf.set(key, value)


@pytest.fixture(scope="session")
def remote():
    """A session of Spark Connect, with its own server."""
    from pyspark import SparkContext, __version__
    from pyspark.sql import SparkSession
    if __version__.startswith("3."):
        pytest.skip("SKIPPED: Spark Connect has no ALSModel before Spark 4")
    if SparkContext._gateway is not None:
        pytest.skip("SKIPPED: Spark Connect needs a process of its own; run this file alone")
    session = SparkSession.builder.remote("local[2]").config(
        map=COMMON | {"spark.connect.grpc.binding.address": "127.0.0.1"}).getOrCreate()
    yield session
    session.stop()
