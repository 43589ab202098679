#!/usr/bin/env python3
"""Makes what is kept of a release: models and data, what its program answered, and all that it took. See README.md."""
import argparse
import json
import pathlib
import re
import shutil

import answers
import command_plans
import matching
import model_plans
import scenarios
import server_plans
import stored

BACKEND = ["--backend", "cpu", "--threads", "2"]


def settings(*pairs: str) -> list[str]:
    return [word for pair in pairs for word in ("--set", pair)]


# Model -> the form of its data, a few users and items, metrics.
MODELS = {
    "explicit": ("named", ["m\u00fcller, anna", "user-919"], ["03 o'clock"], "rmse,mae,ndcg@10"),
    "implicit": ("clicks", ["0,1,2,95"], ["5,6"], "recall@5,recall_capped@5,precision@5,coverage@5"),
    "integers": ("numbers", ["1000,1007"], ["503"], "ndcg@5,hr@5"),
    "sgd": ("plain", ["0,1,2"], ["7"], "rmse,mae"),
}
# Name -> what `prepare` is given, and the run that the directory is for.
PREPARED = {
    "held-out": (["data/plain-train.txt", "--test", "data/plain-test.txt", "--duplicates", "last"], "explicit"),
    "clicks": (["data/clicks-train.txt", "--implicit", "--values", "ignore"], "implicit"),
    "merged": (["data/repeated-train.txt", "--duplicates", "last"], "explicit"),
}
# What continued runs have otherwise: few steps of SGD, so that their order hardly matters.
CONTINUED = {"sgd": ["data.validation=", "solver.stop_after=", "solver.stop_metric=", "solver.learning_rate=0.02",
                     "solver.epochs=2"]}
# These scenarios use no stored files, so their recordings of release 0.2.0 are enough.
ALREADY_RECORDED = ("signals", "a running job", "etcd users")
# Reports of which every field is kept.
TWO_RANKS = ["concerto-launch", "--nproc-per-node", "2", "--", "concerto", "train", "runs/explicit.toml",
             *settings("output.model=reported", "output.report=report.json")]
REPORTS = {
    "train": ["concerto", "train", "runs/sgd.toml", "--set", "output.model=reported", "--report", "report.json"],
    "evaluate": ["concerto", "evaluate", "models/explicit", "--data", "data/named-test.txt", "--exclude",
                 "data/named-train.txt", "--metrics", "rmse,ndcg@10", "--report", "report.json"],
    "strong": TWO_RANKS,
    "eventual": [*TWO_RANKS, *settings("compute.deterministic=false", "compute.threads=1", "replication.level=eventual",
                                        "replication.sample_seconds=0.002", "emulation.pace=20")],
    "adaptive": [*TWO_RANKS, *settings("compute.deterministic=false", "compute.threads=1", "replication.control=auto",
                                        "replication.placement=leased", "replication.items.hot.rows=0.25",
                                        "emulation.pace=20")],
    "partitioned": [*TWO_RANKS, *settings("replication.layout=partitioned", "compute.deterministic=false")],
    "softmax": ["concerto", "train", "runs/softmax.toml", "--out", "reported", "--report", "report.json"],
    "features": ["concerto", "train", "data/clicks-train.txt", "--objective", "implicit", "--factors", "4", "--split",
                 "0.2", "--split-by", "new_items", "--item-features", "data/items.csv", "--out", "reported", "--report",
                 "report.json", *BACKEND],
    "nightly": ["concerto", "train", "runs/sgd.toml", "--refit", "--report", "report.json",
                *settings("output.model=nightly", "output.tag=monday", 'output.publish_if=["rmse < 100"]',
                          "evaluate.metrics=rmse,recall@5", "evaluate.item_to_item=true", "solver.epochs=6",
                          "data.validation=0.1", "output.snapshots=nightly-snapshots", "output.snapshot_every=2",
                          "security.audit_log=nightly.audit")],
}


