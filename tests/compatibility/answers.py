"""What a Concerto program answers to a call, in a form that can be kept as JSON and compared between releases."""
import hashlib
import json
import os
import pathlib
import re
import shutil
import struct
import subprocess
import typing

Json = typing.Any
Programs = dict[str, str]  # "concerto" and "concerto-launch" -> where they are
SECONDS = 120
METRIC_SHARE = 0.002  # that metrics may differ by
SCORE = 1e-4  # that scores may differ by, and lists where scores are no further apart

# What surrounds a test is not part of a call.
FOREIGN = ("SLURM_", "CONCERTO_", "JOB_COMPLETION_INDEX", "CUDA_VISIBLE_DEVICES")


def with_paths(programs: Programs, call: list[str]) -> list[str]:
    """Replaces the words "concerto" and "concerto-launch" by the paths of these programs."""
    return [programs.get(word, word) for word in call]


def environment(variables: dict[str, str]) -> dict[str, str]:
    return {name: value for name, value in os.environ.items() if not name.startswith(FOREIGN)} | variables


def run(programs: Programs, call: list[str], folder: pathlib.Path,
        variables: dict[str, str] | None = None) -> subprocess.CompletedProcess[str]:
    """Runs a call in `folder`, with `variables` added to its environment."""
    return subprocess.run(with_paths(programs, call), cwd=folder, env=environment(variables or {}),
                          stdin=subprocess.DEVNULL, capture_output=True, encoding="utf-8", timeout=SECONDS, check=False)


def run_well(programs: Programs, call: list[str], folder: pathlib.Path) -> str:
    finished = run(programs, call, folder)
    assert finished.returncode == 0, f"{call}: {finished.stderr}"
    return finished.stdout


def read_lists(text: str) -> Json:
    """Lines of `recommend` and `similar`, either format: id -> [[item, score], ...]."""
    lists: dict[str, list[list[Json]]] = {}
    for line in text.splitlines():
        if line.startswith("{"):
            answer = json.loads(line)
            lists[answer["id"]] = [[one["item"], one["score"]] for one in answer["items"]]
        else:
            query, item, score = line.split("\t")
            lists.setdefault(query, []).append([item, float(score)])
    return lists


def read_rows(text: str) -> Json:
    """Rows of `inspect`: name -> value of a key, or first number; the words beside it are for people and may change."""
    rows = {}
    for line in text.splitlines():
        name, _, value = re.sub(r"  +", "\t", line.strip()).partition("\t")
        number = re.search(r"(?<![\w.])\d[\w.+-]*", value)
        if "." in name and value:  # Release 0.2.0 prints no space between its longest key and the value.
            rows[name] = value
        elif number and name not in ("model", "prepared data", "factor bytes", "trained"):
            rows[name] = number[0]
    return rows


def digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:32]


def packed(values: list[str]) -> bytes:
    return struct.pack(f"<{len(values)}f", *map(float, values))


def read_export(path: pathlib.Path) -> Json:
    """Of an export in any format: name of the array or list of ids -> digest of its 32-bit values or its text."""
    found = {}
    if path.is_file():
        content = path.read_bytes()
        begin = 8 + struct.unpack("<Q", content[:8])[0]
        for name, array in json.loads(content[8:begin]).items():
            if name != "__metadata__":
                first, last = array["data_offsets"]
                found[name] = digest(content[begin + first:begin + last])
        for name in ("user_ids", "item_ids"):
            found[name] = digest(pathlib.Path(f"{path}.{name}.txt").read_bytes())
        return found
    for file in path.iterdir():
        content = file.read_bytes()
        if file.suffix == ".npy":
            found[file.stem] = digest(content[10 + struct.unpack("<H", content[8:10])[0]:])
        elif file.stem.endswith("_ids"):
            found[file.stem] = digest(content)
        elif file.stem != "mean":
            lines = content.decode().splitlines()
            found[file.stem] = digest(b"".join(packed(line.split("\t")[1:]) for line in lines))
    return found


