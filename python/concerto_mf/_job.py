"""Training in other processes: the `concerto` command, alone or as several workers of `concerto-launch`."""

from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping
from typing import IO, Any, cast

from . import _engine
from ._messages import tell
from ._paths import absolute
from ._programs import environment, path_of

OnEpoch = Callable[[dict[str, Any], int], bool]

_PREFIX = "concerto-fit-"
_LINE = re.compile(r"(?:\[[^\]]*\] *)?(?:\d{4}-\S+ )?(.*)", re.DOTALL)
_EPOCH = re.compile(r"epoch (\d+)/(\d+)  ")
_METRIC = re.compile(r" (loss|rmse|mae|\w+@\d+) (\S+)")
_ERROR = re.compile(r"concerto(-launch)?: error: (.*)")


class Workspace:
    """A temporary folder, and at most one running command. Neither outlives this object or the interpreter."""

    def __init__(self) -> None:
        # In a session of its own, the guard does not get the terminal's Ctrl-C.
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
        return self._lines()

    def _lines(self) -> Iterator[str]:
        for line in self._output:
            if line.startswith(b"\0"):
                self.status, self._is_running = int(line[1:]), False
                return
            yield line.decode(errors="replace").rstrip()
        raise RuntimeError("the process that supervises the workers was killed")

    def stop(self) -> None:
        """Asks the command to end after its current epoch, and to save that epoch."""
        if not self.is_stopping:  # A second signal would kill it.
            self.is_stopping = True
            self._send("stop")

    def stop_and_wait(self) -> None:
        """Stops the command, and waits until it has saved its epoch."""
        self.stop()
        for _ in self._lines() if self._is_running else ():
            pass

    def _send(self, line: str) -> None:
        self._input.write(line.encode() + b"\n")
        self._input.flush()


def is_temporary(path: Any) -> bool:
    """Whether a setting names a file of a `Workspace`."""
    return isinstance(path, str) and os.path.basename(os.path.dirname(path)).startswith(_PREFIX)


def train(space: Workspace, data: str, settings: Mapping[str, _engine.SettingValue], workers: int, resume: bool,
          on_epoch: OnEpoch) -> dict[str, Any]:
    """Writes the model to `space.path("model")`, and returns the report."""
    report = space.path("report.json")
    own = {"output.model": space.path("model"), "output.report": report, "output.keep_seen": True}
    command = [path_of("concerto"), "train", absolute(data), *(["--resume"] if resume else [])]
    for key, value in {**settings, **own}.items():
        command += ["--set", f"{key}={json.dumps(value, ensure_ascii=False)}"]
    if workers > 1:
        devices = "auto" if settings["compute.backend"] in ("cuda", "auto") else "none"
        command = [path_of("concerto-launch"), "--nproc-per-node", str(workers), "--devices", devices,
                   "--control-file", space.path("control"), "--", *command]
    errors: list[str] = []
    warned: set[str] = set()
    last = ""
    for line in space.run(command):
        if not (message := _LINE.sub(r"\1", line.replace(data, "X") if is_temporary(data) else line, count=1)):
            continue
        last = message
        if error := _ERROR.search(message):
            errors.append(error[0])
        elif not message.startswith("warning: "):
            tell(False, message.encode())
        elif message not in warned:
            warned.add(message)
            tell(True, message.removeprefix("warning: ").encode())
        if (epoch := _EPOCH.match(message)) and not space.is_stopping and on_epoch(_epoch_of(message), int(epoch[2])):
            space.stop()
    if os.path.exists(report) and (space.status == 0 or space.is_stopping):
        with open(report, encoding="utf-8") as file:
            return cast(dict[str, Any], json.load(file))
    # The launcher, and the workers that it stops, report only the consequences of an error.
    cause = min(errors, key=lambda line: (line.startswith("concerto-launch"), "error: stopped" in line),
                default=f"training ended with status {space.status}: {last}")
    raise error_of(cause, space.status)


def error_of(line: str, status: int) -> Exception:
    """Converts the error line of a command to the exception that the engine would raise in this process."""
    message = _ERROR.sub(r"\2", line).replace("pass --resume", "pass resume=True")
    if re.search(r"needs about .* but |not enough memory", message):
        return MemoryError(message)
    return ValueError(message) if status == 2 or "training diverged" in message else RuntimeError(message)


def _epoch_of(line: str) -> dict[str, Any]:
    """Reads the figures of an epoch from its line in the log."""
    test, _, validation = line.partition("  validation:")
    figures = {name: float(value) for name, value in _METRIC.findall(test)}
    duration = line.split("  ")[1].split()
    units = {"ms": 0.001, "s": 1, "min": 60, "h": 3600}
    seconds = sum(float(count) * units[unit] for count, unit in zip(duration[::2], duration[1::2], strict=True))
    return {"epoch": int(line.split()[1].partition("/")[0]), "seconds": seconds,
            "loss": figures.pop("loss", None), "test": figures,
            "validation": {name: float(value) for name, value in _METRIC.findall(validation)}}
