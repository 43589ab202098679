#!/usr/bin/env python3
"""Records the objects that a release writes to S3, and a scenario that uses them. See README.md."""
import argparse
import pathlib
import shutil
import sys

import bucket
import stored
from command_plans import KEY, TRAIN_KEY, WORKERS, lists, reported, resume, run
from make_release import record, write_json
from scenarios import Step
from server_plans import STOP, ask, serve

S3 = f"s3://{bucket.NAME}"
TRAIN = "concerto train runs/explicit.toml"


def storing() -> list[Step]:
    """The plain model is written twice, so that only its pointer tells which of the two prefixes is current."""
    return [
        run(f"{TRAIN} --out {S3}/model --factors 1"),
        run(f"{TRAIN} --out {S3}/model --factors 2"),
        run(f"{TRAIN} --out {S3}/versioned --factors 1 --set output.tag=monday"),
        run(f"{TRAIN} --out {S3}/versioned --factors 2 --set output.tag=tuesday"),
        run(f"{TRAIN} --out {S3}/encrypted --factors 2 {TRAIN_KEY}"),
        run(f"concerto prepare data/plain-train.txt --test data/plain-test.txt --duplicates last --out {S3}/prepared"),
        run(f"{WORKERS} {TRAIN} --out unused --epochs 4 --set output.snapshot_every=4 "
            f"--set output.snapshots={S3}/snapshots"),
    ]


def scenario() -> list[Step]:
    current = {"read": "json", "only": ["current"]}
    return [
        *(lists(f"{S3}/{model}") for model in ("model", "versioned", "versioned@monday")),
        lists(f"{S3}/encrypted", KEY),
        serve(f"{S3}/model --exclude data/named-train.txt"), ask("/recommend?user=user-919&top=3"), STOP,
        run(f"concerto versions {S3}/versioned list --json", read="json", variable=["bytes", "config"]),
        run(f"concerto versions {S3}/versioned back --json", **current),
        run(f"{TRAIN} --out {S3}/versioned --set output.tag=monday", 2),
        run(f"{TRAIN} --out {S3}/versioned --set output.tag=friday"),
        run(f"concerto versions {S3}/versioned --json", **current),
        reported(f"{TRAIN} --set data.train={S3}/prepared --set data.test= --out {S3}/model",
                 ["final.metrics", "data.train_entries", "data.test_entries"]),
        run(f"concerto inspect {S3}/model --json", read="json", only=["rank"]),
        resume("explicit", f"{S3}/snapshots"),
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=pathlib.Path, help="folder with the release's concerto and concerto-launch")
    parser.add_argument("release", type=pathlib.Path, help="the folder that make_release.py wrote")
    arguments = parser.parse_args()
    if obstacle := bucket.obstacle():
        sys.exit(obstacle)
    programs = {name: str((arguments.programs / name).resolve()) for name in ("concerto", "concerto-launch")}
    target = arguments.release / "s3"
    shutil.rmtree(target, ignore_errors=True)
    with bucket.empty() as objects:
        with stored.workspace(arguments.release) as folder:
            record(programs, storing(), folder)
        objects.download(target / "objects")
        with stored.workspace(arguments.release) as folder:
            write_json(target / "scenario.json", record(programs, scenario(), folder))


if __name__ == "__main__":
    main()
