"""Finds the Parquet files that a path stands for, and reads them with whichever pyarrow is installed."""

import configparser
import contextlib
import fnmatch
import os
import re
import uuid
from collections.abc import Iterator
from typing import Any
from urllib.parse import unquote

from ._paths import has_wildcard, is_remote

_SUFFIXES = (".parquet", ".pq")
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


def s3_file_system(address: str) -> Any:
    """pyarrow finds the credentials, but does not look for an endpoint in the AWS configuration file."""
    bucket = address.partition("://")[2].partition("/")[0]
    if ":" in bucket or "@" in bucket:
        raise ValueError("an S3 address cannot contain credentials or a host; write s3://BUCKET/KEY, and set "
                         "AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL")
    variables, profiles = os.environ, configparser.RawConfigParser(strict=False)
    profiles.read(variables.get("AWS_CONFIG_FILE") or os.path.expanduser("~/.aws/config"))
    name = variables.get("AWS_PROFILE") or "default"
    section = "default" if name == "default" else f"profile {name}"
    endpoint = (variables.get("AWS_ENDPOINT_URL_S3") or variables.get("AWS_ENDPOINT_URL")
                or profiles.get(section, "endpoint_url", fallback=None))
    region = (variables.get("AWS_REGION") or variables.get("AWS_DEFAULT_REGION")
              or profiles.get(section, "region", fallback=None))
    authorities = variables.get("AWS_CA_BUNDLE") or profiles.get(section, "ca_bundle", fallback=None)
    if not region and not endpoint:
        region = _pyarrow().fs.resolve_s3_region(bucket)
    return _pyarrow().fs.S3FileSystem(region=region, endpoint_override=endpoint, connect_timeout=7, request_timeout=7,
                                      **({"tls_ca_file_path": authorities} if authorities else {}))


@contextlib.contextmanager
def plain_errors(path: Any) -> Iterator[None]:
    """Replaces pyarrow's errors about S3, whose text may contain the endpoint or a key id."""
    try:
        yield
    except OSError as error:
        if not (name := re.search(r"AWS Error (\w+).*", str(error), re.DOTALL)):
            raise
        cause = next((cause for words, cause in _S3_CAUSES.items() if re.search(words, name[0])),
                     f"the object store answered {name[1]}")
        raise OSError(f"{os.fsdecode(path)}: {cause}") from None


def _matches(name: str, pattern: str) -> bool:
    if braces := re.search(r"\{([^}]*)\}", pattern):
        return any(_matches(name, pattern.replace(braces[0], choice, 1)) for choice in braces[1].split(","))
    return fnmatch.fnmatchcase(name, pattern)


def _padded(name: str) -> str:
    """Sorts month=2 before month=10."""
    return re.sub(r"(?<==)[0-9]+$", lambda digits: digits[0].zfill(20), name)


def _reject_table_format(folder: str, names: list[str]) -> None:
    if kind := next((_TABLE_FORMATS[name] for name in names if name in _TABLE_FORMATS), None):
        raise ValueError(f"{folder}: this is a {kind} table, whose files may contain deleted rows; write its current "
                         "rows to a plain Parquet folder")


class _Files:
    """Lists local files without pyarrow, so that text needs none. The rules are those of the commands."""

    def __init__(self, path: str) -> None:
        self.store = s3_file_system(path) if is_remote(path) else None
        self.root = (path.partition("://")[2] if self.store else os.path.abspath(path)).rstrip("/")
        self.patterns: list[str] = []
        while has_wildcard(self.root) and self._size(self.root) is None:
            self.root, _, name = self.root.rpartition("/")
            self.patterns.insert(0, name)
        self.takes_any_folder = path.lower().endswith(_SUFFIXES)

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
        children = sorted(self._children(folder), key=lambda child: _padded(child[0]))
        _reject_table_format(folder, [name for name, _ in children])
        for name, size in children:
            is_mark = name.startswith("_") and (size != -1 or "=" not in name)
            is_hidden = is_mark or name.startswith(".") or name.endswith(".crc")
            if is_hidden or not size or (patterns and not _matches(name, patterns[0])):
                continue
            if size > 0 and len(patterns) <= 1:
                yield f"{folder}/{name}"
            elif size < 0 and (patterns or "=" in name or self.takes_any_folder):
                yield from self._below(f"{folder}/{name}", patterns[1:])
            elif size < 0:
                raise NotADirectoryError(f"{folder} contains the folder {name}, which is not a partition (NAME=VALUE)")

    def __iter__(self) -> Iterator[str]:
        size = self._size(self.root)
        if size == -1 and (table := re.sub(r"(/[^/=]+=[^/]*)+$", "", self.root)) != self.root:
            _reject_table_format(table, [name for name in _TABLE_FORMATS if self._size(f"{table}/{name}") == -1])
        return self._below(self.root, self.patterns) if size == -1 else iter([self.root] if size else [])

    def begins_like_parquet(self, file: str) -> bool:
        with self.store.open_input_file(file) if self.store else open(file, "rb") as stream:
            head = stream.read(64)
        return bool(head.startswith(b"PAR1") and re.search(rb"[\0-\x08\x0e-\x1f]", head))


