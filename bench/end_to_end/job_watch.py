"""Samples the memory of a job's workers, and the disk space of its prepared data, while it runs."""
import contextlib
import itertools
import pathlib
import threading

PROCESSES = pathlib.Path("/proc")


def descendants(process: int) -> list[int]:
    found: list[int] = []
    with contextlib.suppress(OSError):  # It has just ended.
        for path in PROCESSES.glob(f"{process}/task/*/children"):
            found += map(int, path.read_text().split())
    return found + [other for child in found for other in descendants(child)]


class JobWatch:
    """`peaks` has the peak resident memory by rank. `stored` has the bytes of each complete prepared directory."""

    def __init__(self, launcher: int, folder: pathlib.Path) -> None:
        self.launcher, self.folder = launcher, folder
        self.peaks: dict[int, int] = {}
        self.stored: dict[pathlib.Path, int] = {}
        self.is_over = threading.Event()
        self.thread = threading.Thread(target=self.watch, daemon=True)
        self.thread.start()

    def stop(self) -> None:
        self.is_over.set()
        self.thread.join()

    def watch(self) -> None:
        workers: list[int] = []
        for turn in itertools.count():
            if self.is_over.wait(0.1):
                return
            if turn % 20 == 5:  # The search takes long, because each thread has its own children.
                workers = descendants(self.launcher)
            for worker in workers:
                with contextlib.suppress(OSError, IndexError):
                    variables = (PROCESSES / f"{worker}/environ").read_bytes()
                    rank = int(variables.split(b"CONCERTO_RANK=")[1].split(b"\0")[0])
                    status = (PROCESSES / f"{worker}/status").read_text()
                    self.peaks[rank] = 1024 * int(status.split("VmHWM:")[1].split()[0])
            with contextlib.suppress(OSError):
                for path in {*self.folder.glob("machine-*/.concerto-data-*/prepared")} - {*self.stored}:
                    self.stored[path] = sum(one.stat().st_size for one in path.parent.rglob("*") if one.is_file())
