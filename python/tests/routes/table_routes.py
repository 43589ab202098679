"""The routes by which a table reaches training. Each takes a case and its folder, and returns an `Outcome`."""
import dataclasses
import functools
import json
import os
import pathlib
import shlex
import subprocess
import warnings

import concerto_mf
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
from awkward_tables import write_csv
from concerto_mf import Factorization

PACKAGED_PROGRAM = pathlib.Path(concerto_mf.__file__).parent / "bin" / "concerto"
PROGRAM = pathlib.Path(os.environ.get("CONCERTO_PROGRAM", PACKAGED_PROGRAM)).absolute()
SECONDS = 120
LAUNCHER = [PROGRAM.with_name("concerto-launch"), "--nproc-per-node=2", "--rendezvous=127.0.0.1:0", "--bind=none",
            "--devices=none", "--max-restarts=0", "--die-with-parent", "--"]
BAD_INPUT = 2
ALL_ITEMS = 1000
BASELINES = ("popularity", "recent_popularity", "item_to_item")
COUNTS = ("users_evaluated", "unknown_users")
# A tiny table fits under any limit that the program can run with. But the need for memory is estimated from the
# number of lines, so blank lines at the end make it spill.
MEMORY_LIMIT, BLANK_LINES = 64_000_000, 400_000
# Workers divide a file only if it has at least 1 MiB. With this in the middle, each gets half of the interactions.
GAP = b"\n" * 2**20


@dataclasses.dataclass
class Outcome:
    rejection: str | None = None
    failure: str | None = None  # Something that is wrong whatever the other routes do, such as a crash.
    ids: dict = dataclasses.field(default_factory=dict)  # The ids of "user" and "item", as the results spell them.
    scores: dict = dataclasses.field(default_factory=dict)  # The score of each (user, item) in the complete lists.
    metrics: dict = dataclasses.field(default_factory=dict)
    warnings: list = dataclasses.field(default_factory=list)


class RejectionError(Exception):
    """The product refused the table or the settings in an orderly way."""


def write_files(case, folder):
    write_csv(case.table, folder / "log.csv")
    pq.write_table(case.table, folder / "log.parquet", row_group_size=100)
    if case.catalog is not None:
        write_csv(case.catalog, folder / "catalog.csv")
        pq.write_table(case.catalog, folder / "catalog.parquet")


def run(folder, *words):
    """Runs a program and returns the events in its log. The file commands.log records the call."""
    done = subprocess.run(words, cwd=folder, env=os.environ | {"CONCERTO_LOG_FORMAT": "json"}, capture_output=True,
                          encoding="utf-8", errors="replace", timeout=SECONDS)
    with open(folder / "commands.log", "a", encoding="utf-8") as file:
        print(shlex.join(map(str, words)), done.stderr, sep="\n", file=file)
    log = [json.loads(line) for line in done.stderr.split("\n") if line.startswith("{")]
    if done.returncode != 0:
        error = next(iter(messages(log, "error")), done.stderr[-300:])
        if done.returncode == BAD_INPUT:
            raise RejectionError(error)
        raise RuntimeError(f"exit status {done.returncode}: {error}")
    return log


def messages(log, level):
    return [event["message"] for event in log if event["level"] == level]


def outcome_of(model, metrics, baselines, counts, warned):
    everything = model.recommend_frame(n=ALL_ITEMS, include_seen=True)
    lists = model.recommend_frame(n=ALL_ITEMS)
    users, items, scores = (lists[name].to_list() for name in ("user", "item", "score"))
    numbers = dict(metrics)
    if metrics:
        numbers |= {f"{name} {metric}": value for name in BASELINES
                    for metric, value in (baselines.get(name) or {}).items()}
        numbers |= {name: counts[name] for name in COUNTS}
    return Outcome(ids={side: set(everything[side].to_list()) for side in ("user", "item")},
                   scores=dict(zip(zip(users, items, strict=True), scores, strict=True)), metrics=numbers,
                   warnings=warned)


def train(case, folder, name, data, settings, launcher=(), earlier_log=()):
    if case.catalog is not None:
        settings = settings | {"data.item_features": "catalog.parquet" if data.endswith(".parquet") else "catalog.csv"}
    log = run(folder, *launcher, PROGRAM, "train", data, f"--out={name}.model", f"--report={name}.json",
              *(f"--set={key}={json.dumps(value)}" for key, value in settings.items()))
    final = json.loads((folder / f"{name}.json").read_bytes())["final"]
    return outcome_of(Factorization.open(folder / f"{name}.model", threads=1), final["metrics"], final,
                      final.get("evaluated"), messages([*earlier_log, *log], "warning"))


def command(suffix, case, folder):
    return train(case, folder, suffix, f"log.{suffix}", case.settings)