def calls_of_model(model: str, run: str) -> list[list[str]]:
    form, users, items, metrics = MODELS[run]
    train, test, few = (f"data/{form}-{part}.txt" for part in ("train", "test", "few"))
    path = f"models/{model}"
    chosen = [word for user in users for word in ("--users", user)]
    return [
        ["inspect", path],
        ["recommend", path, *chosen, "--top", "6", "--exclude", train, "--format", "tsv", *BACKEND],
        ["recommend", path, "--history", few, "--top", "3", "--format", "json", "--input-format", "text", *BACKEND],
        ["similar", path, "--items", *items, "--top", "4", "--format", "tsv", *BACKEND],
        ["evaluate", path, "--data", test, "--exclude", train, "--metrics", metrics, "--clip", "none", "--report",
         "report.json", *BACKEND],
        *(["export", path, "--format", form, "--out", "exported"] for form in ("npy", "safetensors", "text")),
        ["train", f"runs/{run}.toml", "--report", "report.json",
         *settings(f"model.warm_start={path}", "output.model=continued", *CONTINUED.get(run, []))],
    ]


def calls_of_prepared(name: str, run: str) -> list[list[str]]:
    path = f"prepared/{name}"
    test = {"held-out": "", "clicks": "data/clicks-test.txt", "merged": "data/plain-test.txt"}[name]
    keys = [f"data.train={path}", f"data.test={test}", "data.format=auto", "output.model=continued"]
    if name == "merged":
        keys += ["solver.inner=cg", "solver.cg_steps=8"]
    return [["inspect", path], ["train", f"runs/{run}.toml", "--report", "report.json", *settings(*keys)]]


def first_elements(report: answers.Json) -> answers.Json:
    """A report whose lists have one element: fields matter, not how many there are."""
    if isinstance(report, dict):
        return {name: first_elements(value) for name, value in report.items()}
    return [first_elements(value) for value in report[:1]] if isinstance(report, list) else report


def write_json(path: pathlib.Path, entries: list[answers.Json]) -> None:
    """A list, an entry a line."""
    path.write_text("[\n" + ",\n".join(json.dumps(entry) for entry in entries) + "\n]\n", encoding="ascii")


def help_flags(programs: answers.Programs, folder: pathlib.Path) -> set[tuple[str, str]]:
    """(program and command, flag) of everything that --help lists."""
    found = set()
    top = answers.run(programs, ["concerto", "--help"], folder).stdout
    commands = re.findall(r"^  ([a-z][a-z-]*)  ", top[top.index("commands:"):], re.MULTILINE)
    for words in [["concerto-launch"], ["concerto"], *(["concerto", command] for command in commands)]:
        text = answers.run(programs, [*words, "--help"], folder).stdout
        found |= {(" ".join(words), flag) for line in re.findall(r"^  (-.*)$", text, re.MULTILINE)
                  for flag in re.findall(r"(?<![\w-])--[a-z][a-z-]*", line.split("  ")[0])}
    return found


def check_accepted(accepted: list[list[str]], flags: set[tuple[str, str]], source: pathlib.Path) -> None:
    """Every flag of the program and every key of its configuration is in one of the calls."""
    named = set()
    for call in accepted:
        words = call[:2] if call[0] == "concerto" and not call[1].startswith("-") else call[:1]
        named |= {(" ".join(words), word) for word in call if word.startswith("--")}
    missing = sorted(flag for flag in flags - named if flag[1] not in ("--help", "--version"))
    assert not missing, f"in no call: {missing}"
    keys = re.findall(r"^### `(.*)`", (source / "docs/reference/keys.md").read_text(encoding="ascii"), re.MULTILINE)
    given = {word.split("=")[0] for call in accepted for word in call}
    missing = sorted(set(keys) - given)
    assert keys and not missing, f"in no call: {missing}"


def selected(output: answers.Json, paths: list[str]) -> answers.Json:
    """Returns the fields of an object that the dotted paths name."""
    found: answers.Json = {}
    for path in paths:
        *parents, name = path.split(".")
        source, target = output, found
        for parent in parents:
            source, target = source[parent], target.setdefault(parent, {})
        target[name] = source[name]
    return found


def record(programs: answers.Programs, steps: list[scenarios.Step], folder: pathlib.Path) -> list[answers.Json]:
    """Plays the steps of a plan, and returns a pair [step, answer] for each."""
    recorded = []
    with scenarios.Player(programs, folder) as player:
        for planned in steps:
            step = {name: value for name, value in planned.items() if name not in ("status", "only", "variable")}
            answer = player.play(step)
            is_as_planned = answer.get("status") == planned.get("status") and "unreadable" not in answer
            assert is_as_planned, f"{planned}: {answer} {player.errors}"
            if "only" in planned:
                answer["output"] = selected(answer["output"], planned["only"])
            if "output" in answer:
                answer["output"] = matching.generalized(answer["output"], planned.get("variable", []))
            recorded.append([step, answer])
    return recorded


