"""Finds the Parquet files that a path stands for, and reads them with whichever pyarrow is installed."""

import configparser
import contextlib
import fnmatch
import os
import re
from collections.abc import Iterator
from typing import Any
from urllib.parse import unquote

from ._paths import has_wildcard, is_remote

_NULL = "__HIVE_DEFAULT_PARTITION__"
_S3_CAUSES = {
    "ACCESS_DENIED|SIGNATURE|INVALID_ACCESS_KEY|ExpiredToken": "access denied; check the credentials "
    "(AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE) and their permissions for this bucket",
    "NO_SUCH_BUCKET": "the bucket does not exist; create it, or correct its name",
    "NETWORK_CONNECTION|REQUEST_TIMEOUT": "cannot reach the object store; check the network, AWS_ENDPOINT_URL and "
    "AWS_REGION",
    "configured region|HTTP status 301": "the bucket is in another region; correct AWS_REGION, or unset it"}
_TABLE_FORMATS = {"_delta_log": "Delta Lake", ".hoodie": "Hudi"}


def _pyarrow() -> Any:
    try:
        import pyarrow.dataset
        import pyarrow.fs
    except ImportError as error:
        raise ImportError("Parquet files and S3 require pyarrow; run pip install pyarrow") from error
    return pyarrow


def _s3() -> Any:
    """pyarrow finds the credentials, but does not look for an endpoint in the AWS configuration file."""
    variables, profiles = os.environ, configparser.RawConfigParser(strict=False)
    profiles.read(variables.get("AWS_CONFIG_FILE") or os.path.expanduser("~/.aws/config"))
    name = variables.get("AWS_PROFILE") or "default"
    section = "default" if name == "default" else f"profile {name}"
    endpoint = (variables.get("AWS_ENDPOINT_URL_S3") or variables.get("AWS_ENDPOINT_URL")
                or profiles.get(section, "endpoint_url", fallback=None))
    region = (variables.get("AWS_REGION") or variables.get("AWS_DEFAULT_REGION")
              or profiles.get(section, "region", fallback=None))
    return _pyarrow().fs.S3FileSystem(region=region, endpoint_override=endpoint, connect_timeout=7, request_timeout=7)


@contextlib.contextmanager
def plain_errors(path: Any) -> Iterator[None]:
    """Replaces pyarrow's errors about S3, whose text may contain the endpoint or a key id."""
    try:
        yield
    except OSError as error:
        if not (name := re.search(r"AWS Error (\w+)", str(error))):
            raise
        cause = next((cause for words, cause in _S3_CAUSES.items() if re.search(words, str(error))),
                     f"the object store answered {name[1]}")
        raise OSError(f"{os.fsdecode(path)}: {cause}") from None


def _matches(name: str, pattern: str) -> bool:
    if braces := re.search(r"\{([^}]*)\}", pattern):
        return any(_matches(name, pattern.replace(braces[0], choice, 1)) for choice in braces[1].split(","))
    return fnmatch.fnmatchcase(name, pattern)


class _Files:
    """Lists local files without pyarrow, so that text needs none. The rules are those of the commands."""

    def __init__(self, path: str) -> None:
        self.store = _s3() if is_remote(path) else None
        self.root = (path.partition("://")[2] if self.store else os.path.abspath(path)).rstrip("/")
        self.patterns: list[str] = []
        while has_wildcard(self.root) and self._size(self.root) is None:
            self.root, _, name = self.root.rpartition("/")
            self.patterns.insert(0, name)

    def _size(self, path: str) -> int | None:
        """-1 for a folder, and None if nothing is there."""
        if self.store:
            info = self.store.get_file_info(path)
            return int(info.size) if info.is_file else -1 if info.type.name == "Directory" else None
        return -1 if os.path.isdir(path or "/") else os.path.getsize(path) if os.path.isfile(path) else None

    def _children(self, folder: str) -> list[tuple[str, int | None]]:
        if self.store:
            infos = self.store.get_file_info(_pyarrow().fs.FileSelector(folder))
            return sorted((info.base_name, info.size if info.is_file else -1) for info in infos)
        return [(name, self._size(f"{folder}/{name}")) for name in sorted(os.listdir(folder or "/"))]

    def _below(self, folder: str, patterns: list[str]) -> Iterator[str]:
        children = self._children(folder)
        for name, _ in children:
            if name in _TABLE_FORMATS:
                raise ValueError(f"{folder}: this is a {_TABLE_FORMATS[name]} table, whose files may contain deleted "
                                 "rows; write its current rows to a plain Parquet folder")
        for name, size in children:
            is_hidden = name.startswith(".") or (name.startswith("_") and "=" not in name) or name.endswith(".crc")
            if is_hidden or not size or (patterns and not _matches(name, patterns[0])):
                continue
            if size > 0 and len(patterns) <= 1:
                yield f"{folder}/{name}"
            elif size < 0 and (patterns or "=" in name):
                yield from self._below(f"{folder}/{name}", patterns[1:])
            elif size < 0:
                raise NotADirectoryError(f"{folder} contains the folder {name}, which is not a partition (NAME=VALUE)")

    def __iter__(self) -> Iterator[str]:
        size = self._size(self.root)
        return self._below(self.root, self.patterns) if size == -1 else iter([self.root] if size else [])

    def begins_like_parquet(self, file: str) -> bool:
        with self.store.open_input_file(file) if self.store else open(file, "rb") as stream:
            head = stream.read(64)
        return bool(head.startswith(b"PAR1") and re.search(rb"[\0-\x08\x0e-\x1f]", head))


def is_parquet(path: Any) -> bool:
    """False also if there is nothing to read, which the engine then explains."""
    text = os.fsdecode(path)
    if text.lower().endswith((".parquet", ".pq")):
        return True
    try:
        with plain_errors(text):
            files = _Files(text)
            return any(files.begins_like_parquet(file) for file, _ in zip(files, range(1), strict=False))
    except OSError:
        if is_remote(text):
            raise
        return False


def _partitioning(names: list[str]) -> Any:
    """A partition column has integers only if each value is written like one, so that "007" stays text."""
    arrow = _pyarrow()
    are_integers: dict[str, bool] = {}
    for key, sign, value in (folder.partition("=") for name in names for folder in name.split("/")[:-1]):
        if sign:
            is_integer = value == _NULL or bool(re.fullmatch(r"0|-?[1-9][0-9]{0,17}", value))
            are_integers[unquote(key)] = are_integers.get(unquote(key), True) and is_integer
    fields = [(key, arrow.int64() if is_integer else arrow.string()) for key, is_integer in are_integers.items()]
    return arrow.schema(fields)


def open_dataset(path: Any) -> Any:
    """Returns a `pyarrow.dataset.Dataset`."""
    with plain_errors(path):
        return _open_dataset(path)


def _open_dataset(path: Any) -> Any:
    arrow, files = _pyarrow(), _Files(os.fsdecode(path))
    found = list(files)
    if not found:
        raise FileNotFoundError(f"{os.fsdecode(path)}: there is no Parquet file with data")
    keys = _partitioning([file[len(files.root):] for file in found])
    stored = arrow.dataset.dataset(found[:1], format="parquet", filesystem=files.store).schema.names
    keys = arrow.schema([field for field in keys if field.name not in stored])
    return arrow.dataset.dataset(found, format="parquet", filesystem=files.store, partition_base_dir=files.root,
                                 partitioning=arrow.dataset.partitioning(keys, flavor="hive"))
