"""The cores and the GPU that Spark has assigned to the current task."""

from __future__ import annotations

import os

from pyspark import TaskContext


def task_threads(wanted: int) -> int:
    """Returns the number of threads to compute with. `wanted` is the parameter numThreads."""
    return wanted or max(1, int(TaskContext.get().cpus()))


def task_gpu() -> str | None:
    """Returns the task's first GPU as a value for CUDA_VISIBLE_DEVICES, or None if it has no GPU."""
    assigned = (TaskContext.get().resources() or {}).get("gpu")
    if assigned is None or not assigned.addresses:
        return None
    address: str = assigned.addresses[0]
    # If the executor sees only some GPUs, an address that is not one of their names counts among them.
    visible = [name for name in os.environ.get("CUDA_VISIBLE_DEVICES", "").split(",") if name]
    if address not in visible and address.isdecimal() and int(address) < len(visible):
        return visible[int(address)]
    return address
