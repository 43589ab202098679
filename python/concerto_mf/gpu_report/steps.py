"""Runs the commands of a step within a time limit, and records the outcome. bench/gpu-check uses this module too."""

import contextlib
import ctypes
import dataclasses
import os
import pathlib
import shlex
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

Word = str | int | pathlib.Path

GRACE_S = 3  # The time from SIGTERM to SIGKILL.
PROGRESS_S = 15
TAIL_LINES = 30
PR_SET_PDEATHSIG = 1


class StepError(Exception):
    """A step cannot continue. The message is shown in the report."""

    def __init__(self, reason: str, status: str = "failed") -> None:
        super().__init__(reason)
        self.status = status


def start(command: Sequence[Word], environment: Mapping[str, str], output: int) -> subprocess.Popen[bytes]:
    """Start a command in its own process group. The kernel kills the command if this process is killed."""
    prctl = ctypes.CDLL(None).prctl
    return subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                            env=environment, start_new_session=True,
                            preexec_fn=lambda: prctl(PR_SET_PDEATHSIG, signal.SIGKILL))


def end_group(process: subprocess.Popen[bytes]) -> None:
    """End a process and its group. A process that is stuck in the driver may never end, so each wait is limited."""
    for number in (signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
            os.killpg(process.pid, number)
            process.wait(GRACE_S)


@dataclasses.dataclass
class Step:
    """One step and its results so far. `on_change` is called whenever there is something new to show or save."""

    name: str
    limit_s: float
    on_change: Callable[["Step"], None] = lambda _step: None
    status: str = "not started"
    begin: float = 0.0
    seconds: float = 0.0
    command: list[str] = dataclasses.field(default_factory=list)  # The latest command.
    tail: list[str] = dataclasses.field(default_factory=list)  # The last lines of its output.
    rows: list[dict[str, Any]] = dataclasses.field(default_factory=list)
    problems: list[str] = dataclasses.field(default_factory=list)
    notes: list[str] = dataclasses.field(default_factory=list)

    def attempt(self, action: Callable[["Step"], None]) -> None:
        """Run the step, and record expected errors as its problems. An interruption is passed on to the caller."""
        self.begin = time.monotonic()
        self._change("running")
        status = "interrupted"
        try:
            action(self)
            status = "failed" if self.problems else "passed"
        except StepError as error:
            status = error.status
            self.problems.append(str(error))
        except (OSError, ValueError, LookupError, TypeError) as error:
            status = "failed"
            self.problems.append(f"cannot read the result: {error!r}")
        finally:
            self._change(status)

    def run(self, command: Sequence[Word], environment: Mapping[str, str] = os.environ) -> str:
        """Return the output of a command, or raise StepError. All commands of a step share its time limit."""
        self.command, self.tail = [str(word) for word in command], []
        self._change("running")
        with tempfile.TemporaryFile() as output:
            try:
                process = start(command, environment, output.fileno())
            except OSError as error:
                raise StepError(f"cannot run {command[0]}: {error.strerror}") from error
            try:
                while True:
                    left = self.begin + self.limit_s - time.monotonic()
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        process.wait(max(0, min(left, PROGRESS_S)))
                    text = os.pread(output.fileno(), os.fstat(output.fileno()).st_size, 0).decode(errors="replace")
                    self.tail = text.splitlines()[-TAIL_LINES:]
                    if process.returncode is not None:
                        break
                    if left <= PROGRESS_S:
                        raise StepError(f"stopped after {self.limit_s:.0f} s", "timed out")
                    self._change("running")
            finally:
                end_group(process)
        if (code := process.returncode) != 0:
            raise StepError(f"exit status {code}" if code > 0 else f"signal {-code} ({signal.strsignal(-code)})")
        return text

    def details(self) -> list[str]:
        """Return the latest command and its last output, in Markdown."""
        return ["", f"### {self.name}", "", "```", shlex.join(self.command), *self.tail, "```"] if self.command else []

    def _change(self, status: str) -> None:
        self.status, self.seconds = status, time.monotonic() - self.begin
        self.on_change(self)


def table(heads: list[str], rows: list[list[str]]) -> list[str]:
    """Return the lines of a Markdown table, or none if there are no rows."""
    def line(cells: list[str]) -> str:
        return "| " + " | ".join(" ".join(cell.split()).replace("|", "\\|") for cell in cells) + " |"

    return ["", line(heads), line(["---"] * len(heads)), *map(line, rows)] if rows else []
