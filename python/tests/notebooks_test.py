"""Runs the cells of the notebooks in examples, on generated data. gpu_report_test.py runs gpu.ipynb."""
import json
import os
import pathlib

import pytest
from samples import stars

NOTEBOOKS = sorted(path for path in pathlib.Path(os.environ["CONCERTO_MANUAL"], "examples").glob("*.ipynb")
                   if path.stem != "gpu")


def test_there_are_notebooks():
    assert NOTEBOOKS


@pytest.mark.parametrize("path", NOTEBOOKS, ids=lambda path: path.stem)
def test_runs(path, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    data = stars(300, 400).assign(rating=lambda frame: frame["rating"].round().clip(1, 5).astype(int))
    (tmp_path / "ml-100k").mkdir()  # The notebook downloads MovieLens only if this folder is missing.
    data.assign(time=880_000_000 + data.index * 7919 % len(data)).to_csv("ml-100k/u.data", sep="\t", header=False,
                                                                         index=False)
    (tmp_path / "ml-100k/u.item").write_text("".join(f"{item}|Film {item}|\n" for item in range(400)))
    names = {}
    cells = [cell for cell in json.loads(path.read_text())["cells"] if cell["cell_type"] == "code"]
    for cell in cells:
        assert not cell["outputs"]
        exec(compile("".join(line for line in cell["source"] if not line.startswith("%")), path.name, "exec"), names)
        if "INTERACTIONS" in names:
            names["INTERACTIONS"] = 100_000
    assert len(names["results"]) > 0
