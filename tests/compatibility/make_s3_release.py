#!/usr/bin/env python3
"""Records the objects that a release writes to S3, and a scenario that uses them. See README.md."""
import argparse
import pathlib
import shutil
import subprocess
import sys

import answers
import bucket
import stored
from make_release import record, write_json
from model_plans import HISTORY
from plans import TRAIN, counts, run, top
from scenarios import Step

MODEL = f"s3://{bucket.NAME}/model"


def storing() -> list[Step]:
    return [run(f"{TRAIN} --out {MODEL} --factors 2 --set model.trend=7d")]


def leave_a_claim(programs: answers.Programs, folder: pathlib.Path) -> None:
    """Kills a writer just before it switches the pointer. Its claim and its files stay in the bucket."""
    call = answers.with_paths(programs, f"{TRAIN} --out {MODEL} --factors 1 --set output.keep_seen=false".split())
    with bucket.without_conditions(lambda *request: "hold" if bucket.is_switch(*request) else None) as proxy:
        variables = answers.environment({"AWS_ENDPOINT_URL": proxy.url, "TMPDIR": str(folder)})
        with subprocess.Popen([*call, "--quiet"], cwd=folder, env=variables) as writer:
            is_held = proxy.holding.wait(answers.SECONDS)
            writer.kill()
    assert is_held, "the writer did not reach its switch"


def scenario() -> list[Step]:
    """A claim keeps no reader waiting. compatibility_s3_test.py has the test of a writer."""
    return [counts(MODEL), top(MODEL, HISTORY)]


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
            leave_a_claim(programs, folder)
        objects.download(target / "objects")
        with stored.workspace(arguments.release) as folder:
            write_json(target / "scenario.json", record(programs, scenario(), folder))


if __name__ == "__main__":
    main()
