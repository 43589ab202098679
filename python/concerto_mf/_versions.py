"""Lists and selects model versions, and lists checkpoints, by running the `concerto` command."""

from __future__ import annotations

import json
import os
import subprocess
from typing import Any

from ._inputs.paths import absolute
from ._job import error_from_log
from ._programs import environment, path_of


def list_versions(path: str | os.PathLike[str]) -> list[dict[str, Any]]:
    """List the versions of a model directory, as written by `Factorization.save` with a tag.

    Parameters
    ----------
    path : str or path-like
        The model directory.

    Returns
    -------
    versions : list of dict
        The facts about each version that `concerto versions --json` prints, including "name" and "current".
    """
    versions: list[dict[str, Any]] = _run_concerto("versions", absolute(path), "list")["versions"]
    return versions


def use_version(path: str | os.PathLike[str], name: str) -> None:
    """Make a version the current one, which `Factorization.open` and `concerto serve` then use.

    Parameters
    ----------
    path : str or path-like
        The model directory.
    name : str
        The name of the version. An unknown name raises `ValueError`.
    """
    _run_concerto("versions", absolute(path), "use", name)


def list_checkpoints(path: str | os.PathLike[str]) -> list[dict[str, Any]]:
    """List the checkpoints of a training run, newest first.

    Parameters
    ----------
    path : str or path-like
        The folder that the parameter `checkpoints` of `Factorization` named.

    Returns
    -------
    checkpoints : list of dict
        The facts about each checkpoint that `concerto checkpoint list --json` prints, including "name" and "epoch".
    """
    checkpoints: list[dict[str, Any]] = _run_concerto("checkpoint", "list", absolute(path))["snapshots"]
    return checkpoints


def _run_concerto(command: str, *arguments: str) -> Any:
    done = subprocess.run([path_of("concerto"), command, "--json", "--", *arguments], capture_output=True,
                          encoding="utf-8", errors="replace", check=False, env=environment())
    if done.returncode != 0:
        raise error_from_log(done.stderr.split("\n"), done.returncode)
    return json.loads(done.stdout)
