"""Runs auditwheel for a wheel that stays on the machine that built it, and keeps its tag `linux`.

auditwheel bundles libraries only for a manylinux platform, and none of them has the runtime of GCC 16. Such a wheel
uses the machine's runtime, so its symbol versions are left out of the choice of the libraries to bundle. The wheel of a
release does not use this script, and passes the whole check.
"""
import importlib
import sys
from collections.abc import Iterator
from unittest import mock

RUNTIME = ("libstdc++.so.6", "libgcc_s.so.1")

find_versions = importlib.import_module("auditwheel.elfutils").elf_find_versioned_symbols


def versions_outside_runtime(elf: object) -> Iterator[tuple[str, str]]:
    return ((library, version) for library, version in find_versions(elf) if library not in RUNTIME)


if __name__ == "__main__":
    sys.argv.append("--no-update-tags")
    with mock.patch("auditwheel.wheel_abi.elf_find_versioned_symbols", versions_outside_runtime):
        sys.exit(importlib.import_module("auditwheel.main").main())