def report(programs: Programs, call: list[str], folder: pathlib.Path) -> Json:
    """What a call reports, to "report.json"."""
    run_well(programs, call, folder)
    return json.loads((folder / "report.json").read_text(encoding="utf-8"))


def answer(programs: Programs, command: list[str], folder: pathlib.Path) -> Json:
    """The answer to a command of the program. `export` writes to "exported", `train` and `evaluate` report."""
    call = ["concerto", *command]
    if command[0] in ("train", "evaluate"):
        final = report(programs, call, folder)["final"]
        measured = {part: final[part] for part in ("metrics", "popularity", "evaluated") if part in final}
        return {**measured, "loss": {"loss": final["loss"]}} if final.get("loss") else measured
    if command[0] == "export":
        run_well(programs, call, folder)
        exported = read_export(folder / "exported")
        (shutil.rmtree if (folder / "exported").is_dir() else os.remove)(folder / "exported")
        return exported
    shown = run_well(programs, call, folder)
    return read_rows(shown) if command[0] == "inspect" else read_lists(shown)


def refusal(programs: Programs, call: list[str], folder: pathlib.Path) -> str:
    """A call in which all is right but for a file called "absent": "" if just that is what the program says."""
    finished = run(programs, call, folder)
    if finished.returncode == 2 and "absent" in finished.stderr:
        return ""
    return f"{' '.join(call)}: exit status {finished.returncode}, {finished.stderr.strip()}"


def lacking(kept: Json, now: Json, path: str = "") -> list[str]:
    """Places in a kept report that the present one lacks, or has with another type. Values may be null in either, and a
    list may be empty."""
    if isinstance(kept, dict) and isinstance(now, dict):
        return [place for name, value in kept.items()
                for place in (lacking(value, now[name], f"{path}.{name}") if name in now else [f"{path}.{name}"])]
    if isinstance(kept, list) and isinstance(now, list):
        return lacking(kept[0], now[0], f"{path}[]") if kept and now else []
    are_numbers = all(isinstance(value, (int, float)) and not isinstance(value, bool) for value in (kept, now))
    return [] if kept is None or now is None or are_numbers or type(kept) is type(now) else [path]


def near(one: float, other: float, share: float, least: float = 0.0) -> bool:
    return abs(one - other) <= max(share * max(abs(one), abs(other)), least)


def other_list(kept: list[list[Json]], now: list[list[Json]]) -> str:
    """What is wrong with a list: "" if scores agree place by place, and items but where scores are no further apart."""
    if len(kept) != len(now):
        return f"{len(now)} places, not {len(kept)}"
    scores: dict[str, float] = dict(map(tuple, kept))
    for place, ((item, score), (new_item, new_score)) in enumerate(zip(kept, now, strict=True)):
        if not near(score, new_score, SCORE, SCORE):
            return f"place {place}: {new_score}, not {score}"
        kept_score = scores[new_item] if new_item in scores else kept[-1][1]
        if item != new_item and not near(kept_score, new_score, SCORE, SCORE):
            return f"place {place}: {new_item}, not {item}"
    return ""


def difference(command: str, kept: Json, now: Json) -> str:
    """What of a kept answer is not in the present one: "" if all is. More may be there."""
    for name, value in kept.items():
        if name not in now:
            return f"{name} is missing"
        if command in ("recommend", "similar"):
            problem = other_list(value, now[name])
        elif command in ("train", "evaluate") and name != "evaluated":
            far = [metric for metric, number in value.items()
                   if not near(number, now[name].get(metric, float("inf")), METRIC_SHARE)]
            problem = f"{', '.join(far)}: {now[name]}, not {value}" if far else ""
        elif isinstance(value, dict):
            problem = difference("", value, now[name])
        else:
            problem = "" if value == now[name] else f"{now[name]}, not {value}"
        if problem:
            return f"{name}: {problem}"
    return ""
