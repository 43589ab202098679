"""The estimator in one task, its two kinds of models, and its use in pipelines and validators."""
import inspect
import math
import os
import pathlib
import re
import types

import numpy as np
import pytest
from concerto_mf.spark import ALS, ALSModel, ConcertoALSModel, _resources, recommend
from pyspark.ml import Pipeline, PipelineModel, recommendation
from pyspark.ml.evaluation import RegressionEvaluator
from pyspark.ml.feature import SQLTransformer
from pyspark.ml.tuning import CrossValidator, CrossValidatorModel, ParamGridBuilder
from spark_samples import (
    awkward_ratings,
    best_of,
    factors_of,
    frame_of,
    lists_of,
    pairs_of,
    ratings,
    rmse,
    small_als,
)


@pytest.fixture(scope="module")
def numbers(spark):
    rows = ratings()
    frame = frame_of(spark, rows.assign(user=rows["user"] - 20, item=rows["item"].astype(float)))
    return frame, small_als().fit(frame)


@pytest.fixture(scope="module")
def strings(spark):
    frame = frame_of(spark, awkward_ratings())
    return frame, small_als().fit(frame)


def public_names(thing):
    return {name for name in dir(thing) if not name.startswith("_")}


def test_has_sparks_parameters_defaults_and_methods(spark):
    theirs, ours = recommendation.ALS(), ALS()
    assert public_names(theirs) <= public_names(ours)
    for name in set(inspect.signature(recommendation.ALS).parameters) - {"seed"}:
        assert ours.getOrDefault(name) == theirs.getOrDefault(name), name
    assert ours.setNumBlocks(3).setRank(5).getNumItemBlocks() == 3


def test_own_model_has_the_methods_of_sparks(numbers, strings):
    assert public_names(numbers[1]) <= public_names(strings[1])


def test_negative_and_floating_point_ids_give_sparks_model(numbers, tmp_path):
    frame, model = numbers
    assert type(model) is ALSModel
    assert model.userFactors.schema.simpleString() == "struct<id:int,features:array<float>>"
    assert set(factors_of(model.userFactors)) == set(range(-20, 20))
    model.save(str(tmp_path / "model"))
    assert rmse(ALSModel.load(str(tmp_path / "model")), frame) < 0.05


def test_lists_reject_frames_that_cannot_match(spark):
    model = small_als(checkpointInterval=0, seed=2**40).fit(frame_of(spark, ratings()))
    with pytest.raises(ValueError, match="exclude: the column 'user' has text"):
        recommend(model, 3, exclude=spark.createDataFrame([("u1", 1)], "user string, item int"))
    with pytest.raises(ValueError, match="exclude needs a column 'item'"):
        recommend(model, 3, exclude=spark.createDataFrame([(1, 1)], "user int, film int"))
    with pytest.raises(TypeError, match="users must be a Spark data frame"):
        recommend(model, 3, users=[1])


def test_lists_equal_those_of_spark(numbers):
    theirs, ours = numbers[1].recommendForAllUsers(3), recommend(numbers[1], 3)
    assert ours.schema.simpleString() == theirs.schema.simpleString()
    assert lists_of(ours) == lists_of(theirs)


def test_string_and_64_bit_ids_are_kept_exactly(strings):
    (frame, model), rows = strings, awkward_ratings()
    assert type(model) is ConcertoALSModel
    assert set(factors_of(model.userFactors)) == set(rows["user"])
    assert set(factors_of(model.itemFactors)) == set(rows["item"])
    assert rmse(model, frame) < 0.05


def test_lists_of_the_own_model(spark, strings):
    frame, model = strings
    users, items = factors_of(model.userFactors), factors_of(model.itemFactors)
    some = spark.createDataFrame([("007", 1), ("007", 1), ("nobody", 2)], "user string, item int")
    assert lists_of(model.recommendForAllUsers(2)) == best_of(users, items, 2)
    assert lists_of(model.recommendForAllItems(2)) == best_of(items, users, 2)
    assert lists_of(model.recommendForUserSubset(some, 99)) == best_of({"007": users["007"]}, items, 99)
    assert lists_of(model.recommendForItemSubset(some, 2)) == best_of({1: items[1]}, users, 2)
    assert lists_of(recommend(model, 99, exclude=frame.select("user", "item").union(some))) == best_of(
        users, items, 99, pairs_of(awkward_ratings()) | {("007", 1)})


def test_cold_start_of_the_own_model(spark, strings):
    pairs = spark.createDataFrame([("7", 1), ("nobody", 1), ("7", 2), (None, 1)], "user string, item long")
    predicted = strings[1].transform(pairs)
    assert predicted.dtypes == [("user", "string"), ("item", "bigint"), ("prediction", "float")]
    assert sorted(math.isnan(row.prediction) for row in predicted.collect()) == [False, True, True, True]
    assert strings[1].transform(pairs, {strings[1].coldStartStrategy: "drop"}).count() == 1


def test_model_does_not_depend_on_the_order_of_the_rows(spark, strings):
    again = factors_of(small_als().fit(frame_of(spark, awkward_ratings()[::-1])).userFactors)
    assert all(np.array_equal(again[user], vector) for user, vector in factors_of(strings[1].userFactors).items())


