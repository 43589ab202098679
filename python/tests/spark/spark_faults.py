"""Kills a task of a fit with three workers, or cancels the fit, while it trains."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import time

from concerto_mf._programs import path_of
from spark_samples import frame_of, ratings, small_als

PATIENCE_SECONDS = 300
EPOCHS = 1500


def await_result(look, what):
    end = time.monotonic() + PATIENCE_SECONDS
    while not (found := look()):
        assert time.monotonic() < end, f"waited in vain for {what}"
        time.sleep(0.1)
    return found


def processes_of(folder):
    """The launchers and workers of the jobs that write their report to this folder."""
    found = []
    for entry in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if f"{folder}/report.json".encode() in (entry / "cmdline").read_bytes():
                found.append(int(entry.name))
    return found


def parent_of(process):
    return int(pathlib.Path(f"/proc/{process}/stat").read_text().rpartition(") ")[2].split()[1])


def ask_job(folder, *words):
    """Runs `concerto job` for the job that writes its report to this folder."""
    name = "none"
    for process in processes_of(folder):
        with contextlib.suppress(OSError, ValueError):
            arguments = pathlib.Path(f"/proc/{process}/cmdline").read_text().split("\0")
            name = arguments[arguments.index("--job") + 1]
    return subprocess.run([path_of("concerto"), "job", words[0], name, *words[1:]], capture_output=True, text=True,
                          check=False).stdout


def members_in_training(folder, fit, after=0):
    """Returns the three workers once all of them have finished more than `after` epochs."""
    def look():
        assert not fit.done(), fit.exception() or "training ended too early"
        members = json.loads(ask_job(folder, "status", "--json") or "{}").get("members", [])
        return members if len(members) == 3 and all((one.get("epoch") or 0) > after for one in members) else None
    return await_result(look, "three workers that train")


@contextlib.contextmanager
def running_fit(spark, folder, epochs):
    frame = frame_of(spark, ratings(users=3000, items=200))
    als = small_als(rank=32, maxIter=epochs, numWorkers=3, numThreads=1,
                    settings={"output.report": str(folder / "report.json")})

    def fit():
        spark.sparkContext.setJobGroup(str(folder), "a fit with faults")
        return als.fit(frame)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        try:
            yield frame, pool.submit(fit)
        finally:
            spark.sparkContext.cancelJobGroup(str(folder))


def executor_of(process):
    while b"CoarseGrainedExecutorBackend" not in pathlib.Path(f"/proc/{process}/cmdline").read_bytes():
        process = parent_of(process)
    return process


def kill_a_task(spark, folder, with_executor=False):
    """Returns the data, the model and the report of a fit whose task with rank 0 was killed."""
    with running_fit(spark, folder, EPOCHS) as (frame, fit):
        victim = members_in_training(folder, fit, after=5)[0]
        task, own = victim["process"], processes_of(folder)
        assert task in own
        while task in own:  # The task's Python process is the parent of the launcher.
            task = parent_of(task)
        assert b"pyspark" in pathlib.Path(f"/proc/{task}/cmdline").read_bytes()
        if with_executor:
            os.kill(executor_of(task), signal.SIGKILL)
        os.kill(task, signal.SIGKILL)
        model = fit.result(PATIENCE_SECONDS)
    return frame, model, json.loads((folder / "report.json").read_text())


def cancel_the_job(spark, folder):
    """Returns the error of a cancelled fit, and the seconds until its last process was gone."""
    with running_fit(spark, folder, 1_000_000) as (_, fit):
        members_in_training(folder, fit)
        begin = time.monotonic()
        spark.sparkContext.cancelJobGroup(str(folder))
        await_result(lambda: not processes_of(folder), "the end of all processes")
        return fit.exception(PATIENCE_SECONDS), time.monotonic() - begin
