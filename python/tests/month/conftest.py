"""Moves pytest into a network namespace without a route out, and starts MinIO there. Run this folder by itself."""
import os
import pathlib
import sys

import pytest

SOURCE = pathlib.Path(os.environ["CONCERTO_MANUAL"])
sys.path += [str(SOURCE / "tests/e2e"), str(SOURCE / "python/tests/spark")]

from isolation import isolate  # noqa: E402
from object_store import MINIO, NO_MINIO, minio  # noqa: E402

# This must precede the import of NumPy and Arrow, which start threads.
OBSTACLE = isolate() if MINIO else NO_MINIO.removeprefix("SKIPPED: ")
pytest.register_assert_rewrite("deployment", "ledger")


@pytest.fixture
def object_store():
    if OBSTACLE:
        pytest.skip(f"SKIPPED: {OBSTACLE}")
    with minio():
        yield