def store_files(programs: answers.Programs, release: pathlib.Path) -> None:
    with stored.workspace() as folder:
        for kind in stored.KINDS:
            (folder / kind).mkdir()
        for model in MODELS:
            answers.answer(programs, ["train", f"runs/{model}.toml", "--report", "report.json"], folder)
        for prepared, (arguments, _) in PREPARED.items():
            answers.run_well(programs, ["concerto", "prepare", *arguments, "--out", f"prepared/{prepared}"], folder)
        record(programs, command_plans.storing() + model_plans.storing(), folder)
        stored.copy_files(folder, release)


def record_answers(programs: answers.Programs, release: pathlib.Path) -> None:
    calls = [call for model in MODELS for call in calls_of_model(model, model)]
    calls += [call for prepared, (_, run) in PREPARED.items() for call in calls_of_prepared(prepared, run)]
    calls.append(["evaluate", "models/sgd", "--data", "prepared/held-out", "--exclude", "prepared/held-out",
                  "--metrics", "rmse,recall@10", "--clip", "range", "--report", "report.json", *BACKEND])
    calls += [["export", f"models/{model}", "--format", "npy", "--out", "exported"]
              for model in ("softmax", "features", "updated", "imported")]
    calls.append(["export", "models/explicit", "--for-index", "--format", "npy", "--out", "exported"])
    with stored.workspace(release) as folder:
        write_json(release / "answers.json", [[call, answers.answer(programs, call, folder)] for call in calls])


def record_reports(programs: answers.Programs, release: pathlib.Path) -> None:
    (release / "reports").mkdir()
    with stored.workspace(release) as folder:
        for kind, call in REPORTS.items():
            kept = {"call": call, "report": first_elements(answers.report(programs, call, folder))}
            (release / "reports" / f"{kind}.json").write_text(json.dumps(kept, indent=1) + "\n", encoding="ascii")
        sweep = ["concerto", "bench", "runs/sweep.toml", "--case", "plain", "--out", "sweep"]
        answers.run_well(programs, sweep, folder)
        shutil.copy(folder / "sweep/results.json", release / "results.json")


def record_scenarios(programs: answers.Programs, release: pathlib.Path) -> list[list[str]]:
    """Returns the calls that the scenarios make."""
    (release / "scenarios").mkdir()
    plans = command_plans.scenarios() | server_plans.scenarios() | model_plans.scenarios()
    for name, steps in plans.items():
        if name in ALREADY_RECORDED:
            continue
        with stored.workspace(release) as folder:
            write_json(release / "scenarios" / f"{name.replace(' ', '-')}.json", record(programs, steps, folder))
    return [step["run"] for steps in plans.values() for step in steps if "run" in step]


def make(programs: answers.Programs, source: pathlib.Path, release: pathlib.Path) -> None:
    for kind in (*stored.KINDS, "reports", "scenarios"):
        shutil.rmtree(release / kind, ignore_errors=True)
    headers = sorted(path.relative_to(source / "include").as_posix()
                     for path in (source / "include").rglob("*") if path.is_file())
    (release / "headers.txt").write_text("".join(f"{header}\n" for header in headers), encoding="ascii")
    store_files(programs, release)
    record_answers(programs, release)
    record_reports(programs, release)
    calls = record_scenarios(programs, release)
    accepted = [call for path in release.parent.glob("*/accepted.json") for call in json.loads(path.read_bytes())]
    with stored.workspace(release) as folder:
        check_accepted(accepted + calls, help_flags(programs, folder), source)
        problems = [problem for call in accepted if (problem := answers.refusal(programs, call, folder))]
        assert not problems, "\n".join(problems)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=pathlib.Path, help="folder with the release's concerto and concerto-launch")
    parser.add_argument("source", type=pathlib.Path, help="its sources, for the lists of keys and headers")
    parser.add_argument("release", type=pathlib.Path, help="the folder to write, named as the version")
    arguments = parser.parse_args()
    programs = {name: str((arguments.programs / name).resolve()) for name in ("concerto", "concerto-launch")}
    arguments.release.mkdir(exist_ok=True)
    make(programs, arguments.source, arguments.release)


if __name__ == "__main__":
    main()
