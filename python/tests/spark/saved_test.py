"""The names of earlier releases still work, and the models and estimators that they saved give the recorded answers."""
import importlib
import json
import os
import pathlib

COMPATIBILITY = pathlib.Path(os.environ["CONCERTO_MANUAL"], "tests/compatibility")


def test_names_and_saved_models_of_earlier_releases(spark, monkeypatch):
    monkeypatch.syspath_prepend(COMPATIBILITY)
    matching, python_answers, spark_answers = map(importlib.import_module,
                                                  ("matching", "python_answers", "spark_answers"))
    folders = sorted(COMPATIBILITY.glob("releases/*/spark"))
    assert folders
    for folder in folders:
        names, answers = (json.loads((folder / name).read_bytes()) for name in ("names.json", "answers.json"))
        assert [problem for path, kept in names.items() for problem in python_answers.broken_name(path, kept)] == []
        assert matching.mismatches(answers, spark_answers.answers_of_folder(spark, folder)) == []
