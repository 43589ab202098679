"""What saved Spark models and estimators answer, as JSON. python/tests/spark/saved_test.py compares it."""
import pathlib
from typing import Any

import python_answers
from answers import Json
from concerto_mf.spark import ALS, ALSModel, ConcertoALSModel, recommend
from pyspark.ml import PipelineModel


def frame_of(spark: Any, has_text_ids: bool, count: int | None = None) -> Any:
    rows = python_answers.interactions(has_text_ids)[:count]
    kind = "string" if has_text_ids else "int"
    return spark.createDataFrame(rows, f"customer {kind}, item {kind}, rating double").coalesce(1)


def parameters_of(stage: Any) -> Json:
    return {parameter.name: value for parameter, value in stage.extractParamMap().items()}


def model_answers(model: Any, frame: Any) -> Json:
    return {"class": type(model).__name__, "uid": model.uid, "rank": model.rank, "parameters": parameters_of(model),
            "scores": {f"{row.customer} {row.item}": row.score for row in model.transform(frame).collect()}}


def answers_of_folder(spark: Any, folder: pathlib.Path) -> Json:
    """Loads whatever the release has saved. A pipeline finds the class of its stage by the name that was saved."""
    found = {"estimator": parameters_of(ALS.load(str(folder / "estimator")))}
    if (folder / "integers").exists():
        found["integers"] = model_answers(ALSModel.load(str(folder / "integers")), frame_of(spark, False, 4))
    if (folder / "model").exists():
        found["model"] = model_answers(ConcertoALSModel.load(str(folder / "model")), frame_of(spark, True, 4))
    if (folder / "pipeline").exists():
        (strings,) = PipelineModel.load(str(folder / "pipeline")).stages
        assert isinstance(strings, ConcertoALSModel)
        found["strings"] = model_answers(strings, frame_of(spark, True, 4))
        found["lists"] = {user: python_answers.ranking(items)
                          for user, items in sorted(recommend(strings, 3).collect())[:3]}
    return found
