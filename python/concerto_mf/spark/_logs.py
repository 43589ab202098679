"""Finds the cause of a failure in the log of a command or a launcher."""

from __future__ import annotations

import re
from collections.abc import Iterable

_ERROR = re.compile(r"concerto(-launch)?: error: .*")


def cause_in(log: Iterable[str]) -> str:
    """Returns the first error of a worker, or else the launcher's, or else the last line."""
    lines = [line for line in log if line.strip()]
    errors = [found[0] for line in lines if (found := _ERROR.search(line))]
    return min(errors, key=lambda line: (line.startswith("concerto-launch"), "error: stopped" in line),
               default=lines[-1] if lines else "the process ended without a message")
