"""The estimator under Spark Connect. This file needs a process of its own."""
import pytest
from concerto_mf.spark import ALS, ALSModel, ConcertoALSModel, recommend
from pyspark.ml import Pipeline, PipelineModel
from pyspark.ml.evaluation import RegressionEvaluator
from pyspark.ml.tuning import CrossValidator, ParamGridBuilder
from spark_samples import awkward_ratings, best_of, factors_of, frame_of, lists_of, pairs_of, ratings, rmse, small_als


@pytest.mark.parametrize(("rows", "kind"), [(ratings(), ALSModel), (awkward_ratings(), ConcertoALSModel)])
def test_fit_recommend_and_save(remote, tmp_path, rows, kind):
    frame, als = frame_of(remote, rows), small_als(stagingPath=str(tmp_path))
    fitted = Pipeline(stages=[als]).fit(frame)
    model = fitted.stages[0]
    assert (type(model), model.uid, model.rank) == (kind, als.uid, 3)
    assert lists_of(recommend(model, 4, exclude=frame)) == best_of(
        factors_of(model.userFactors), factors_of(model.itemFactors), 4, pairs_of(rows))
    assert model.recommendForAllUsers(1).count() == len(set(rows["user"]))
    fitted.save(str(tmp_path / "saved"))
    assert rmse(PipelineModel.load(str(tmp_path / "saved")), frame) < 0.05
    als.write().overwrite().save(str(tmp_path / "saved"))
    assert ALS.load(str(tmp_path / "saved")).getRank() == 3


def test_cross_validator(remote, tmp_path):
    als = small_als(coldStartStrategy="drop", stagingPath=str(tmp_path))
    found = CrossValidator(estimator=als,
                           estimatorParamMaps=ParamGridBuilder().addGrid(als.regParam, [5, 0.01]).build(),
                           evaluator=RegressionEvaluator(labelCol="rating"), numFolds=2, seed=1).fit(
                               frame_of(remote, ratings()))
    assert found.avgMetrics[1] < 0.5 < found.avgMetrics[0]


@pytest.mark.parametrize(("params", "words"), [
    ({}, "stagingPath is required under Spark Connect"),
    ({"numWorkers": 2, "stagingPath": "folder"}, "numWorkers must be 1"),
    ({"itemCol": "film", "stagingPath": "folder"}, "itemCol: 'film' does not name")])
def test_invalid_parameters(remote, params, words):
    with pytest.raises(ValueError, match=words):
        ALS(**params).fit(frame_of(remote, ratings()))
