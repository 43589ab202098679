"""Paths that may be local files, globs or S3 addresses."""

import os
from typing import Any


def is_remote(path: Any) -> bool:
    return os.fsdecode(path).startswith(("s3://", "s3a://"))


def has_wildcard(path: Any) -> bool:
    return any(mark in os.fsdecode(path) for mark in "*?[{")


def may_exist(path: Any) -> bool:
    """Whoever reads a glob or an S3 address says if there is nothing."""
    return is_remote(path) or has_wildcard(path) or os.path.exists(path)


def absolute(path: Any) -> str:
    return os.fsdecode(path if is_remote(path) else os.path.abspath(path))
