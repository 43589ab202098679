#!/usr/bin/env python3
"""Records concerto_mf.spark. Run it with a Python that has the release's wheel and PySpark. See README.md."""
import argparse
import pathlib
import shutil
import sys

from isolation import isolate


def make(folder: pathlib.Path) -> None:
    # These modules start threads, so they are imported only inside the network namespace.
    import python_answers
    import spark_answers
    from concerto_mf.spark import ALS
    from make_python_release import new_names, write_object
    from pyspark.sql import SparkSession

    shutil.rmtree(folder, ignore_errors=True)
    spark = SparkSession.builder.master("local[1]").config("spark.ui.enabled", "false").getOrCreate()
    als = ALS(rank=3, maxIter=6, regParam=0.1, seed=1, numUserBlocks=1, numItemBlocks=1, userCol="customer",
              predictionCol="score", coldStartStrategy="drop", settings={"solver.inner": "cholesky"})
    als.save(str(folder / "estimator"))
    als.fit(spark_answers.frame_of(spark, True)).save(str(folder / "model"))
    for checksum in list(folder.rglob(".*.crc")):  # Hadoop writes these only on a local disk.
        checksum.unlink()
    write_object(folder / "answers.json", spark_answers.answers_of_folder(spark, folder))
    names = new_names(python_answers.public_names(["concerto_mf.spark"]), folder)
    write_object(folder / "names.json", {path: kept for path, kept in names.items() if ":ALSModel." not in path})
    spark.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", type=pathlib.Path, help="the folder to write, named as the version")
    folder = parser.parse_args().release.resolve() / "spark"
    if obstacle := isolate():
        sys.exit(obstacle)
    make(folder)


if __name__ == "__main__":
    main()
