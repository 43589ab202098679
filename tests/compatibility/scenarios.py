"""Plays a scenario: a list of steps that run in one folder, each of which gives an answer in JSON.

A step is an object with one of these fields:

- "run": a call, which runs to its end. The answer has its exit status and, if the step has "read", its output.
- "start": a call, which goes on in the background once a file matches the pattern "until". Without a pattern it is a
  server, which must report its address and become healthy.
- "request": the target of an HTTP request to the server that was started last. "body", "method", "headers" and "token"
  (the file that holds it) are optional. A request with a body is a POST. "write_token" names a file in which to save
  the token that a write returns, and "after" names such a file for a read.
- "scrape": the names of metrics. The step waits until the training run that was started last serves all of them.
- "stop": the name of a signal for the program that was started last. The answer has its exit status.
"""
import csv
import http.client
import json
import os
import pathlib
import re
import signal
import subprocess
import time
from collections.abc import Callable

import answers
import matching
import renamed
from answers import Json

Step = dict[str, Json]
DATABASE = "DATABASE_URL"  # This word of a call is replaced like the name of a program.


def read_table(lines: list[str], separator: str) -> Json:
    """Reads lines `query item score` or `item score` as one ranking for each query."""
    rankings: dict[str, list[Json]] = {}
    for *query, item, score in csv.reader(lines, delimiter=separator):
        rankings.setdefault("".join(query), []).append({"item": item, "score": float(score)})
    return rankings


def read_records(text: str) -> Json:
    """Reads a CSV file with a header as user -> the rows of that user. Cells from 0 to 1 are read as metrics."""
    records: dict[str, list[Json]] = {}
    for row in csv.DictReader(text.splitlines()):
        records.setdefault(row.pop("user"), []).append(
            {name: float(cell) if re.fullmatch(r"[01](\.\d+)?", cell) else cell for name, cell in row.items()})
    return records


def read_routes(text: str) -> Json:
    """Reads an OpenAPI description as route -> method -> True."""
    return {route: dict.fromkeys(methods, True) for route, methods in json.loads(text)["paths"].items()}


def read_series(text: str) -> Json:
    """Reads Prometheus metrics as name -> its type and the names of its labels."""
    return {name: {"type": kind, "labels": {
                label: True for labels in re.findall(rf"^{name}(?:_bucket)?\{{(.*)\}}", text, re.MULTILINE)
                for label in re.findall(r'(\w+)="', labels)}}
            for name, kind in re.findall(r"^# TYPE (\S+) (\S+)$", text, re.MULTILINE)}


READERS: dict[str, Callable[[str], Json]] = {
    "json": json.loads,
    "json lines": lambda text: [json.loads(line) for line in text.splitlines()],
    "tsv": lambda text: read_table(text.splitlines(), "\t"),
    "csv": lambda text: read_table(text.splitlines(), ","),
    "records": read_records,
    "rows": answers.read_rows,
    "words": lambda text: dict.fromkeys(re.findall(r"[\w.:-]+", text), True),
    "events": lambda text: {record["event"]: record for record in map(json.loads, text.splitlines())},
    "metrics": lambda text: dict(re.findall(r"^# TYPE (\S+) (\S+)$", text, re.MULTILINE)),
    "series": read_series,
    "routes": read_routes,
}


