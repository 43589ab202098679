"""Jobs on one machine whose ranks can be signalled, and whose lines are timed as they come."""
import contextlib
import json
import os
import pathlib
import re
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import Any

RANKS = 4
PATIENCE = 120.0


class TrialError(Exception):
    """A job has not done what it promises."""


def processes_in(folder: pathlib.Path) -> list[int]:
    """By their working directory: over minutes, numbers of processes are used again."""
    found = []
    for entry in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (entry / "cwd").samefile(folder):
                found.append(int(entry.name))
    return found


class Job:
    """A launcher that trains in `folder` as its run.toml says. Times are those of time.monotonic()."""

    def __init__(self, programs: pathlib.Path, folder: pathlib.Path, options: list[str], settings: list[str]) -> None:
        self.folder = folder
        self.lines: list[tuple[float, str]] = []
        train = [str(programs / "concerto"), "train", "run.toml", *(w for one in settings for w in ("--set", one))]
        self.process = subprocess.Popen(
            [str(programs / "concerto-launch"), "--job", folder.name, *options, "--",
             "sh", "-c", 'echo $$ >> pids.$CONCERTO_RANK; exec "$@"', "sh", *train],
            cwd=folder, text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def _read(self) -> None:
        for line in self.process.stdout or ():
            self.lines.append((time.monotonic(), line))

    def failure(self, what: str) -> TrialError:
        said = [line for _, line in self.lines[:-1] if "updates/s" not in line]
        said += [line for _, line in self.lines[-1:]]
        return TrialError(f"{self.folder.name}: {what}\n" + "".join(said[-40:]))

    def time_of(self, pattern: str, since: float = 0.0, count: int = 1) -> float:
        """When the last of so many lines came; waits for them."""
        until = time.monotonic() + PATIENCE
        while True:
            is_over = not self.reader.is_alive() or time.monotonic() > until
            times = [when for when, line in self.lines if when >= since and re.search(pattern, line)]
            if len(times) >= count:
                return times[count - 1]
            if is_over:
                raise self.failure(f"no line has {pattern!r}")
            time.sleep(0.05)

    def signal(self, rank: int, number: int) -> bool:
        """False where the rank has no process now."""
        process = int((self.folder / f"pids.{rank}").read_text().split()[-1])
        with contextlib.suppress(ProcessLookupError):
            if process in processes_in(self.folder):
                os.kill(process, number)
                return True
        return False

    def ends_within(self, seconds: float) -> bool:
        self.reader.join(max(seconds, 0.0))
        return not self.reader.is_alive()

    def report(self, status: int = 0) -> dict[str, Any]:
        """Waits for the end, which must be a good one that leaves no process."""
        while not self.ends_within(1.0):
            if time.monotonic() > self.lines[-1][0] + PATIENCE:
                raise self.failure("it hangs")
        if self.process.wait() != status:
            raise self.failure(f"status {self.process.returncode}")
        until = time.monotonic() + 10  # for a launcher that has joined
        while orphans := processes_in(self.folder):
            if time.monotonic() > until:
                raise self.failure(f"processes {orphans} are left")
            time.sleep(0.05)
        report: dict[str, Any] = json.loads((self.folder / "report.json").read_text())
        return report

    def stop(self) -> dict[str, Any]:
        self.process.terminate()
        return self.report(status=4)


@contextlib.contextmanager
def running(job: Job) -> Iterator[Job]:
    try:
        yield job
    finally:
        job.process.kill()  # its child ends the ranks
        job.ends_within(PATIENCE)
        job.process.wait()
