"""The programs that are installed with the package, and their entry points."""

from __future__ import annotations

import os
import signal
import sys


def path_of(program: str) -> str:
    """Returns the path of "concerto" or "concerto-launch"."""
    return os.path.join(os.path.dirname(os.path.abspath(__file__)), "bin", program)


def environment() -> dict[str, str]:
    """Returns the environment for a program whose log this package parses. It selects the JSON log format."""
    return os.environ | {"CONCERTO_LOG_FORMAT": "json"}


def concerto() -> None:
    """Replaces this process with the `concerto` command."""
    _exec_program("concerto")


def concerto_launch() -> None:
    """Replaces this process with the launcher. Its workers find `concerto` even if the environment is not activated."""
    os.environ["PATH"] = os.environ.get("PATH", os.defpath) + os.pathsep + os.path.dirname(path_of("concerto"))
    _exec_program("concerto-launch")


def _exec_program(program: str) -> None:
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores these, and the program would inherit that.
        signal.signal(number, signal.SIG_DFL)
    os.execv(path_of(program), [path_of(program), *sys.argv[1:]])
