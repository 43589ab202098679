"""The cores and the GPU of the tasks that train."""

from __future__ import annotations

import contextlib
import math
import os
import re
import threading
from collections.abc import Iterator
from typing import Any

from pyspark import TaskContext
from pyspark.resource import ResourceProfileBuilder, TaskResourceRequests
from pyspark.sql.utils import is_remote

_FITTING_THREADS: set[int] = set()


@contextlib.contextmanager
def sharing_cores() -> Iterator[None]:
    """Registers the calling thread as a running fit during the block. In local mode, running fits share the cores."""
    _FITTING_THREADS.add(threading.get_ident())
    try:
        yield
    finally:
        _FITTING_THREADS.discard(threading.get_ident())


def request_cores(spark: Any, workers: int, wanted: int) -> tuple[int, Any]:
    """Returns the argument of `task_threads` for each worker, and a `ResourceProfile` that reserves cores, or None.

    No cores are reserved under dynamic allocation, because a profile would wait for new executors that may never
    start. None are reserved while other jobs run either, because their small tasks could take each core that is freed.
    """
    if is_remote():
        return wanted, None
    context = spark.sparkContext
    conf = dict(context.getConf().getAll())
    if float(conf.get("spark.task.cpus", 1)) != 1 or any(key.startswith("spark.task.resource.") for key in conf):
        return wanted, None
    if local := re.match(r"local\[(\d+|\*)", context.master):
        cores = spark._jvm.Runtime.getRuntime().availableProcessors()
        slots = cores if local[1] == "*" else int(local[1])
        if workers > slots:
            raise RuntimeError(f"{context.master} cannot run {workers} tasks at once; lower numWorkers to {slots}")
        tasks = workers * max(1, len(_FITTING_THREADS))
        return wanted or min(cores, slots) // tasks, None
    has_profiles = context.master.startswith(("spark:", "local-cluster")) or (
        context.master.startswith(("yarn", "k8s:")) and not spark.version.startswith("3.5.0"))
    if not has_profiles or conf.get("spark.dynamicAllocation.enabled", "").lower() == "true":
        return wanted, None
    # The scheduler is asked because the status tracker may still list a job that has just ended.
    if spark.streams.active or not context._jsc.sc().dagScheduler().activeJobs().isEmpty():
        return wanted, None
    executors = max(1, len(context._jsc.sc().statusTracker().getExecutorInfos()) - 1)  # The driver is listed too.
    share = int(conf.get("spark.executor.cores", 1)) // math.ceil(workers / executors)
    cores = min(wanted or share, share)
    return wanted, ResourceProfileBuilder().require(TaskResourceRequests().cpus(cores)).build if cores > 1 else None


def task_threads(wanted: int) -> int:
    """Returns the number of threads to compute with. If `wanted` is 0, these are the cores of the current task."""
    return wanted or max(1, int(TaskContext.get().cpus()))


def task_gpu() -> str | None:
    """Returns the task's first GPU as a value for CUDA_VISIBLE_DEVICES, or None if it has no GPU."""
    assigned = (TaskContext.get().resources() or {}).get("gpu")
    if assigned is None or not assigned.addresses:
        return None
    address: str = assigned.addresses[0]
    # If the executor sees only some GPUs, a numeric address that is not in their list is an index into it.
    visible = [name for name in os.environ.get("CUDA_VISIBLE_DEVICES", "").split(",") if name]
    if address not in visible and address.isdecimal() and int(address) < len(visible):
        return visible[int(address)]
    return address
