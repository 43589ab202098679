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
    with pytest.raises(ValueError, match="has no values"):
        factors(tmp_path / "data.parquet", objective="explicit")
    np.testing.assert_array_equal(factors(tmp_path / "data.parquet", objective="implicit"),
                                  factors(frame, objective="implicit"))


def write_parts(folder, *tables):
    os.makedirs(folder)
    for name, part in zip(("april", "june", "may"), tables, strict=False):
        pyarrow.parquet.write_table(part, f"{folder}/{name}.parquet")
    return folder


@pytest.mark.parametrize("column", [
    {"user": ["1", "2", "3", "3"]}, {"user": ["007", "7", "NA", " 7"]}, {"user": [-1, 2**62 + 1, 2**62, 3]},
    {"user": pa.array([1, 2, 3, 3], pa.uint64())}, {"user": pa.array([1, 2**64 - 1, 3, 3], pa.uint64())},
    {"user": [1.0, 2.0, 3.0, 3.0]}, {"user": pa.array([1, 2, 3, 3], pa.decimal128(9))},
    {"user": pa.array(list("abcc")).dictionary_encode()}, {"rating": [True, False, True, True]},
    {"rating": pa.array([1, 2, 3, 3], pa.decimal128(3, 1))}, {"rating": pa.array([1, 2, 3, 4], pa.float32())},
    {"time": pa.array([9000, 5000, 7000, 1], pa.duration("ms"))}, {"time": pa.array([9, 5, 7, 1], pa.date32())},
    {"time": ["2024-01-04", "2024-01-02", "2024-01-03", "2024-01-01"]}, {"extra": [None] * 4},
    {"user": pa.array([9, 5, 7, 7], pa.date32())},
    {"extra": [{"a": 1, "b": [2]}] * 4}, {"extra": [[0.5] * 16] * 4}], ids=lambda column: next(iter(column)))
def test_a_path_gives_the_model_of_the_table(tmp_path, column):
    table = pa.table({"extra": ["", "x", None, "y"], "user": [1, 2, 3, 3], "item": [5, 6, 5, 6],
                      "rating": [1, 2, 3, 4], "time": [1_700_000_000 + 9000 * k for k in range(4)]} | column)
    settings = {"model.values": "weight", "model.half_life": "1d"}
    read, given = (Factorization("implicit", rank=2, epochs=1, columns={"item": 3}, settings=settings).fit(data)
                   for data in (write_parts(tmp_path / "parts", table[:0], table[:1], table[1:]), table))
    assert read.user_ids_.tolist() == given.user_ids_.tolist()
    np.testing.assert_array_equal(read.user_factors_, given.user_factors_)


def test_parts_with_numbers_and_texts(tmp_path):
    parts = write_parts(tmp_path / "parts", pa.table({"user": [1, 2], "item": [1, 2], "rating": [1, 2]}),
                        pa.table({"user": ["2", "x"], "item": [1, 2], "rating": [2.5, 4.5]}))
    model = Factorization(rank=2, epochs=1).fit(parts)
    assert (sorted(model.user_ids_), model.mean_) == (["1", "2", "x"], 2.5)


@pytest.mark.parametrize("users", [[1, None], [2**60, None], ["a", None], ["a", ""], [1.0, 2.0**53]], ids=str)
def test_bad_ids_are_rejected(tmp_path, users):
    with pytest.raises(ValueError, match='row 2: column "user"'):
        factors(write_parts(tmp_path / "parts", pa.table({"user": users, "item": [1, 2], "rating": [1, 2]})))


def test_absent_and_damaged_files(table):
    for path in ("absent.parquet", "parts/x*.parquet"):
        with pytest.raises(FileNotFoundError):
            factors(path)
    os.truncate("file", 500)
    with pytest.raises(ValueError, match="file"):
        factors("file")


@pytest.mark.parametrize(("odd", "name"), [(0, "april"), (1, "june"), (2, "may")])
def test_a_part_without_ratings_is_named_if_they_are_used(table, odd, name):
    write_parts("odd", *(table.drop(["rating"]) if part == odd else table for part in range(3)))
    factors("odd", objective="implicit")
    for more in ({}, {"auto": True}, {"objective": "implicit", "settings": {"model.values": "weight"}}):
        with pytest.raises(ValueError, match=f'{name}.parquet: the column "rating" is missing'):
            factors("odd", **more)


@pytest.mark.parametrize("odd", ["first", "last", "struct"])
def test_unreadable_times_are_an_error_only_if_they_are_needed(table, odd):
    bare = table.select(["user", "item", "rating"])
    dated = bare.append_column("time", pa.array([{"seconds": 5} if odd == "struct" else 1_700_000_000] * len(bare)))
    write_parts("odd", (bare if odd == "first" else dated)[:1000], (bare if odd == "last" else dated)[1000:])
    for objective in ("explicit", "implicit"):
        np.testing.assert_array_equal(factors("odd", objective=objective), factors(bare, objective=objective))
    with pytest.raises(ValueError, match="select its time column" if odd == "struct" else r"the column .time."):
        factors("odd", objective="implicit", settings={"model.trend": "7d"})


def test_ambiguous_columns_are_rejected(table):
    with pytest.raises(ValueError, match="two columns named 'rating'"):
        factors(write_parts("twice", table.append_column("rating", table["part"])))


def test_decimal_ids_are_the_integers_of_other_parts(table):
    decimals = table.set_column(0, "user", table["user"].cast(pa.decimal128(30, 2)))
    np.testing.assert_array_equal(factors(write_parts("scales", table, decimals)), factors(table))


def test_parts_with_different_partition_columns(table):
    bare = table.select(["user", "item", "rating"])
    write_parts("grown/y=1", bare[:1000])
    write_parts("grown/y=2/m=1", bare[1000:])
    np.testing.assert_array_equal(factors("grown"), factors(bare))


def test_features_in_parts_with_any_names(table):
    items = pa.table({"item": range(9000), "color": ["red", "blue", "green"] * 3000})
    model = Factorization("implicit", rank=2, epochs=1)
    assert 8999 in model.fit("file", item_features=write_parts("items", items[:50], items[50:])).item_ids_
    write_parts("ITEMS.PARQUET/a/b", items[:50], items[50:])
    assert 8999 in model.fit("file", item_features="ITEMS.PARQUET").item_ids_


def test_other_schemes_are_rejected(table):
    for data, more in (("gs://shop/events", {}), ("file", {"checkpoints": "gs://shop/checkpoints"})):
        with pytest.raises(ValueError, match="gs://"):
            factors(data, **more)
    assert not os.path.exists("gs:")
