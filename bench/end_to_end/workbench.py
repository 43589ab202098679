"""What the suites work with: programs, folders, data, and how often each program runs."""
import dataclasses
import gzip
import pathlib
import shutil
import sys

from peers import environment, requirement
from programs import Concerto, Libmf, PythonJobs
from skip import Skip


@dataclasses.dataclass
class Bench:
    """None stands for what was not given."""

    concerto: Concerto
    libmf: Libmf | None
    peers_python: str | None
    wheel: pathlib.Path | None
    data: pathlib.Path
    work: pathlib.Path
    rounds: int
    threads: int
    scale: float
    baseline: Concerto | None = None
    skipped: list[dict[str, str]] = dataclasses.field(default_factory=list)

    def skip(self, suite: str, reason: Skip) -> None:
        """Says that a suite, or a part of it, was left out."""
        self.skipped.append({"suite": suite, "reason": str(reason)})
        print(f"SKIPPED: {suite}: {reason}", file=sys.stderr)

    def need_libmf(self) -> Libmf:
        if self.libmf is None:
            raise Skip("LIBMF is missing; pass --libmf PATH of mf-train")
        return self.libmf

    def need_jobs(self, *modules: str, script: str = "numpy_jobs.py") -> PythonJobs:
        """Jobs by the Python of --peers-python, or else by the one that runs this."""
        jobs = PythonJobs(self.peers_python or sys.executable, self.threads, script)
        if not jobs.has("numpy", *modules):
            raise Skip(f"a Python with numpy {' '.join(modules)} is missing; pass --peers-python PATH")
        return jobs

    def peer_jobs(self, peer: str, script: str) -> PythonJobs:
        """Jobs by a Python that has this peer, in an environment of its own."""
        python = environment(self.work / "peers" / peer, [requirement(peer)], [peer])
        return PythonJobs(python, self.threads, script)

    def plain(self, name: str) -> pathlib.Path:
        """A data file, unpacked in the work folder (peers read plain text)."""
        source = self.data / name
        if not source.exists():
            raise Skip(f"data file {name} is missing; pass --data FOLDER")
        if source.suffix != ".gz":
            return source
        unpacked = self.work / name.removesuffix(".gz").replace("/", "-")
        if not unpacked.exists():
            with gzip.open(source, "rb") as packed, open(unpacked, "wb") as out:
                shutil.copyfileobj(packed, out)
        return unpacked

    def synthetic(self, implicit: bool) -> pathlib.Path:
        """About 9 million training entries, 100,000 x 10,000, Zipf popularity; made once."""
        return self.generated("synthetic", 100_000, 10_000, 10_060_000, implicit)

    def netflix_shaped(self, implicit: bool) -> pathlib.Path:
        """The same with 90 million, and as many users and items as the Netflix Prize had."""
        return self.generated("netflix", 480_189, 17_770, 100_000_000, implicit)

    def sparse(self) -> pathlib.Path:
        """36 million clicks of 4 million users on 500,000 items: short rows, and neither matrix fits in a cache."""
        return self.generated("sparse", 4_000_000, 500_000, 40_000_000, True)

    def generated(self, name: str, users: int, items: int, entries: int, implicit: bool) -> pathlib.Path:
        kind = "implicit" if implicit else "explicit"
        folder = self.work / f"{name}-{kind}-{self.scale:g}"
        if not (folder / "train.txt").exists():
            shutil.rmtree(folder, ignore_errors=True)
            counts = {"--users": int(users * self.scale), "--items": int(items * self.scale**0.5),
                      "--entries": int(entries * self.scale), "--rank": 16, "--seed": 1}
            words = [word for pair in counts.items() for word in pair]
            self.concerto.run("synth", *words, *(["--implicit"] if implicit else []), "--out", folder)
        return folder / "train.txt"
