"""Trains in other processes, by running the `concerto` command alone or as several workers of `concerto-launch`."""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import IO, Any, cast

from . import _engine
from ._inputs.paths import absolute
from ._messages import exception, tell
from ._programs import environment, path_of

OnEpoch = Callable[[dict[str, Any], int], bool]

_PREFIX = "concerto-fit-"
_NOT_MEASURED: dict[str, Any] = {"loss": None, "test": {}, "validation": {}}


class Workspace:
    """A temporary folder, and at most one running command. Both end with the `with` block or the interpreter."""

    def __init__(self) -> None:
        # The guard process (_guard.py) has a session of its own, so that it does not get the terminal's Ctrl-C.
        self._guard = subprocess.Popen(
            [sys.executable, "-I", "-S", os.path.join(os.path.dirname(__file__), "_guard.py"), str(os.getpid()),
             tempfile.gettempdir(), _PREFIX],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True, env=environment())
        self._input, self._output = cast(IO[bytes], self._guard.stdin), cast(IO[bytes], self._guard.stdout)
        self._folder = ""
        self._is_running = self.is_stopping = False
        self.status = 0

    def __enter__(self) -> Workspace:
        return self

    def __exit__(self, *reason: object) -> None:
        self._guard.terminate()
        with contextlib.suppress(BrokenPipeError):
            self._input.close()
        self._output.close()
        self._guard.wait()

    def path(self, name: str) -> str:
        """Returns the path of a file in the folder."""
        if not self._folder:
            if not (line := self._output.readline()):
                raise RuntimeError(f"cannot create a temporary folder in {tempfile.gettempdir()}; set TMPDIR")
            self._folder = json.loads(line)
        return os.path.join(self._folder, name)

    def run(self, command: list[str]) -> Iterator[str]:
        """Yields the lines of a command's log, and then sets `status`."""
        self._send(json.dumps(command))
        self._is_running = True
        return self._read_log()

    def _read_log(self) -> Iterator[str]:
        for line in self._output:
            if line.startswith(b"\0"):
                self.status, self._is_running = int(line[1:]), False
                return
            yield line.decode(errors="replace").rstrip()
        raise RuntimeError("the process that supervises the workers was killed")

    def stop(self) -> None:
        """Asks the command to end after its current epoch, and to save that epoch."""
        if not self.is_stopping:  # A second signal would kill the command.
            self.is_stopping = True
            self._send("stop")

    def stop_and_wait(self) -> None:
        """Stops the command, and waits until it has saved its epoch."""
        self.stop()
        for _ in self._read_log() if self._is_running else ():
            pass

    def _send(self, line: str) -> None:
        self._input.write(line.encode() + b"\n")
        self._input.flush()


def is_temporary(path: Any) -> bool:
    """Whether a setting's value is a file in a `Workspace`, or the path of an in-memory table of features."""
    return isinstance(path, str) and (os.path.basename(os.path.dirname(path)).startswith(_PREFIX)
                                      or path.startswith(("<item_features", "<user_features")))


def train(space: Workspace, data: str, settings: Mapping[str, _engine.SettingValue], workers: int, resume: bool,
          on_epoch: OnEpoch) -> dict[str, Any]:
    """Writes a model in `space`, and returns the report, which says where it is."""
    report = space.path("report.json")
    own = {"output.model": space.path("model"), "output.report": report, "output.keep_seen": True}
    command = [path_of("concerto"), "train", absolute(data), *(["--resume"] if resume else [])]
    for key, value in {**settings, **own}.items():
        command += ["--set", f"{key}={json.dumps(value, ensure_ascii=False)}"]
    if workers > 1:
        devices = "auto" if settings.get("compute.backend", "auto") in ("cuda", "cuda:0", "auto") else "none"
        command = [path_of("concerto-launch"), "--nproc-per-node", str(workers), "--devices", devices,
                   "--control-file", space.path("control"), "--", *command]
    errors, last = [], ""
    warned: set[str] = set()
    for line in filter(None, space.run(command)):
        last = line.replace(json.dumps(data, ensure_ascii=False)[1:-1], "X") if is_temporary(data) else line
        event = parse_event(last)
        if event["level"] == "error":
            errors.append(last)
        elif event["level"] == "info" or event["program"] != "concerto":
            tell(False, format_event(event).encode())
        elif event["message"] not in warned:
            warned.add(event["message"])
            tell(True, event["message"].encode())
        if event["event"] == "epoch" and not space.is_stopping and on_epoch(_NOT_MEASURED | event, event["epochs"]):
            space.stop()
    if os.path.exists(report) and (space.status == 0 or space.is_stopping):
        with open(report, encoding="utf-8") as file:
            return cast(dict[str, Any], json.load(file))
    raise error_from_log([*errors, last], space.status)


def parse_event(line: str) -> dict[str, Any]:
    """Parses a line of a JSON log. Any other line, such as a crash message, becomes an event of the kind "output"."""
    event = {"level": "info", "program": "", "event": "output", "message": line}
    with contextlib.suppress(ValueError, TypeError):
        return dict(event, **json.loads(line))
    return event


def format_event(event: dict[str, Any]) -> str:
    """Formats an event as a line of the text log, without the worker's rank and the time."""
    is_named = event["level"] == "error" or (event["program"], event["event"]) == ("concerto-launch", "log")
    message = "  | " + format_event(parse_event(event["quoted"])) if "quoted" in event else event["message"]
    return ": ".join([event["program"]] * is_named + [event["level"]] * (event["level"] != "info") + [message])


def error_from_log(log: Iterable[str], status: int) -> Exception:
    """Finds the cause of a failure in a log, and returns the exception that the engine would raise in this process."""
    events = [parse_event(parse_event(line).get("quoted", line)) for line in log if line]
    last = events[-1]["message"] if events else "no message"
    # Prefer a worker's error, because the launcher reports only its consequences. Errors with the codes in `doubt` may
    # also be consequences, so they come last, in that order.
    doubt = {"bad_input": 1, "io": 2, "cancelled": 3}
    cause = min((event for event in events if event["level"] == "error"),
                key=lambda one: (one["program"] != "concerto", doubt.get(one.get("code", ""), 0)),
                default={"message": f"the command ended with status {status}: {last}"})
    reason = cause.get("reason", "other")
    kind = (MemoryError if cause.get("code") == "out_of_memory"
            else ValueError if status == 2 or reason == "diverged" else RuntimeError)
    return exception(kind, cause["message"].replace("pass --resume", "pass resume=True").encode(), reason)
