"""A bucket on a local MinIO, for the objects that a release wrote to S3. It needs tests/e2e in PYTHONPATH."""
import contextlib
import importlib
import os
import pathlib
from collections.abc import Callable, Iterator
from typing import Any

import object_store

NAME = "release"


def obstacle() -> str:
    """Restarts the script with pyarrow, in a network namespace without a route out. Returns why it cannot, or ""."""
    if not object_store.MINIO:
        return object_store.NO_MINIO
    return str(object_store.restart_with_pyarrow() or object_store.restart_without_network())


class Bucket:
    def __init__(self) -> None:
        self.arrow: Any = importlib.import_module("pyarrow.fs")
        self.store = self.arrow.S3FileSystem(endpoint_override=os.environ["AWS_ENDPOINT_URL"], region="us-east-1",
                                             allow_bucket_creation=True)
        self.store.create_dir(NAME)

    def remove(self, key: str) -> None:
        self.store.delete_file(f"{NAME}/{key}")

    def upload(self, folder: pathlib.Path) -> None:
        """Replaces all objects by the files in `folder`."""
        self.store.delete_dir_contents(NAME)
        for file in folder.rglob("*"):
            if file.is_file():
                with self.store.open_output_stream(f"{NAME}/{file.relative_to(folder)}", compression=None) as stream:
                    stream.write(file.read_bytes())

    def download(self, folder: pathlib.Path) -> None:
        for found in self.store.get_file_info(self.arrow.FileSelector(NAME, recursive=True)):
            if found.is_file:
                file = folder / found.path.removeprefix(f"{NAME}/")
                file.parent.mkdir(parents=True, exist_ok=True)
                with self.store.open_input_file(found.path) as stream:
                    file.write_bytes(stream.read())


@contextlib.contextmanager
def empty() -> Iterator[Bucket]:
    with object_store.minio():
        yield Bucket()


@contextlib.contextmanager
def without_conditions(judge: Callable[[str, str], str | None]) -> Iterator[Any]:
    """Yields a proxy that rejects conditional writes, so that writers take turns through claims."""
    with contextlib.closing(object_store.Proxy(judge)) as proxy:
        proxy.has_conditions = False
        yield proxy


def is_switch(method: str, target: str) -> bool:
    return method == "PUT" and target.endswith("/concerto.pointer")