class Player:
    """Plays steps, and ends the programs that they leave running."""

    def __init__(self, programs: answers.Programs, folder: pathlib.Path) -> None:
        self.programs = programs
        self.folder = folder
        self.started: list[subprocess.Popen[bytes]] = []
        self.port = 0
        (folder / "control").mkdir(mode=0o700)
        self.variables = {"CONCERTO_CONTROL_DIR": str(folder / "control")}  # Other jobs on the machine stay unseen.
        # Rounding can change which negatives softmax draws, and so move the loss of a tiny model by more than 1 %.
        if "avx512f" in pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8"):
            self.variables["CONCERTO_INSTRUCTION_SET"] = "avx2"
        self.errors = ""  # What the last call wrote to standard error, to explain a failure.

    def __enter__(self) -> "Player":
        return self

    def __exit__(self, *_: object) -> None:
        for process in reversed(self.started):
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def play(self, step: Step) -> Json:
        self.errors = ""
        actions = {"run": self.run, "start": self.start, "request": self.request, "scrape": self.scrape,
                   "stop": self.stop}
        return next(action for name, action in actions.items() if name in step)(step)

    def run(self, step: Step) -> Json:
        """The output is that of the program, or the content of "file". With "log", standard error is added to it."""
        finished = answers.run(self.programs, step["run"], self.folder, self.variables | step.get("variables", {}))
        self.errors = finished.stderr
        answer: Json = {"status": finished.returncode}
        if "read" in step:
            try:
                text = (self.folder / step["file"]).read_text(encoding="utf-8") if "file" in step else finished.stdout
                answer["output"] = READERS[step["read"]](text + (finished.stderr if step.get("log") else ""))
            except (OSError, ValueError) as error:
                answer["unreadable"] = str(error)
        return answer

    def start(self, step: Step) -> Json:
        log = self.folder / f"started-{len(self.started)}.log"
        with log.open("wb") as output:
            process = subprocess.Popen(answers.with_paths(self.programs, step["start"]), cwd=self.folder,
                                       env=answers.environment(self.variables), stdin=subprocess.DEVNULL, stdout=output,
                                       stderr=output, start_new_session=True)
        self.started.append(process)
        deadline = time.monotonic() + answers.SECONDS
        while not (any(self.folder.glob(step["until"])) if "until" in step else self.is_serving(log)):
            assert process.poll() is None and time.monotonic() < deadline, log.read_text(encoding="utf-8")
            time.sleep(0.02)
        return {}

    def is_serving(self, log: pathlib.Path) -> bool:
        address = re.search(rb"listening at http://[\w.]+:(\d+)\D", log.read_bytes())
        if address is None:
            return False
        self.port = int(address[1])
        return bool(self.request({"request": "/health"})["status"] == 200)

    def request(self, step: Step) -> Json:
        """The body of the response is read as the step says, or else as JSON if it has that type."""
        headers = dict(step.get("headers", {}))
        if "token" in step:
            headers["Authorization"] = "Bearer " + (self.folder / step["token"]).read_text(encoding="ascii").strip()
        target = step["request"]
        if "after" in step:
            target += "&after=" + (self.folder / step["after"]).read_text(encoding="ascii")
        body = step.get("body")
        if body is not None and not isinstance(body, str):
            body = json.dumps(body)
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=answers.SECONDS)
        try:
            connection.request(step.get("method", "GET" if body is None else "POST"), target, body, headers)
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        answer: Json = {"status": response.status, "type": response.headers.get_content_type()}
        if "read" in step or answer["type"] == "application/json":
            answer["output"] = READERS[step.get("read", "json")](text)
        if "write_token" in step:
            (self.folder / step["write_token"]).write_text(answer["output"]["token"], encoding="ascii")
        return answer

    def scrape(self, step: Step) -> Json:
        log = self.folder / f"started-{len(self.started) - 1}.log"
        deadline = time.monotonic() + answers.SECONDS
        found: Json = {}
        while not found.keys() >= set(step["scrape"]) and time.monotonic() < deadline:
            if address := re.search(rb"http://127.0.0.1:(\d+)/", log.read_bytes()):
                self.port = int(address[1])
                found |= self.request(step | {"request": "/metrics", "read": "series"})["output"]
            time.sleep(0.05)
        return {"output": found}

    def stop(self, step: Step) -> Json:
        process = self.started[-1]
        process.send_signal(signal.Signals[step["stop"]])
        status = process.wait(answers.SECONDS)
        self.started.pop()
        self.errors = (self.folder / f"started-{len(self.started)}.log").read_text(encoding="utf-8")
        return {"status": status}


def first_mismatch(programs: answers.Programs, recorded: list[list[Json]], folder: pathlib.Path) -> str:
    """Plays recorded pairs [step, answer], and describes the first step that answers differently. "" if none does."""
    with Player(programs, folder) as player:
        for step, kept in renamed.current(recorded):
            answer = player.play(step)
            # The releases ended a stopped training with status 0 if it wrote the first model. The changelog says so.
            is_stopped = kept == {"status": 0} and "stop" in step and "the run did not finish" in player.errors
            problems = [problem for problem in matching.mismatches({"status": 4} if is_stopped else kept, answer)
                        if not renamed.REMOVED_FIELDS.search(problem.removesuffix(" is missing"))]
            if problems:
                return "\n".join([json.dumps(step), *problems, player.errors])
    return ""
