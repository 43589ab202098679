#!/usr/bin/env python3
"""Records what is new in a release: its files, and what its programs answered. See README.md."""
import argparse
import contextlib
import json
import pathlib
import re
import shlex
import shutil
import sqlite3
import subprocess

import answers
import command_plans
import matching
import model_plans
import postgres
import scenarios
import server_plans
import stored


def new_fields(report: answers.Json, earlier: list[answers.Json]) -> answers.Json:
    """Returns the fields that none of the `earlier` reports has, or None. A list keeps only its first element."""
    earlier = [one for one in earlier if one is not None]
    if isinstance(report, dict) and report:
        fields = {name: new_fields(value, [one.get(name) for one in earlier if isinstance(one, dict)])
                  for name, value in report.items()}
        return {name: value for name, value in fields.items() if value is not None} or None
    if isinstance(report, list) and report:
        first = new_fields(report[0], [one[0] for one in earlier if isinstance(one, list) and one])
        return None if first is None else [first]
    return None if earlier else report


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
        record(programs, model_plans.storing() + command_plans.storing() + server_plans.storing(), folder)
        for store in folder.glob("stores/*.db"):
            with contextlib.closing(sqlite3.connect(store)) as database:
                database.executescript(server_plans.BACKDATING)
        stored.copy_files(folder, release)


def record_postgres(programs: answers.Programs, release: pathlib.Path) -> None:
    (release / "postgres").mkdir()
    with postgres.Postgres() as server:
        words = programs | {scenarios.DATABASE: server.url}
        with stored.workspace(release) as folder:
            record(words, server_plans.filling("postgres", scenarios.DATABASE), folder)
            stored.copy_files(folder, release)
        server.query(server_plans.BACKDATING)
        dump = subprocess.check_output([f"{postgres.PROGRAMS}pg_dump", "--no-owner", "--inserts", server.url])
        # Comments and the commands of psql depend on the version of PostgreSQL.
        (release / "postgres/dump.sql").write_bytes(re.sub(rb"(?m)^(--.*|\\.*)?\n", b"", dump))
        with stored.workspace(release) as folder:
            steps = server_plans.stored_events("postgres", scenarios.DATABASE)
            write_json(release / "postgres/scenario.json", record(words, steps, folder))


def record_reports(programs: answers.Programs, release: pathlib.Path) -> None:
    (release / "reports").mkdir()
    earlier = [json.loads(path.read_bytes()) for path in stored.of_other_releases(release, "reports/*.json")]
    with stored.workspace(release) as folder:
        for kind, line in command_plans.reports().items():
            call = [*shlex.split(line), "--report", "report.json"]
            of_command = [one["report"] for one in earlier if one["call"][:2] == call[:2]]
            kept = {"call": call, "report": new_fields(answers.report(programs, call, folder), of_command)}
            (release / "reports" / f"{kind}.json").write_text(json.dumps(kept, indent=1) + "\n", encoding="ascii")


def record_scenarios(programs: answers.Programs, release: pathlib.Path) -> None:
    (release / "scenarios").mkdir()
    for name, steps in (command_plans.scenarios() | server_plans.scenarios() | model_plans.scenarios()).items():
        with stored.workspace(release) as folder:
            write_json(release / "scenarios" / f"{name.replace(' ', '-')}.json", record(programs, steps, folder))


def recorded_calls(releases: pathlib.Path) -> list[list[str]]:
    steps = [step for path in releases.glob("*/scenarios/*.json") for step, _ in json.loads(path.read_bytes())]
    return [*(step[kind] for step in steps for kind in ("run", "start") if kind in step),
            *(call for path in releases.glob("*/accepted.json") for call in json.loads(path.read_bytes()))]


def make(programs: answers.Programs, source: pathlib.Path, release: pathlib.Path) -> None:
    for kind in (*stored.KINDS, "postgres", "reports", "scenarios"):
        shutil.rmtree(release / kind, ignore_errors=True)
    store_files(programs, release)
    record_postgres(programs, release)
    record_reports(programs, release)
    record_scenarios(programs, release)
    accepted = json.loads((release / "accepted.json").read_bytes())
    with stored.workspace(release) as folder:
        check_accepted(recorded_calls(release.parent), help_flags(programs, folder), source)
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
