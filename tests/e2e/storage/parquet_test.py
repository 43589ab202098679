#!/usr/bin/env python3
"""Parquet files, Hive trees and globs give the model that the same rows give as CSV, and lists can be Parquet."""
import csv
import datetime
import decimal
import itertools
import json
import os
import random
import subprocess
import unittest
import unittest.mock
import uuid

from long_runs import variants
from object_store import restart_with_pyarrow
from program import HAS_ARROW, PROGRAM, SECONDS, ProgramTest

WHY_NOT = restart_with_pyarrow() if HAS_ARROW else "SKIPPED: the Arrow module was not built"
if not WHY_NOT:
    import pyarrow as pa
    import pyarrow.parquet as pq

START = datetime.datetime(2021, 3, 1)
QUICK = ("--set", "model.rank=4", "--set", "solver.epochs=2", "--threads", 2)


def interactions(count=3000):
    draw = random.Random(1)
    pairs = sorted(draw.sample(range(90 * 70), count), key=lambda pair: pair % 70 % 3)
    return {"user": [pair // 70 + 1 for pair in pairs], "item": [pair % 70 + 1 for pair in pairs],
            "rating": [draw.randrange(1, 11) / 2 for _ in pairs],
            "timestamp": [START + datetime.timedelta(seconds=draw.randrange(10**7)) for _ in pairs]}


@unittest.skipIf(WHY_NOT, WHY_NOT)
class ParquetTest(ProgramTest):
    def write_csv(self, name, columns, has_header=True):
        (self.scratch / name).parent.mkdir(parents=True, exist_ok=True)
        with (self.scratch / name).open("w", newline="") as file:
            header = [list(columns)] if has_header else []
            csv.writer(file).writerows(header + list(zip(*columns.values(), strict=True)))
        return name

    def write_parquet(self, name, columns, **options):
        (self.scratch / name).parent.mkdir(parents=True, exist_ok=True)
        pq.write_table(pa.table(columns), self.scratch / name, **options)
        return name

    def model_of(self, data, *options):
        self.run_well("train", data, "--out", "model", *QUICK, *options)
        return self.digests("model")

    def assert_rejected(self, words, *arguments):
        finished = self.call(*arguments, *(() if "--out" in arguments else ("--out", "rejected")))
        self.assertEqual(finished.returncode, 2, finished.stderr)
        self.assertIn(words, finished.stderr)

    def test_workers_share_row_groups_evenly(self):
        lines = range(60_000)  # Workers share only files of more than a megabyte.
        table = pa.table({"user": [f"customer-{k % 997}" for k in lines], "item": [f"article-{k % 89}" for k in lines]})
        with pq.ParquetWriter(self.scratch / "log.parquet", table.schema, compression="none",
                              use_dictionary=False) as writer:
            for begin, end in itertools.pairwise((0, 19_900, 40_100, 60_000)):
                writer.write_table(table[begin:end])
        options = ("--objective", "implicit", "--set", "compute.deterministic=true")
        expected = self.model_of("log.parquet", *options)
        job = subprocess.run([os.environ["CONCERTO_LAUNCH"], "--nproc-per-node", "3", "--", PROGRAM, "train",
                              "log.parquet", "--out", "shared", *map(str, QUICK), *options],
                             cwd=self.scratch, capture_output=True, text=True, timeout=SECONDS, check=True)
        self.assertIn("with 3 workers", job.stderr)
        self.assertNotIn("to share this work", job.stderr)
        self.assertEqual(self.digests("shared"), expected)

    def test_whole_decimals_are_integers(self):
        plain = {"user": [0, 7, 7, 2**40], "item": [0, 0, 100, 100]}
        decimals = {name: pa.array(map(decimal.Decimal, ids), pa.decimal128(38, 10)) for name, ids in plain.items()}
        self.assertEqual(self.model_of(self.write_parquet("decimals.parquet", decimals), "--objective", "implicit"),
                         self.model_of(self.write_csv("plain.csv", plain), "--objective", "implicit"))

    def test_an_export_can_be_imported(self):
        for factors in (3, 12):
            self.run_well("train", self.write_csv("data.csv", interactions()), "--factors", factors, "--out", "model")
            self.run_well("export", "model", "--out", "factors.parquet")
            self.run_well("import", "factors.parquet", "--out", "imported")
            self.assertEqual(*(self.run_well("recommend", one, "--users", "all", "--include-seen")
                               for one in ("model", "imported")))
        factors = {"kind": ["user", "item"], "id": [7, 8], "features": [[1, 2], [3, 4]]}
        self.run_well("import", self.write_parquet("other.parquet", factors), "--out", "imported")
        rewritten = self.write_parquet("biased.parquet", factors | {"bias": [0.5, 0.25]})
        self.assert_rejected('no "mean"', "import", rewritten)
        self.run_well("import", rewritten, "--objective", "explicit", "--out", "imported")
        for change, words in (({"features": [[1, 2], [3, None]]}, "row 2: a factor or a bias is missing"),
                              ({"features": [[1, 2], None]}, "row 2: the features must be a list"),
                              ({"id": [7, 8.5]}, "row 2: 8.5 is fractional")):
            self.assert_rejected(words, "import", self.write_parquet("bad.parquet", factors | change))
        self.assert_rejected('no column "kind"', "import", self.write_parquet("data.parquet", interactions()))

    def test_strings_with_nulls_in_every_encoding(self):
        rows = interactions()
        rows["user"] = [f"user {user}" * (1 + user % 4) if user % 7 else None for user in rows["user"]]
        expected = self.model_of(self.write_csv("data.csv", rows), "--missing", "skip")
        encoded = ({"use_dictionary": False, "column_encoding": {"user": name}}
                   for name in ("PLAIN", "DELTA_LENGTH_BYTE_ARRAY", "DELTA_BYTE_ARRAY"))
        for options in ({}, {"dictionary_pagesize_limit": 500}, {"data_page_version": "2.0"}, *encoded):
            self.write_parquet("data.parquet", rows, row_group_size=700, data_page_size=8, write_batch_size=5,
                               **options)
            self.assertEqual(self.model_of("data.parquet", "--missing", "skip"), expected, options)

    def test_every_type_gives_the_model_of_the_csv_file(self):
        rows = interactions()
        by_time = ("--split", 0.1, "--set", "data.split.by=time")
        expected = self.model_of(self.write_csv("data.csv", rows), *by_time)
        types = [(pa.int32(), pa.float32(), pa.timestamp("ms")), (pa.uint64(), pa.float64(), pa.timestamp("ns", "UTC")),
                 (pa.float64(), pa.float16(), pa.timestamp("s")), (pa.string(), pa.string(), pa.string()),
                 (pa.uint8(), pa.decimal128(3, 1), pa.timestamp("us"))]
        for ids, values, times in types:
            with self.subTest(ids=ids, values=values):
                ratings = [decimal.Decimal(str(value)) for value in rows["rating"]]
                table = {"note": ["x"] * 3000, "item": pa.array(rows["item"]).cast(ids),
                         "user": pa.array(rows["user"]).cast(ids), "timestamp": pa.array(rows["timestamp"]).cast(times),
                         "rating": pa.array(ratings if pa.types.is_decimal(values) else rows["rating"]).cast(values)}
                self.write_parquet("data.bin", table, row_group_size=700, compression="zstd")
                self.assertEqual(self.model_of("data.bin", *by_time), expected)
        self.write_parquet("old.parquet", rows, use_deprecated_int96_timestamps=True)
        self.assertEqual(self.model_of("old.parquet", *by_time), expected)

    def write_frame(self, name, columns, index):
        metadata = {"pandas": json.dumps({"index_columns": [index]})}
        pq.write_table(pa.table(columns, metadata=metadata), self.scratch / name, row_group_size=30)
        return name

    def test_a_pandas_index_is_not_a_value(self):
        rows = interactions(300)
        for index in ("__index_level_0__", "line"):
            columns = {"who": rows["user"], "what": rows["item"], index: range(900, 0, -3)}
            self.assertRegex(self.run_well("inspect", self.write_frame("data.parquet", columns, index)), "values +none")

    def test_nested_features_and_a_range_index_give_the_model_of_json_lines(self):
        draw = random.Random(2)
        rows = [{"stock": draw.randrange(70), "paths": [["all", f"k{k % 3}"], [f"s{k % 4}"]], "wait": k % 3,
                 "details": {"color": f"c{k % 5}", "size": f"{k} cm"}, "offers": {"shop": {"a": f"v{k % 2}", "b": k}},
                 "sizes": [k % 4 + 0.5] * (k % 30 + 1),
                 "vector": None if k == 9 else [draw.randrange(64) / 8 for _ in range(12)]} for k in range(80)]
        self.write("items.jsonl", "".join(json.dumps({"item": k + 1, **row}) + "\n" for k, row in enumerate(rows)))
        types = {"details": pa.map_(pa.string(), pa.string()), "wait": pa.duration("s"),
                 "offers": pa.map_(pa.string(), pa.struct({"a": pa.string(), "b": pa.int8()})),
                 "vector": pa.large_list(pa.float64())}
        self.write_frame("items.parquet",
                         {key: pa.array([row[key] for row in rows], types.get(key)) for key in rows[0]},
                         {"kind": "range", "name": "item", "start": 1, "stop": 81, "step": 1})
        scores = []
        for features in ("items.jsonl", "items.parquet"):
            self.model_of(self.write_csv("data.csv", interactions()), "--item-features", features)
            lines = self.run_well("recommend", "model", "--users", 1, "--top", 80).splitlines()
            scores.append(dict(line.split("\t")[1:] for line in lines))
        for item, score in scores[0].items():
            self.assertAlmostEqual(float(scores[1][item]), float(score), places=3)

    def test_ids_follow_the_rules_of_text(self):
        rows = interactions(600)
        del rows["timestamp"]
        kinds = {"text": lambda n: f'\u00e9, "{n}"', "padded": lambda n: f"{n:04}", "negative": lambda n: n - 40,
                 "large": lambda n: 2**62 + n, "uuid": lambda n: uuid.UUID(int=n * 2**100 + n)}
        for name, rename in kinds.items():
            with self.subTest(name):
                renamed = {**rows, "user": [rename(user) for user in rows["user"]]}
                expected = self.model_of(self.write_csv("data.csv", renamed))
                column = pa.array([user.bytes for user in renamed["user"]], pa.binary(16)) if name == "uuid" else (
                    pa.array(renamed["user"]).dictionary_encode())
                self.assertEqual(self.model_of(self.write_parquet("data.parquet", {**renamed, "user": column})),
                                 expected)

    def test_structs_and_lists(self):
        lists = {user: random.Random(user).sample(range(1, 40), 2 + user % 7) for user in range(1, 60)}
        flat = {"user": [user for user, items in lists.items() for _ in items],
                "item": [item for items in lists.values() for item in items]}
        implicit = ("--objective", "implicit")
        expected = self.model_of(self.write_csv("data.csv", flat), *implicit)
        self.write_parquet("lists.parquet", {"user": list(lists), "items": list(lists.values())})
        self.assertEqual(self.model_of("lists.parquet", *implicit), expected)
        self.write_parquet("structs.parquet", {"event": [{"user_id": user, "item_id": item}
                                                         for user, item in zip(*flat.values(), strict=True)]})
        self.assertEqual(self.model_of("structs.parquet", *implicit), expected)

    def test_a_null_is_named_or_skipped(self):
        rows = interactions(600)
        rows["item"][450] = None
        self.write_parquet("data/part-0.parquet", {name: cells[:400] for name, cells in rows.items()})
        self.write_parquet("data/part-1.parquet", {name: cells[400:] for name, cells in reversed(rows.items())})
        self.assert_rejected('data/part-1.parquet: row 51: column "item": the item is missing', "train", "data")
        skip = ("--missing", "skip")
        self.assertEqual(self.model_of("data", *skip), self.model_of(self.write_csv("data.csv", rows), *skip))

    def write_tree(self, name, rows, write):
        """Partitions by item, with the name that Hive gives to an id with special characters."""
        for item in sorted(set(rows["item"])):
            part = {key: [cell for cell, own in zip(cells, rows["item"], strict=True) if own == item]
                    for key, cells in rows.items() if key != "item"}
            write(f"{name}/year={2020 + int(item[-1]) % 2}/item={item.replace('/', '%2F')}/{uuid.uuid4()}", part)
        (self.scratch / name / "_SUCCESS").touch()

    def test_partitions_are_columns_and_a_glob_selects_them(self):
        rows = interactions(900)
        rows = {"user": rows["user"], "item": [f"a/{item % 9},{item % 9}" for item in rows["item"]],
                "rating": rows["rating"]}
        keep_last = ("--set", "data.duplicates=last")

        def write_json(name, part):
            (self.scratch / name).parent.mkdir(parents=True)
            self.write(name, "".join(json.dumps(dict(zip(part, row, strict=True))) + "\n"
                                     for row in zip(*part.values(), strict=True)))

        odd = {key: [cell for cell, item in zip(cells, rows["item"], strict=True) if int(item[-1]) % 2]
               for key, cells in rows.items()}
        expected = [self.model_of(self.write_csv("data.csv", table), *keep_last) for table in (rows, odd)]
        for name, write in (("parquet", self.write_parquet), ("csv", self.write_csv), ("json", write_json)):
            with self.subTest(name):
                self.write_tree(name, rows, write)
                self.assertEqual([self.model_of(name, *keep_last),
                                  self.model_of(f"{name}/year={{2021,2023}}/item=*", *keep_last)],
                                 expected)
        self.assert_rejected("no file matches the pattern", "train", "parquet/year=1*")

    def test_a_partition_is_not_taken_for_the_values_of_a_file_without_a_header(self):
        rows = interactions(300)
        self.write_csv("tree/day=3/part-0.csv", {"user": rows["user"], "item": rows["item"]}, has_header=False)
        self.assertIn("(ignored", self.call("inspect", "tree", "--columns", "user=1,item=2,value=none").stderr)
        self.assertNotIn("value =", self.call("inspect", "tree").stderr)

    def test_partitions_yield_to_the_columns_of_the_files(self):
        rows = interactions(300)
        pairs = {"user": rows["user"], "item": rows["item"]}
        for write in (self.write_parquet, self.write_csv):
            with self.subTest(write.__name__):
                write("pairs/_shard=1/month=3/part-0", pairs)
                self.write("pairs/_note=1", "not data")
                self.assertNotIn("value =", self.call("inspect", "pairs").stderr)
                self.assertIn("value = month", self.call("inspect", "pairs", "--columns", "value=4").stderr)
                write("dated/date=2021-03-01/part-0", pairs)
                self.assertIn("time = date", self.call("inspect", "dated").stderr)
                write("dated/date=2021-03-01/part-0", {**pairs, "event_time": rows["timestamp"]})
                self.assertIn("time = event_time", self.call("inspect", "dated").stderr)

    def test_partitions_are_read_in_numerical_order(self):
        rows = interactions(300)
        self.write_parquet("tree/month=2/part-0", {**rows, "rating": rows["rating"][::-1]})
        self.write_parquet("tree/month=10/part-0", rows)
        self.assertEqual(self.model_of("tree", "--set", "data.duplicates=last"), self.model_of("tree/month=10"))

    def test_an_unused_column_may_hold_any_time(self):
        rows = interactions(300)
        self.write_parquet("data.parquet", {**rows, "expires": pa.array([2**63 - 1, 0] * 150, pa.timestamp("ms"))})
        self.assertEqual(self.model_of("data.parquet"), self.model_of(self.write_csv("data.csv", rows)))

    def test_a_file_that_a_glob_matches_is_not_overwritten(self):
        self.write_csv("days/1.csv", interactions(300))
        self.assert_rejected("would overwrite the input", "train", "days/*.csv", "--report", "days/1.csv")

    def write_json(self, name, columns):
        (self.scratch / name).parent.mkdir(parents=True, exist_ok=True)
        rows = (dict(zip(columns, row, strict=True)) for row in zip(*columns.values(), strict=True))
        (self.scratch / name).write_text("".join(json.dumps(row, default=str) + "\n" for row in rows))

    def test_a_part_that_lacks_a_column_in_use_is_named(self):
        commands = {"rating": [("train",), ("train", "--auto"), ("prepare",)], "item": [("train",)],
                    "timestamp": [("train", "--split", 0.1, "--split-by", "time")]}
        writers = {"parquet": self.write_parquet, "csv": self.write_csv, "json": self.write_json}
        tables = map(interactions, variants(50, long=[6000]))
        for kind, rows, column, odd in itertools.product(writers, tables, commands, range(2)):
            for part in range(3):
                writers[kind](f"{kind}/part-{part}", {name: cells for name, cells in rows.items()
                                                      if part != odd or name != column})
            for command in commands[column]:
                with self.subTest(kind=kind, rows=len(rows["user"]), column=column, odd=odd, command=command):
                    finished = self.call(*command, kind, "--out", "rejected")
                    self.assertEqual(finished.returncode, 2, finished.stderr)
                    self.assertRegex(finished.stderr, f'part-{odd}:.*column "{column}"')

    def test_values_in_one_of_many_parts_are_reported_only_if_they_would_be_used(self):
        for kind, write in {"parquet": self.write_parquet, "json": self.write_json}.items():
            for part in range(200):
                rows = {"user": [part] * 400, "item": list(range(400))}
                write(f"{kind}/part-{part:03}", rows | ({"rating": [3] * 400} if part == 101 else {}))
            self.assertIn('column "rating"', self.call("prepare", kind, "--implicit", "--out", "prepared").stderr)
            write(f"{kind}/part-199", rows | {"rating": [3] * 400})
            self.assertEqual(self.call("train", kind, "--objective", "implicit", "--out", "model").returncode, 0)

    def test_the_part_names_of_polars_hive_and_athena_are_accepted(self):
        alike = [("00000009.csv", "0000000a.csv"), ("000000_0", "000000_0_copy_1"), ("000001_0", "part-00000-ab.csv"),
                 ("0_100000.csv", "100000_200000.csv"),
                 ("20260101_020000_00012_kq7xz_bucket-00000",
                  "20260102_020000_00031_b4wtm_0f8fad5b-d9cb-469f-a165-70867728950e")]
        unrelated = [("face.csv", "feed.csv"), ("240101_1200_train.csv", "240101_1200_test.csv"),
                     ("20240101.train.csv", "20240102.test.csv"), ("20240101.csv", "20240101.json")]
        for number, names in enumerate(alike + unrelated):
            for name in names:
                self.write_csv(f"table{number}/{name}", interactions(50))
            finished = self.call("inspect", f"table{number}")
            self.assertEqual((finished.returncode, "unrelated files" in finished.stderr),
                             (0, False) if names in alike else (2, True), names)

    def test_parts_may_differ_in_unused_columns(self):
        rows = interactions()
        for kind, write in {"parquet": self.write_parquet, "json": self.write_json}.items():
            write(f"{kind}/part-0", rows)
            write(f"{kind}/part-1", rows | {"shelf": rows["item"], "score": rows["item"]})
        self.assertEqual(self.model_of("parquet"), self.model_of("json"))

    def test_bad_files_and_folders(self):
        rows = interactions(600)
        whole = (self.scratch / self.write_parquet("data/part-0.parquet", rows)).read_bytes()
        (self.scratch / "cut.parquet").write_bytes(whole[:-100])
        self.assert_rejected("cut.parquet: cannot read the Parquet file", "train", "cut.parquet")
        self.write_parquet("empty.parquet", {name: cells[:0] for name, cells in rows.items()})
        self.assert_rejected("contains no interactions", "train", "empty.parquet")
        self.write_parquet("data/part-1.parquet", {"user": [1], "item": [1]})
        self.assert_rejected('part-1.parquet: the column "rating" is missing', "train", "data")
        (self.scratch / "data/_delta_log").mkdir()
        self.write_parquet("data/day=1/part-0.parquet", rows)
        for path in ("data", "data/day=1", "data/day=*", "data/day=1/*.parquet"):
            self.assert_rejected("Delta Lake", "train", path)

    def test_row_groups_that_are_decoded_ahead_keep_their_order(self):
        draw = random.Random(2)  # Most pairs repeat, and the last rating counts.
        rows = {"user": [f"u{k}" for k in draw.choices(range(900), k=400_000)],
                "item": draw.choices(range(90), k=400_000), "rating": draw.choices(range(1, 6), k=400_000)}
        expected = self.model_of(self.write_csv("data.csv", rows))
        for size in (9_000, 70_000):
            self.write_parquet("data.parquet", rows, row_group_size=size)
            self.run_well("train", "data.parquet", "--out", "model", *QUICK[:-1], 8)
            self.assertEqual(self.digests("model"), expected)
        rows["item"][150_000] = rows["item"][300_000] = None
        self.write_parquet("data.parquet", rows, row_group_size=70_000)
        self.assert_rejected("row 150001", "train", "data.parquet", "--threads", 8)

    def test_each_row_group_has_its_own_dictionary(self):
        draw = random.Random(3)
        names = [None, "caf\xe9", "cafe\u0301", "u1 ", "15", "15.0", *(f"u{k}" for k in range(500))]
        rows = {"user": [draw.choice(names[:100 + row // 250]) for row in range(100_000)],
                "item": [f"i{k}" for k in draw.choices(range(90), k=100_000)]}
        rows["user"][30_000:60_000] = [None] * 30_000
        options = ("--objective", "implicit", "--missing", "skip")
        expected = self.model_of(self.write_csv("data.csv", rows), *options)
        for size in (5_000, 16_385, 30_000, 100_000):
            self.write_parquet("data.parquet", rows, row_group_size=size, data_page_size=1000)
            self.assertEqual(self.model_of("data.parquet", *options), expected, size)

    def test_nulls_in_a_catalog_take_no_memory(self):
        catalog = {f"tag{k}": pa.array([1 if item % 200 == k else None for item in range(40_000)], pa.int8())
                   for k in range(200)}
        self.write_parquet("items.parquet", {"item": range(40_000), **catalog})
        self.model_of(self.write_csv("data.csv", interactions()), "--item-features", "items.parquet",
                      "--set", "compute.memory_limit_bytes=120000000")

    def test_other_columns_are_not_read(self):
        rows = interactions(600)
        self.write_parquet("data.parquet", {"review": ["a long text"] * 600, **rows})
        review = pq.ParquetFile(self.scratch / "data.parquet").metadata.row_group(0).column(0)
        with (self.scratch / "data.parquet").open("r+b") as file:
            file.seek(4)
            file.write(b"\xff" * review.total_compressed_size)
        self.assertEqual(self.model_of("data.parquet"), self.model_of(self.write_csv("data.csv", rows)))

    def test_prepare_gives_the_same_directory(self):
        rows = interactions()
        for data in (self.write_csv("data.csv", rows), self.write_parquet("data.parquet", rows)):
            self.run_well("prepare", data, "--split", 0.1, "--out", f"{data}.prepared")
        self.assertEqual(self.digests("data.csv.prepared"), self.digests("data.parquet.prepared"))

    def test_lists_are_written_as_parquet(self):
        rows = interactions()
        self.model_of(self.write_parquet("data.parquet", {**rows, "item": [f"i{item}" for item in rows["item"]]}))
        self.write_parquet("users.parquet", {"name": ["a", "b"], "user_id": [7, 3]})
        for command, types in ((("recommend", "model", "--users-file", "users.parquet"), ["int64", "string", "float"]),
                               (("similar", "model", "--items", "all"), ["string", "string", "float"])):
            expected = [line.split("\t") for line in self.run_well(*command).splitlines()]
            self.run_well(*command, "--out", "out.parquet")
            table = pq.read_table(self.scratch / "out.parquet")
            self.assertEqual([str(field.type) for field in table.schema], types)
            self.assertGreaterEqual(len(expected), 20)
            for row, (first, second, score) in zip(table.to_pylist(), expected, strict=True):
                self.assertEqual([str(cell) for cell in row.values()][:2], [first, second])
                self.assertAlmostEqual(list(row.values())[2], float(score), places=4)
        self.run_well("recommend", "model", "--users", "7,nobody", "--fallback", "popular", "--output-format",
                      "parquet",
                      "--out", "x")
        self.assertEqual(set(pq.read_table(self.scratch / "x")["user"].to_pylist()), {"7", "nobody"})

    def test_factors_are_exported_as_parquet(self):
        self.model_of(self.write_parquet("data.parquet", interactions()))
        self.run_well("export", "model", "--output-format", "text", "--out", "text")
        for _ in range(2):
            self.run_well("export", "model", "--out", "factors.parquet")
        table = pq.read_table(self.scratch / "factors.parquet")
        self.assertEqual(float(table.schema.metadata[b"mean"]), float((self.scratch / "text/mean.txt").read_text()))
        self.assertEqual(table.num_rows, 90 + 70)
        for row in table.to_pylist():
            for name, values in ((f"{row['kind']}s", row["features"]), (f"{row['kind']}_biases", [row["bias"]])):
                text = (self.scratch / f"text/{name}.txt").read_text()
                lines = dict(line.split("\t", 1) for line in text.splitlines())
                stored = pa.array([float(cell) for cell in lines[str(row["id"])].split("\t")], pa.float32())
                self.assertEqual(values, stored.to_pylist())
        self.assert_rejected("is not a Concerto export", "export", "model", "--out", "data.parquet")


class WithoutTheModuleTest(ProgramTest):
    def test_the_error_says_what_to_install(self):
        (self.scratch / "data.parquet").write_bytes(b"PAR1\x15\x04\x00\x00PAR1")
        with unittest.mock.patch.dict("os.environ", CONCERTO_ARROW_MODULE="none.so"):
            finished = self.call("inspect", "data.parquet")
        self.assertEqual(finished.returncode, 2)
        self.assertIn("Arrow module", finished.stderr)


if __name__ == "__main__":
    unittest.main()
