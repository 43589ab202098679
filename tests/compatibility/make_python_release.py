#!/usr/bin/env python3
"""Records the Python package of a release. Run it with a Python that has the release's wheel. See README.md."""
import argparse
import json
import pathlib
import pickle

import python_answers
from answers import Json
from concerto_mf import Factorization
from concerto_mf.als import AlternatingLeastSquares

PICKLE_PROTOCOL = 4


def models() -> dict[str, Json]:
    """Returns the models to store, by name. Every setting that shapes a result is named."""
    exact = {"solver.inner": "cholesky", "model.init_stddev": 0.1, "model.regularization_exponent": 1.0}
    common = {"solver": "als", "rank": 4, "epochs": 6, "seed": 1, "threads": 1, "defaults": "fixed"}
    explicit = {**common, "regularization": 0.1,
                "settings": exact | {"model.biases": True, "model.bias_regularization": 0.05}}
    implicit = Factorization("implicit", **common, regularization=0.005, unobserved_weight=0.2,
                             settings=exact | {"model.values": "ignore"})
    als = AlternatingLeastSquares(factors=4, regularization=0.1, alpha=2.0, use_cg=False, iterations=3, num_threads=1,
                                  random_state=1)
    als.fit(python_answers.matrix(), show_progress=False)
    return {"explicit": Factorization("explicit", **explicit).fit(python_answers.interactions(False)),
            "implicit": implicit.fit(python_answers.interactions(True)),
            "unfitted": Factorization("explicit", **explicit), "als": als}


def other_kinds_of_models() -> dict[str, Json]:
    """Returns the models that are only queried, so their settings need not all be named."""
    rows = python_answers.interactions(False)
    common = {"rank": 4, "epochs": 6, "threads": 1, "settings": {"output.keep_seen": True, "model.values": "ignore"}}
    updated = Factorization("implicit", **common).fit(rows).partial_fit([(3, 1, 1.0), (96, 5, 1.0)])
    return {"softmax": Factorization("implicit", loss="softmax", temperature=0.5, **common).fit(rows),
            "features": Factorization("implicit", **common).fit(rows, item_features=python_answers.genres(range(44))),
            "updated": updated, "imported": Factorization.from_factors(updated.user_factors_, updated.item_factors_)}


def write_object(path: pathlib.Path, members: dict[str, Json]) -> None:
    """Writes a JSON object with one member on each line."""
    lines = [f"{json.dumps(name)}: {json.dumps(value)}" for name, value in members.items()]
    path.write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="ascii")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", type=pathlib.Path, help="the folder to write, named as the version")
    folder = parser.parse_args().release / "python"
    folder.mkdir(parents=True, exist_ok=True)
    stored = models() | other_kinds_of_models()
    for name, model in stored.items():
        (folder / f"{name}.pickle").write_bytes(pickle.dumps(model, PICKLE_PROTOCOL))
    stored["als"].save(folder / "als.npz")
    files = sorted(path for path in folder.iterdir() if path.suffix != ".json")
    write_object(folder / "answers.json", {path.name: python_answers.answers_of_file(path) for path in files})
    write_object(folder / "names.json", python_answers.public_names())


if __name__ == "__main__":
    main()
