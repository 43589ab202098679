#!/usr/bin/env python3
"""Records what is new in the Python package of a release. Run it with a Python that has its wheel. See README.md."""
import argparse
import contextlib
import json
import pathlib
import pickle

import python_answers
import shop
from answers import Json
from concerto_mf import Factorization
from stored import of_other_releases, workspace

PICKLE_PROTOCOL = 4


def objects() -> dict[str, Json]:
    """Returns the objects to pickle, by name. The models are only queried, so their settings need not all be named."""
    common = {"rank": 4, "epochs": 6, "threads": 1}
    weights = {"view": 1, "cart": 2, "purchase": 4, "dislike": 0, "search": "skip"}
    adjusted = Factorization(**common, events=weights, settings={"model.trend": "7d", "model.recency": 1})
    automatic = Factorization(**common, events=shop.WEIGHTS, auto=True, loss="squared")
    with workspace() as folder, contextlib.chdir(folder):  # A model stores the paths, which must not be absolute.
        adjusted.fit("data/shop-train.csv", item_features="data/products.jsonl").partial_fit("data/shop-visits.csv")
        automatic.fit("data/shop-train.csv", validation="7d")
    return {"shop-updated": adjusted, "shop-auto": automatic, "metrics": python_answers.shop_metrics(adjusted),
            "shop-unfitted": Factorization(events=weights, auto=True, device="cuda:1")}


def new_names(names: dict[str, Json], folder: pathlib.Path) -> dict[str, Json]:
    """Leaves out the names that the same folder of another release has with the same parameters."""
    earlier = [json.loads(path.read_bytes()) for path in of_other_releases(folder.parent, f"{folder.name}/names.json")]
    return {path: kept for path, kept in names.items() if all(one.get(path) != kept for one in earlier)}


def write_object(path: pathlib.Path, members: dict[str, Json]) -> None:
    """Writes a JSON object with one member on each line."""
    lines = [f"{json.dumps(name)}: {json.dumps(value)}" for name, value in members.items()]
    path.write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="ascii")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", type=pathlib.Path, help="the folder to write, named as the version")
    folder = parser.parse_args().release / "python"
    folder.mkdir(parents=True, exist_ok=True)
    for name, model in objects().items():
        (folder / f"{name}.pickle").write_bytes(pickle.dumps(model, PICKLE_PROTOCOL))
    files = sorted(path for path in folder.iterdir() if path.suffix != ".json")
    write_object(folder / "answers.json", {path.name: python_answers.answers_of_file(path) for path in files})
    write_object(folder / "names.json", new_names(python_answers.public_names(), folder))


if __name__ == "__main__":
    main()