def is_parquet(path: Any) -> bool:
    """False also if there is nothing to read, which the engine then explains."""
    text = os.fsdecode(path)
    if text.lower().endswith(_SUFFIXES):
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


def open_dataset(path: Any) -> tuple[Any, list[str]]:
    """Returns a `pyarrow.dataset.Dataset`, and the names of its partition columns and pandas index columns."""
    with plain_errors(path):
        return _open_dataset(path)


def _open_dataset(path: Any) -> tuple[Any, list[str]]:
    arrow, files = _pyarrow(), _Files(os.fsdecode(path))
    found = list(files)
    if not found:
        raise FileNotFoundError(f"{os.fsdecode(path)}: there is no Parquet file with data")
    keys = _partitioning([file[len(files.root):] for file in found])
    parts = arrow.dataset.dataset(found, format="parquet", filesystem=files.store).get_fragments()
    schemas = [part.physical_schema for part in parts]
    stored = _widest(schemas)
    index = [level for level in _index_levels(schemas[0]) if level in stored.names]
    added = [field for field in keys if field.name not in stored.names]
    return arrow.dataset.dataset(
        found, arrow.schema([*stored, *added]), format="parquet", filesystem=files.store, partition_base_dir=files.root,
        partitioning=arrow.dataset.partitioning(arrow.schema(added), flavor="hive")), keys.names + index


def _index_levels(schema: Any) -> list[Any]:
    """Each level of a pandas index is the name of a column, or a dict that describes a range."""
    return list((schema.pandas_metadata or {}).get("index_columns", []))


def read_columns(path: Any) -> dict[str, list[Any]]:
    """Returns all columns. A pandas index comes first, even if only the metadata has it."""
    with plain_errors(path):
        dataset = open_dataset(path)[0]
        table = with_bytes_as_text(dataset.to_table())
        levels = [level for part in dataset.get_fragments() for level in _index_levels(part.physical_schema)]
    columns: dict[str, list[Any]] = table.to_pydict()
    index = {level: columns[level] for level in levels if level in table.column_names}
    ranges = [range(level["start"], level["stop"], level["step"]) for level in levels if isinstance(level, dict)]
    if ranges and sum(map(len, ranges)) == len(table):
        index[str(levels[0]["name"] or "")] = [row for part in ranges for row in part]
    return index | columns


def with_bytes_as_text(table: Any) -> Any:
    """Converts columns of bytes as the commands do: to text if they are text, and else to hexadecimal or UUIDs."""
    arrow = _pyarrow()
    for place, column in enumerate(table.columns):
        kind = getattr(column.type, "storage_type", column.type)
        is_fixed = arrow.types.is_fixed_size_binary(kind) and not arrow.types.is_decimal(kind)
        if is_fixed or arrow.types.is_binary(kind) or arrow.types.is_large_binary(kind):
            coded = column.cast(kind).combine_chunks().dictionary_encode()
            texts = arrow.array([_text_of(one, not is_fixed) for one in coded.dictionary.to_pylist()], arrow.string())
            table = table.set_column(place, table.column_names[place], texts.take(coded.indices))
    return table


def _text_of(cell: bytes, may_be_text: bool) -> str:
    if may_be_text and not re.search(rb"[\0-\x1f\x7f]", cell):
        with contextlib.suppress(UnicodeDecodeError):
            return cell.decode()
    return str(uuid.UUID(bytes=cell)) if len(cell) == 16 else cell.hex()


def _widest(schemas: list[Any]) -> Any:
    """The columns of the first part, with types that hold the values of all parts."""
    arrow, fields = _pyarrow(), []
    for field in schemas[0]:
        types = dict.fromkeys(schema.field(field.name).type for schema in schemas if field.name in schema.names)
        try:
            fields.append(field if len(types) == 1 else arrow.unify_schemas(
                [arrow.schema({field.name: kind}) for kind in types], promote_options="permissive").field(0))
        except arrow.ArrowTypeError:
            fields.append(arrow.field(field.name, arrow.string()))
    return arrow.schema(fields)