def test_pipeline_is_saved_and_loaded(strings, tmp_path):
    frame, path = strings[0].withColumnRenamed("user", "customer"), str(tmp_path / "saved")
    als = small_als(userCol="customer", predictionCol="score", settings={"solver.inner": "cg"})
    Pipeline(stages=[SQLTransformer(statement="select * from __THIS__"), als]).save(path)
    loaded = Pipeline.load(path)
    assert (loaded.getStages()[1].uid, loaded.getStages()[1].getSettings()) == (als.uid, {"solver.inner": "cg"})
    loaded.fit(frame).write().overwrite().save(path)
    scores = PipelineModel.load(path).transform(frame).toPandas()
    assert (scores["score"] - scores["rating"]).abs().max(skipna=False) < 0.3


def test_cross_validator_finds_the_better_penalty(numbers, tmp_path):
    als = small_als(coldStartStrategy="drop", nonnegative=True)  # Otherwise some folds end in a local minimum.
    grid = ParamGridBuilder().addGrid(als.regParam, [5.0, 0.01]).build()
    found = CrossValidator(estimator=als, estimatorParamMaps=grid, evaluator=RegressionEvaluator(labelCol="rating"),
                           numFolds=2, parallelism=2, seed=1).fit(numbers[0])
    assert found.avgMetrics[1] < 0.5 < found.avgMetrics[0]
    assert found.bestModel._java_obj.parent().getRegParam() == 0.01
    found.save(str(tmp_path / "found"))
    assert type(CrossValidatorModel.load(str(tmp_path / "found")).bestModel) is ALSModel


def test_softmax_recommends_within_a_users_group(spark):
    random = np.random.default_rng(1)
    frame = spark.createDataFrame([(user, int(item) * 4 + user % 4) for user in range(200)
                                   for item in random.choice(15, 8, replace=False)], "user int, item int")
    model = ALS(rank=8, implicitPrefs=True, loss="softmax", ratingCol="", numUserBlocks=2, numItemBlocks=1).fit(frame)
    lists = lists_of(recommend(model, 3, exclude=frame))
    assert np.mean([item % 4 == user % 4 for user, items in lists.items() for item in items]) > 0.95


@pytest.mark.parametrize(("params", "words"), [
    ({"rank": 0}, "rank must be at least 1"),
    ({"maxIter": 0}, "maxIter must be at least 1"),
    ({"maxIter": 10**7}, "^maxIter"),
    ({"coldStartStrategy": "zero"}, "coldStartStrategy must be"),
    ({"loss": "softmax"}, "needs implicitPrefs=True"),
    ({"userCol": "customer"}, "userCol: 'customer' does not name one column"),
    ({"ratingCol": "user"}, "ratingCol: .* cast it to numbers"),
    ({"settings": {"model.rank": 3}}, "use that parameter"),
    ({"settings": {"model.biases": True}}, "cannot be changed in Spark"),
    ({"settings": {"solver.iner": "cg"}}, "solver.inner")])
def test_invalid_parameters(strings, params, words):
    with pytest.raises(ValueError, match=words):
        ALS(**params).fit(strings[0])


@pytest.mark.parametrize(("rows", "words"), [
    ([], "no interactions"),
    ([(1.0, None, 1.0)], "'item' has ids that are null"),
    ([(1.5, 1, 1.0)], "'user' has ids .* not 64-bit integers"),
    ([(1e30, 1, 1.0)], "'user' has ids .* not 64-bit integers"),
    ([(1.0, 1, float("nan"))], "'rating' has ratings that are null, NaN")])
@pytest.mark.parametrize("is_ansi", [False, True])
def test_invalid_data(spark, configure, is_ansi, rows, words):
    configure("spark.sql.ansi.enabled", is_ansi)
    with pytest.raises(ValueError, match=words):
        small_als().fit(spark.createDataFrame(rows, "user double, item int, rating double").coalesce(1))


@pytest.mark.parametrize(("addresses", "visible", "gpu"), [
    ([], "", None), (["2", "3"], "", "2"), (["1"], "4,5", "5"), (["5"], "4,5", "5"), (["GPU-a"], "", "GPU-a")])
def test_gpu_of_a_task(monkeypatch, addresses, visible, gpu):
    context = types.SimpleNamespace(resources=lambda: {"gpu": types.SimpleNamespace(addresses=addresses)})
    monkeypatch.setattr(_resources.TaskContext, "get", lambda: context)
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", visible)
    assert _resources.task_gpu() == gpu


def test_examples_of_the_manual(spark, capsys):
    page = pathlib.Path(os.environ["CONCERTO_MANUAL"], "docs/spark.md").read_text(encoding="utf-8")
    names = {"spark": spark}
    for program in re.findall(r"```python\n(.*?)```", page, re.DOTALL):
        exec(program, names)
        assert capsys.readouterr().out.splitlines() == re.findall(r"^print\(.*\) +# (.*)$", program, re.MULTILINE)
