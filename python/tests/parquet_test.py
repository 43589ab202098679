"""Parquet files, folders and globs as data, and everything on S3."""
import os
import pathlib
import subprocess
import sys
import uuid

import numpy as np
import pyarrow as pa
import pyarrow.parquet
import pytest
from concerto_mf import Factorization
from samples import stars

COMMAND = pathlib.Path(sys.executable).with_name("concerto")


def factors(data, **more):
    return Factorization(rank=3, epochs=2, threads=1, **more).fit(data).user_factors_


@pytest.fixture
def table(tmp_path, monkeypatch):
    """Writes the same rows as a file without a suffix, a folder of parts, and a tree of partitions."""
    monkeypatch.chdir(tmp_path)
    frame = stars()
    table = pa.Table.from_pandas(frame.assign(part=frame["user"] % 3))
    pyarrow.parquet.write_table(table, "file")
    os.mkdir("parts")
    pathlib.Path("parts/_SUCCESS").touch()
    pyarrow.parquet.write_table(table[:1000], "parts/part-0.snappy.parquet")
    pyarrow.parquet.write_table(table[1000:], "parts/part-1.snappy.parquet")
    pyarrow.parquet.write_to_dataset(table, "tree", ["part"])
    pyarrow.parquet.write_to_dataset(table, "by_item", ["item"])
    return table


@pytest.mark.parametrize("path", ["file", "parts", "parts/*.parquet", "tree", "tree/part={0,1,2}", "by_item"])
def test_every_form_gives_the_same_factors(table, path):
    np.testing.assert_array_equal(factors(path), factors(stars()))


def test_a_glob_selects_partitions(table):
    assert set(Factorization(rank=2, epochs=1).fit("tree/part=[12]").user_ids_ % 3) == {1, 2}


def test_plain_folders_and_parts_of_different_types(table):
    os.makedirs("nested.parquet/more")
    narrow = table[:1000].set_column(0, "user", table["user"][:1000].cast(pa.int16()))
    pyarrow.parquet.write_table(narrow.select(["user", "item", "rating"]), "nested.parquet/a")
    pyarrow.parquet.write_table(table[1000:].select(["item", "rating", "user"]), "nested.parquet/more/b")
    np.testing.assert_array_equal(factors("nested.parquet"), factors(stars()))


def test_a_partition_is_not_taken_for_the_ratings(table):
    pyarrow.parquet.write_to_dataset(table.select(["user", "item", "part"]), "pairs", ["part"])
    np.testing.assert_array_equal(factors("pairs", objective="implicit"),
                                  factors(stars()[["user", "item"]], objective="implicit"))


@pytest.mark.parametrize("kind", [pa.binary(), pa.binary(16), pa.uuid()], ids=str)
def test_bytes_become_uuids(table, kind):
    ids = [uuid.UUID(int=user) for user in table["user"].to_pylist()]
    pyarrow.parquet.write_table(table.set_column(0, "user", pa.array([one.bytes for one in ids], kind)), "bytes")
    assert set(Factorization(rank=2, epochs=1).fit("bytes").user_ids_) == set(map(str, ids))


def test_workers_train_on_a_tree(table):
    np.testing.assert_array_equal(factors("tree", workers=2), factors(stars(), workers=2))


def test_nothing_to_read_is_explained(table):
    with pytest.raises((ValueError, FileNotFoundError), match=r"tree/part=\[78\]"):
        factors("tree/part=[78]")
    os.mkdir("parts/_delta_log")
    with pytest.raises(ValueError, match="Delta Lake"):
        factors("parts")


def test_the_installed_commands_read_and_write_parquet(table):
    subprocess.run([COMMAND, "train", "tree", "--out", "model", "--quiet"], check=True)
    subprocess.run([COMMAND, "recommend", "model", "--users", "all", "--out", "top.parquet"], check=True)
    assert pyarrow.parquet.read_table("top.parquet").num_rows == 300 * 10


def test_s3(tmp_path):
    done = subprocess.run([sys.executable, pathlib.Path(__file__).with_name("s3_steps.py")], cwd=tmp_path, text=True,
                          capture_output=True, check=False)
    if done.stdout.startswith("SKIPPED"):
        pytest.skip(done.stdout.strip())
    assert (done.returncode, done.stdout) == (0, "done\n"), done.stderr
    assert not list(tmp_path.iterdir())


def test_a_pandas_index_is_not_a_value(tmp_path):
    frame = stars()[["user", "item"]].set_axis(["who", "what"], axis=1).sample(frac=1, random_state=1)
    frame.to_parquet(tmp_path / "data.parquet")
    with pytest.warns(UserWarning, match=r"\(user = who, item = what\)"):
        factors(tmp_path / "data.parquet", objective="implicit")
