"""Forwards the engine's messages: warnings to the `warnings` module, and the rest to the logger "concerto_mf"."""

from __future__ import annotations

import inspect
import logging
import warnings


class ConcertoWarning(UserWarning):
    """Issued for data or settings that probably give a misleading result. The command prints the same warnings."""


class ConflictError(OSError):
    """Raised if a model is not published because another writer has replaced the model from which it was derived."""


def exception(kind: type[Exception], message: bytes, reason: str) -> Exception:
    """Returns the exception for an engine error, with the attribute `reason`. The engine calls this by name."""
    error = (ConflictError if reason == "superseded" else kind)(message.decode(errors="replace"))
    vars(error)["reason"] = reason
    return error


def warn(message: str) -> None:
    """Issues a ConcertoWarning attributed to the first caller outside the package. `spark` counts as outside."""
    frame, level = inspect.currentframe(), 1
    while frame is not None and frame.f_globals.get("__package__") in (__package__, f"{__package__}._inputs"):
        frame, level = frame.f_back, level + 1
    warnings.warn(message, ConcertoWarning, stacklevel=level)


def tell(is_warning: bool, line: bytes) -> None:
    """Forwards one line of the engine's log. The compiled module looks up this function by name."""
    message = line.decode(errors="replace")
    if is_warning:
        warn(message)
    else:
        logging.getLogger("concerto_mf").info("%s", message)
