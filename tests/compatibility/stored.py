"""Sets up a folder in which the recorded calls of a release can run."""
import contextlib
import pathlib
import shutil
import tempfile
from collections.abc import Iterator

import ratings
import shop

HERE = pathlib.Path(__file__).resolve().parent
# The folders of a release that its programs wrote.
KINDS = ("models", "prepared", "snapshots", "access", "exports", "stores")


def of_other_releases(release: pathlib.Path, pattern: str) -> list[pathlib.Path]:
    return sorted(path for other in release.parent.iterdir() if other != release for path in other.glob(pattern))


def copy_files(source: pathlib.Path, target: pathlib.Path) -> None:
    """Copies only what Git keeps: the names and contents of files, but no times, modes or empty folders."""
    for kind in KINDS:
        for file in source.glob(f"{kind}/**/*"):
            if file.is_file():
                copy = target / file.relative_to(source)
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(file, copy)


@contextlib.contextmanager
def workspace(release: pathlib.Path | None = None) -> Iterator[pathlib.Path]:
    """Yields a temporary folder with the data, the configurations and a copy of what `release` stored."""
    with tempfile.TemporaryDirectory(prefix="concerto_compatibility_") as name:
        folder = pathlib.Path(name)
        ratings.write(folder / "data")
        shop.write(folder / "data")
        shutil.copytree(HERE / "runs", folder / "runs")
        for config in folder.glob("runs/*.toml"):  # The changelog's upgrade step for tuned configurations.
            text = config.read_text()
            if "\nregularization = " in text:
                config.write_text(text.replace("[model]\n", '[model]\ndefaults = "fixed"\n'))
        if release is not None:
            copy_files(release, folder)
        for secret in folder.glob("access/*"):
            secret.chmod(0o600)  # The program refuses a key that other users can read.
        yield folder
