"""Workers that prepare a file together get the data, the defaults and the errors of one process."""
import gzip
import os
import random
import re
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import long_only, variants
from serving import Server
from spill_test import unsanitized

CONFIG = """
data = {train = "train.csv"}
model = {rank = 4}
solver = {kind = "als", epochs = 2}
compute = {backend = "cpu", threads = 1, deterministic = true}
output = {model = "out/model", report = "report.json"}
"""
HEADER = "user,item,rating,timestamp\n"
IMPLICIT = "model.objective=implicit"


def interactions(count, seed, user="customer-{}"):
    """Lines with repeated pairs, rare users and rare items. Workers share files of more than a megabyte."""
    draw = random.Random(seed)
    return [f"{user.format(int(draw.expovariate(1 / 500)))},article-{int(draw.expovariate(1 / 80))},"
            f"{draw.randint(1, 5)},{draw.randrange(10**9, 10**9 + 10**7)}\n" for _ in range(count)]


class PreparingTest(ElasticJobsTest):
    def setUp(self):
        super().setUp()
        (self.scratch / "run.toml").write_text(CONFIG)
        self.lines = interactions(40_000, 1)
        self.write("train.csv", self.lines)

    def write(self, name, lines):
        (self.scratch / name).write_text(HEADER + "".join(lines))

    def outcome(self):
        report = self.read_json("report.json")
        files = {path.name: hash(path.read_bytes()) for path in (self.scratch / "out/model").glob("*.bin")}
        metrics = {name: round(value, 8) for name, value in report["final"].get("metrics", {}).items()}
        return {**files, **report["data"], **metrics, **report["config"]["model"]}

    def expect_same(self, *settings):
        self.maxDiff = None
        self.train(0, *settings)
        expected = self.outcome()
        log = self.train(3, *settings)
        self.assertIn("with 3 workers", log)
        if "memory_limit_bytes" not in " ".join(settings):
            self.assertNotIn("spilled", log)
        self.assertEqual(self.outcome(), expected)
        self.assertEqual(self.outputs(), ["model"])
        return log

    def test_splits_filters_and_duplicates(self):
        self.write("test.csv", interactions(3000, 2))
        self.write("validation.csv", interactions(3000, 3))
        (self.scratch / "items.csv").write_text("item,kind\n" + "".join(f"article-{k},k{k % 7}\n" for k in range(900)))
        for settings in variants(
                [IMPLICIT, "data.test=test.csv", "data.validation=validation.csv", "data.min_value=3"],
                [IMPLICIT, "data.split.test=0.2", "data.split.by=last", "data.validation=0.1", "data.min_count=5"],
                long=[["data.split.test=0.1", "data.validation=0.1", "solver.stop_after=1"],
                      [IMPLICIT, "data.split.test=0.2", "data.split.by=time", "model.half_life=30d"],
                      [IMPLICIT, "model.values=weight", "data.max_value=4", "data.item_features=items.csv",
                       "data.split.test=0.1", "data.validation=0.1"],
                      ["data.validation=validation.csv", "data.split.test=0.1", "output.keep_seen=true"],
                      [IMPLICIT, "data.validation=validation.csv", "data.item_features=items.csv",
                       "model.repeats=true"],
                      [IMPLICIT, "model.auto=true"]]):
            with self.subTest(settings):
                self.expect_same(*settings)

    def test_a_refit_adds_the_validation_file(self):
        for trained, added in variants(("{}000", "customer-{}"), long=[("customer-{}",) * 2, ("{}000",) * 2]):
            with self.subTest(trained=trained, added=added):
                self.write("train.csv", interactions(45_000, 1, trained))
                self.write("validation.csv", interactions(1000, 2, trained) + interactions(2000, 3, added))
                self.expect_same("data.validation=validation.csv", "solver.refit=true")

    def test_stored_events_and_erasures(self):
        cases = variants(("{}000", "article-", "visitor"),
                         long=[("customer-{}", "", "visitor"), ("{}000", "", "17"), ("{}000.0", "article-", "17")])
        for number, (user, item, stranger) in enumerate(cases):
            with self.subTest(user=user, item=item, stranger=stranger):
                self.write("train.csv", [line.replace("article-", item) for line in interactions(60_000, 1, user)[1:]
                                         if not line.startswith("0")])
                self.train(0, IMPLICIT)
                server = Server(self, "out/model", "--event-store", f"{number}.db")
                for erased in (3, 900):
                    server.answer(f"/users/{user.format(erased)}", method="DELETE")
                server.answer("/interactions", [{"user": who, "item": what, "value": 2, "time": "2001-12-01"}
                                                for who in (user.format(3), user.format(5), user.format(800), stranger)
                                                for what in (f"{item}1", f"{item}70", f"{stranger}000")])
                server.stop()
                self.expect_same(f"data.event_store={number}.db", "data.split.test=0.1")
                self.expect_same(f"data.event_store={number}.db", IMPLICIT, "model.recency=1", "model.values=weight")

    def test_workers_with_other_files_are_rejected_before_they_compare_settings(self):
        catalog = "item,kind\n" + "".join(f"article-{k},k{k % 7}\n" for k in range(900))
        (self.scratch / "items.csv").write_text(catalog + "new,k1\n")
        (self.scratch / "other/out").mkdir(parents=True)
        (self.scratch / "other/run.toml").write_text(CONFIG)
        for key, lines, cold in (("data.train", self.lines[900:], "new"), ("data.item_features", self.lines, "newer")):
            self.write("other/train.csv", lines)
            (self.scratch / "other/items.csv").write_text(f"{catalog}{cold},k1\n")
            said = self.train(2, IMPLICIT, "model.auto=true", "data.item_features=items.csv", status=2,
                              script='[ $CONCERTO_RANK = 0 ] || cd other; exec "$@"')
            self.assertRegex(said, f"error: .*{key}")

    @unsanitized
    @long_only
    def test_auto_chooses_as_one_process_does_under_a_limit(self):
        self.write("train.csv", [f"u{k % 30_000}-{line}" for k, line in enumerate(interactions(200_000, 1, "a"))])
        log = self.expect_same(IMPLICIT, "model.auto=true", "model.loss=squared", "model.rank=128", "solver.epochs=1",
                               "model.regularization=0.1", "compute.memory_limit_bytes=160000000")
        self.assertIn("the memory limit reduces the sample", log)

    def test_ids_are_text_if_any_worker_finds_text(self):
        numbered = interactions(45_000, 1, "{}000")
        for last in ("7,article-1,3,1000000000\n", "007,article-1,3,1000000000\n"):
            self.write("train.csv", [*numbered, last])
            self.expect_same("data.split.test=0.1")

    def test_line_breaks_in_quotes_do_not_begin_a_share(self):
        notes = [line[:-1] + ',"a\nu,i,1,1000000000,b\nu,j,1,1000000000,c"\n' for line in self.lines]
        (self.scratch / "train.csv").write_text(HEADER[:-1] + ",note\n" + "".join(notes))
        self.expect_same()

    def test_compressed_files_are_shared_whole_and_evenly(self):
        (self.scratch / "parts").mkdir()
        borders = (0, 13_200, 26_500, 40_000)  # The second part begins within the first third of all bytes.
        texts = {f"parts/{k}.csv.gz": self.lines[borders[k]:borders[k + 1]] for k in range(3)}
        for name, lines in (texts | {"one.csv.gz": self.lines}).items():
            (self.scratch / name).write_bytes(gzip.compress((HEADER + "".join(lines)).encode(), 0))
        for name in variants("parts", long=["one.csv.gz"]):
            self.assertEqual("to share this work" in self.expect_same(f"data.train={name}"), name != "parts")

    def test_the_first_bad_line_is_reported_with_its_number(self):
        for number in (39_000, 20_000):
            self.lines[number - 2] = "customer-1,article-1,good,1000000000\n"
            self.write("train.csv", self.lines)
            message = re.search(rf"train.csv:{number}.*", self.train(0, status=2))[0]
            self.assertIn(message, self.train(3, status=2))
            self.assertEqual(self.outputs(), [])

    def test_copies_in_another_order_are_not_spliced(self):
        self.train(0)
        expected = self.read_json("report.json")["data"]["train_entries"]
        (self.scratch / "other/out").mkdir(parents=True)
        (self.scratch / "other/run.toml").write_text(CONFIG)
        self.write("other/train.csv", self.lines[::-1])
        for name in ("train.csv", "other/train.csv"):
            os.utime(self.scratch / name, (10**9, 10**9))
        self.train(2, IMPLICIT, script='[ $CONCERTO_RANK = 0 ] || cd other; exec "$@"')
        self.assertEqual(self.read_json("report.json")["data"]["train_entries"], expected)

    def test_preparing_is_not_counted_as_the_traffic_of_an_epoch(self):
        self.train(3)
        first, second = self.read_json("report.json")["replication"]["bytes_sent"]
        self.assertLess(first, 1.5 * second)

    def test_a_refit_reports_no_validation_metrics_that_ignore_recency(self):
        log = self.train(2, IMPLICIT, "data.validation=0.1", "solver.refit=true", "model.recency=1")
        self.assertIn("no final validation metrics", log)
        self.assertFalse(self.read_json("report.json")["final"].get("validation"))

    def test_an_encrypted_job_has_the_same_loss(self):
        self.train(0)
        expected = self.read_json("report.json")["final"]["loss"]
        self.call(PROGRAM, "key", "new", "key")
        self.assertIn("with 2 workers", self.train(2, "security.at_rest_key=key", "output.model=out/secret"))
        self.assertEqual(self.read_json("report.json")["final"]["loss"], expected)


if __name__ == "__main__":
    unittest.main()
