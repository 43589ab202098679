"""Paths that may be local files, globs or S3 addresses."""

import os
import re
from typing import Any


def is_remote(path: Any) -> bool:
    """Whether this is an address such as SCHEME://NAME. The engine rejects the schemes that it does not support."""
    # pathlib turns two slashes into one.
    return bool(re.match(r"[A-Za-z0-9+-]+://|(abfss?|dbfs|file|gs|hdfs|https?|s3a?|wasbs?):/", os.fsdecode(path)))


def has_wildcard(path: Any) -> bool:
    return any(mark in os.fsdecode(path) for mark in "*?[{")


def may_exist(path: Any) -> bool:
    """Returns False only for a missing local path. A glob or a remote address is checked later, when it is read."""
    return is_remote(path) or has_wildcard(path) or os.path.exists(path)


def absolute(path: Any) -> str:
    return os.fsdecode(path if is_remote(path) else os.path.abspath(path))
