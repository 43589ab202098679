"""What is done to a job of four ranks, and what is measured of it: each trial gives one row."""
import contextlib
import dataclasses
import pathlib
import random
import re
import signal
import tempfile
import time
from collections.abc import Iterator
from typing import Any

from fault_jobs import PATIENCE, RANKS, Job, running

Row = dict[str, Any]
# The rank is that of the synthetic data. With twice that, undisturbed eventual runs differ by 0.3 % among themselves.
CONFIG = """
data = {train = "../prepared", test = "../prepared"}
model = {defaults = "fixed", rank = 4, regularization = 0.05, biases = true}
compute = {backend = "cpu", threads = 1}
evaluate.every = 0
output = {model = "model", report = "report.json"}
"""
ENDLESS = "solver.epochs=1000000"
AN_EPOCH = r"epoch \d+/"
KILL_EVERY = 10.0
RMSE_TOLERANCE = 1e-3


@dataclasses.dataclass(frozen=True)
class Case:
    programs: pathlib.Path
    folder: pathlib.Path  # that holds the prepared data
    level: str
    solver: str
    collectives: str

    def __str__(self) -> str:
        return f"{self.level}-{self.solver}-{self.collectives}"

    def settings(self, *more: str) -> list[str]:
        return [f"replication.level={self.level}", f"solver.kind={self.solver}",
                f"cluster.collectives={self.collectives}", *more]

    @contextlib.contextmanager
    def job(self, *settings: str) -> Iterator[Job]:
        """Once it has done an epoch."""
        with tempfile.TemporaryDirectory(prefix=f"{self}-", dir=self.folder) as name:
            folder = pathlib.Path(name)
            (folder / "run.toml").write_text(CONFIG)
            options = ["--nproc-per-node", str(RANKS), "--max-restarts", "10000"]
            with running(Job(self.programs, folder, options, self.settings(*settings))) as job:
                job.time_of(AN_EPOCH)
                yield job


def losses(case: Case, number: int, ranks: list[int]) -> Row:
    """Seconds from a signal to the verdict, and to the first step of the last survivor."""
    row: Row = {"detected": [], "training_again": []}
    with case.job(ENDLESS) as job:
        for rank in ranks:
            time.sleep(random.uniform(0.0, 1.0))
            begin = time.monotonic()
            job.signal(rank, number)
            row["detected"].append(job.time_of(f"rank {rank} is lost", begin) - begin)
            row["training_again"].append(job.time_of("training continues", begin, RANKS - 1) - begin)
            job.time_of(AN_EPOCH, job.time_of(f"training continues with {RANKS} workers", begin, RANKS))
        if job.stop()["membership"]["ranks_lost"] != len(ranks):
            raise job.failure(f"the report does not count {len(ranks)} losses")
    return row


def join(case: Case) -> Row:
    """The share of the blocks that move to a fifth rank."""
    with case.job(ENDLESS) as job:
        begin = time.monotonic()
        with running(Job(case.programs, job.folder, ["--join"], case.settings(ENDLESS))) as late:
            trains = late.time_of("training continues")
            job.time_of(AN_EPOCH, trains, 3)
            membership = job.stop()["membership"]
            epochs = [found[0] for _, line in job.lines if (found := re.search(AN_EPOCH, line))]
    change = next(one for one in membership["changes"] if one["change"] == "joined")
    return {"share_moved": change["blocks_moved"] / change["blocks"], "trains_after": trains - begin,
            "epochs_repeated": len(epochs) - len(set(epochs)),
            "blocks_remade": membership["blocks_recomputed"] + membership["blocks_restored"]}


def endure(case: Case, seconds: float) -> Row:
    """Nothing is done to it: a rank that is lost was expelled in error."""
    with case.job(ENDLESS, "emulation.pace=200") as job:
        job.ends_within(seconds)
        report = job.stop()
    verdicts = [one["evidence"] for one in report["membership"]["changes"] if one["change"] == "lost"]
    row: Row = {"seconds": seconds, "epochs": len(report["epochs"]), "expelled": len(verdicts)}
    return row | {"evidence": "; ".join(verdicts)} if verdicts else row


def stress(case: Case, seconds: float, epochs: int, seed: int) -> Row:
    """In every ten seconds of a run that is paced to `seconds`, a rank is killed; both are drawn."""
    with case.job(f"solver.epochs={epochs}") as job:
        undisturbed = job.report()["final"]["metrics"]["rmse"]
    pace = 200.0
    for _ in range(2):  # what an epoch takes beside its steps does not grow with the pace
        with case.job("solver.epochs=4", f"emulation.pace={pace:.1f}") as job:
            pace = max(1.0, pace * seconds / (epochs * job.report()["final"]["seconds_per_epoch"]))
    draw = random.Random(f"{seed} {case}")
    kills = 0
    with case.job(f"solver.epochs={epochs}", f"emulation.pace={pace:.1f}") as job:
        begin = time.monotonic()
        for period in range(int((3 * seconds + PATIENCE) / KILL_EVERY)):
            if job.ends_within(begin + (period + draw.random()) * KILL_EVERY - time.monotonic()):
                break
            kills += job.signal(draw.randrange(RANKS), signal.SIGKILL)
        report = job.report()
        row = {"seconds": time.monotonic() - begin, "kills": kills, "counted": report["membership"]["ranks_lost"],
               "undisturbed_rmse": undisturbed, "rmse_off_by": report["final"]["metrics"]["rmse"] / undisturbed - 1}
        if abs(row["rmse_off_by"]) > RMSE_TOLERANCE or any(re.search(r"error\b", line) for _, line in job.lines):
            raise job.failure(str(row))
    return row