def job(case, folder):
    if not case.traits["workers share the file"]:
        return train(case, folder, "job", "log.csv", case.settings, LAUNCHER)
    lines = (folder / "log.csv").read_bytes().splitlines(keepends=True)
    lines.insert(len(lines) // 2, GAP)
    (folder / "shared.csv").write_bytes(b"".join(lines))
    outcome = train(case, folder, "job", "shared.csv", case.settings, LAUNCHER)
    if b"shared.csv with 2 workers" not in (folder / "commands.log").read_bytes():
        raise RuntimeError("the workers did not share the reading")
    return outcome


def divide_settings(case):
    """Returns the options for `prepare`, and the settings that are left for `train`."""
    settings = dict(case.settings)
    moved = {"data.missing": "--missing", "data.min_value": "--min-value", "data.min_count": "--min-count"}
    if case.traits["prepare splits"]:
        moved |= {"data.split.test": "--split", "data.split.by": "--split-by"}
    shared = {"model.objective": "--objective", "model.values": "--values", "data.events": "--events",
              "data.duplicates": "--duplicates", "compute.threads": "--threads"}
    options = {option: settings.pop(key) for key, option in moved.items() if key in settings}
    options |= {option: settings[key] for key, option in shared.items() if key in settings}
    if case.traits["prepare keeps duplicates"]:
        options["--duplicates"] = "keep"
    if "data.columns.user" in settings:
        options["--columns"] = ",".join(f"{role}={settings.pop(f'data.columns.{role}')}" for role in case.names)
    # If `train` is to merge the duplicates, it needs the times to find the newest one. With a catalog, they tell
    # how often users choose new items.
    uses_times = case.traits["prepare keeps duplicates"] or case.catalog is not None
    keeps_times = case.needs_times or bool(case.traits["time"] and uses_times)
    return [f"{option}={value}" for option, value in options.items()] + ["--keep-times"] * keeps_times, settings


def prepared(case, folder):
    options, settings = divide_settings(case)
    log = run(folder, PROGRAM, "prepare", "log.csv", "--out=log.prepared", *options)
    return train(case, folder, "prepared", "log.prepared", settings, earlier_log=log)


def spilled(case, folder):
    options, settings = divide_settings(case)
    (folder / "long.csv").write_bytes((folder / "log.csv").read_bytes() + b"\n" * BLANK_LINES)
    log = run(folder, PROGRAM, "prepare", "long.csv", "--out=long.prepared", f"--memory-limit={MEMORY_LIMIT}", *options)
    # The last attempt counts, because `prepare` starts again in memory if it lacks the room to spill.
    attempts = [line for line in messages(log, "info") if line.startswith("reading ") or "spilled to disk" in line]
    if not attempts or "spilled to disk" not in attempts[-1]:
        raise RuntimeError("the memory limit did not force spilling")
    return train(case, folder, "spilled", "long.prepared", settings, earlier_log=log)


def fit(case, data, catalog):
    settings = dict(case.settings)
    columns = {role: settings.pop(key) for role in case.names if (key := f"data.columns.{role}") in settings}
    model = Factorization(settings.pop("model.objective"), rank=settings.pop("model.rank"), columns=columns or None,
                          threads=settings.pop("compute.threads"), events=settings.pop("data.events", None),
                          settings=settings)
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        try:
            model.fit(data, item_features=None if case.catalog is None else catalog)
        except ValueError as error:
            raise RejectionError(str(error)) from error
    metrics = model.metrics_
    return outcome_of(model, metrics, metrics.baselines, metrics.counts, [str(one.message) for one in caught])


def python_path(suffix, case, folder):
    return fit(case, folder / f"log.{suffix}", folder / f"catalog.{suffix}")


def to_pandas(case, table):
    types = case.traits["pandas types"]
    if types == "Arrow":
        return table.to_pandas(types_mapper=pd.ArrowDtype)
    if types == "objects":
        return pd.DataFrame(table.to_pydict(), dtype=object)
    # pandas turns integers with nulls into floats, which would round the largest ids.
    has_huge_ids = bool({case.traits["user"], case.traits["item"]} & {"huge integers", "unsigned 64 bits"})
    if types == "nullable":
        return table.to_pandas(integer_object_nulls=True, types_mapper={
            pa.int64(): pd.Int64Dtype(), pa.uint64(): pd.UInt64Dtype(), pa.int8(): pd.Int8Dtype(),
            pa.float64(): pd.Float64Dtype(), pa.bool_(): pd.BooleanDtype(), pa.string(): pd.StringDtype()}.get)
    return table.to_pandas(integer_object_nulls=has_huge_ids)


def to_polars(case, table):
    return pl.from_arrow(table)


def python_frame(convert, case, folder):
    catalog = convert(case, case.catalog) if case.traits["catalog"] == "frame" else folder / "catalog.csv"
    return fit(case, convert(case, case.table), catalog)


ROUTES = {
    "csv": functools.partial(command, "csv"),
    "parquet": functools.partial(command, "parquet"),
    "python-csv": functools.partial(python_path, "csv"),
    "python-parquet": functools.partial(python_path, "parquet"),
    "pandas": functools.partial(python_frame, to_pandas),
    "polars": functools.partial(python_frame, to_polars),
    "prepared": prepared,
    "spilled": spilled,
    "job": job,
}


def follow(route, case, folder):
    """Returns the outcome of a route. An unexpected exception becomes a failure, so that a long run continues."""
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", concerto_mf.ConcertoWarning)  # Only those of training are compared.
            return ROUTES[route](case, folder)
    except RejectionError as error:
        return Outcome(rejection=str(error).replace(f"{folder}/", ""))
    except Exception as error:
        return Outcome(failure=f"{type(error).__name__}: {error}")
