#!/usr/bin/env python3
"""Lists that other programs take over: of whom, of which items, and files that appear whole or not at all."""
import os
import resource
import signal
import subprocess
import unittest

from program import PROGRAM, ProgramTest, settings

CONFIG = """data.train = "clicks.csv"
model = {objective = "implicit", rank = 4}
output = {model = "model", keep_seen = false}
"""


def clicks():
    """24 users in two groups; "rare" has one click. Of "zoe" nothing counts."""
    for user in range(24):
        group = user % 2
        for k in range(8):
            if (user // 2 + k) % 8 != 0:
                yield f"u{user},g{group}-{k},1\n"
    yield "u0,rare,1\n"
    yield "zoe,g0-1,0\n"


class ListsTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.write("clicks.csv", "user,item,count\n" + "".join(clicks()))
        self.write("run.toml", CONFIG)
        self.run_well("train", "run.toml", *settings(data={"min_value": 1, "users": 0}))

    def lists(self, *words, status=0):
        """user -> its items, and what was said."""
        finished = self.call("recommend", "model", *words)
        self.assertEqual(finished.returncode, status, finished.stderr)
        found = {}
        for line in finished.stdout.splitlines():
            user, item, _ = line.split("\t")
            found.setdefault(user, []).append(item)
        return found, finished.stderr

    def test_users_of_a_file(self):
        self.write("users.txt", "u3\nu1\nnobody\n")
        found, said = self.lists("--users-file", "users.txt", "--top", 3)
        self.assertEqual(list(found), ["u1", "u3"])
        self.assertIn("1 of its 3 users", said)
        found, _ = self.lists("--users-file", "users.txt", "--top", 3, "--fallback", "popular")
        self.assertEqual(list(found), ["u1", "u3", "nobody"])
        self.write("users.txt", "nobody\n")
        _, said = self.lists("--users-file", "users.txt", status=2)
        self.assertIn("the model knows none of these users", said)

    def test_a_first_line_of_zero_is_an_id(self):
        self.write("numbers.csv", "user,item\n" + "".join(f"{user},{user % 5}\n" for user in range(20)))
        self.run_well("train", "run.toml", "--set", "data.train=numbers.csv")
        for text, users in (("0\n7\n", ["0", "7"]), ("user\n7\n", ["7"])):
            self.write("users.txt", text)
            self.assertEqual(list(self.lists("--users-file", "users.txt")[0]), users, text)

    def test_lists_are_read_with_the_columns_of_the_model_and_of_the_command(self):
        self.write("events.csv", "user_id,who,item_id,what\n,u1,1,mug\n7,u1,2,cap\n,u2,3,cap\n,u3,4,pen\n")
        self.run_well("train", "run.toml", "--set", "data.train=events.csv", "--set", "data.columns.user=who",
                      "--set", "data.columns.item=what")
        found, _ = self.lists("--users-file", "events.csv", "--items-file", "events.csv", "--exclude", "events.csv")
        self.assertEqual(found["u1"], ["pen"])
        self.assertEqual(list(found), ["u1", "u2", "u3"])
        self.write("mail.csv", "user,recipient\nu1,u2\n")
        found, _ = self.lists("--users-file", "mail.csv", "--columns", "user=recipient", "--exclude", "events.csv")
        self.assertEqual({user: set(items) for user, items in found.items()}, {"u2": {"mug", "pen"}})
        for more in ([], ["--exclude", "events.csv"]):
            _, said = self.lists("--users-file", "mail.csv", "--columns", "user=absent", *more, status=2)
            self.assertIn('there is no column "absent"', said)

    def test_some_items_only(self):
        found, _ = self.lists("--users", "all", "--top", 99)
        self.assertIn("rare", found["u1"])
        found, _ = self.lists("--users", "all", "--top", 99, "--min-count", 2)
        self.assertNotIn("rare", found["u1"])
        self.assertEqual(len(found["u1"]), 16)
        _, said = self.lists("--users", "u1", "--min-count", 1000, status=2)
        self.assertIn("--min-count 1000: no items are left to recommend", said)

    def test_history_and_exclude_together(self):
        self.write("new.csv", "max,g0-1\nmax,g0-2\nmax,g0-3\n")
        self.write("hidden.csv", "max,g0-4\nmax,g0-5\nu1,g0-6\n")
        found, _ = self.lists("--history", "new.csv", "--exclude", "hidden.csv", "--top", 99)
        self.assertEqual(list(found), ["max"])
        self.assertTrue({"g0-6", "g0-7", "g0-0"} <= set(found["max"]))
        self.assertFalse({f"g0-{k}" for k in range(1, 6)} & set(found["max"]))

    def test_users_of_whom_nothing_counts(self):
        self.write("new.csv", "max,g0-1\nmoe,unheard-of\n")
        found, said = self.lists("--history", "new.csv")
        self.assertEqual(list(found), ["max"])
        self.assertIn("1 users have no interactions that the model can use and are skipped", said)
        found, _ = self.lists("--history", "new.csv", "--fallback", "popular", "--top", 2)
        self.assertEqual(len(found["moe"]), 2)

    def test_everybody_of_a_file_gets_a_list_without_what_they_have(self):
        rows = "".join(f"{user},{item}\n" for user in range(90) for item in range(500, 512) if (user + item) % 3)
        self.write("orders.csv", "customer,product\n" + rows)
        self.run_well("train", "run.toml", *settings(data={"train": "orders.csv"}, output={"model": "numbers"}))
        self.write("orders.csv", "customer,product\n" + rows + "901,500\n901,501\n902,511\n902,777\n")
        out = self.run_well("recommend", "numbers", "--users-file", "orders.csv", "--exclude", "orders.csv",
                            "--fallback", "popular", "--top", 20)
        lists = {}
        for line in out.splitlines():
            user, item, _ = line.split("\t")
            lists.setdefault(user, set()).add(int(item))
        self.assertEqual(set(lists), {*map(str, range(90)), "901", "902"})
        self.assertEqual(lists["901"], set(range(502, 512)))
        self.assertEqual(lists["902"], set(range(500, 511)))

    def test_similar_items_of_all(self):
        self.run_well("similar", "model", "--items", "all", "--top", 2, "--min-count", 2, "--out", "similar.tsv")
        lines = [line.split("\t") for line in (self.scratch / "similar.tsv").read_text().splitlines()]
        self.assertEqual(len({line[0] for line in lines}), 17)
        self.assertNotIn("rare", {line[1] for line in lines})
        self.assertTrue(all(one[:2] == other[:2] for one, other, _ in lines if one != "rare"))

    def test_a_wrong_exclude_file_is_said_or_refused(self):
        self.write("other.csv", "".join(f"p{k},q{k}\n" for k in range(50)))
        _, said = self.lists("--users", "all", "--exclude", "other.csv", status=2)
        self.assertIn("other.csv: the model knows only 0 of the 50 items to exclude", said)
        self.write("other.csv", "".join(f"p{k},g0-1\n" for k in range(50)))
        _, said = self.lists("--users", "all", "--exclude", "other.csv")
        self.assertIn("warning: other.csv: 0 of 50 interactions have a user and an item that are in the model", said)
        _, said = self.lists("--users", "all", "--exclude", "other.csv", "--strict", status=2)
        self.assertIn("concerto: error: --strict: other.csv", said)
        _, said = self.lists("--users", "all", "--exclude", "clicks.csv", "--strict")
        self.assertNotIn("warning", said)

    def test_the_format_of_an_output_follows_its_name(self):
        words = ("recommend", "model", "--users", "u1", "--out")
        for name, start in (("l.csv", b"u1,"), ("l.CSV", b"u1,"), ("l.tsv", b"u1\t"), ("l.txt", b"u1\t"),
                            ("l.json", b'{"id"'), ("l.jsonl", b'{"id"'), ("l.xlsx", b"PK")):
            self.run_well(*words, name)
            self.assertTrue((self.scratch / name).read_bytes().startswith(start), name)
        done = self.call(*words, "l.csv", "--output-format", "tsv", "--include-seen")
        self.assertNotIn("warning", done.stderr)
        self.assertTrue((self.scratch / "l.csv").read_text().startswith("u1\t"))
        self.assertRegex(self.call(*words, "l.csv.gz").stderr, "error: --out l.csv.gz: ")
        self.write("test.csv", "u1,g1-0\n")
        words = ("evaluate", "model", "--data", "test.csv", "--exclude", "clicks.csv", "--metrics", "hr@5",
                 "--per-user")
        self.run_well(*words, "users.tsv")
        self.assertRegex((self.scratch / "users.tsv").read_text(), "^user\thr@5\t.*\nu1\t")
        self.assertRegex(self.call(*words, "users.xlsx").stderr, "error: users.xlsx: ")

    def test_small_factors_are_not_blamed_on_a_regularization_of_zero(self):
        for regularization, weight, warns in ((0, 1e6, False), (1e-9, 1e6, False), (100, 0.1, True)):
            done = self.call("train", "run.toml", *settings(model={"regularization": regularization,
                                                                   "unobserved_weight": weight}))
            self.assertEqual((done.returncode, "nearly zero" in done.stderr), (0, warns), done.stderr)

    def test_evaluate_says_what_overlaps(self):
        finished = self.call("evaluate", "model", "--data", "clicks.csv", "--exclude", "clicks.csv")
        self.assertIn("test interactions are also in --exclude clicks.csv", finished.stderr)
        finished = self.call("evaluate", "model", "--data", "clicks.csv", "--exclude", "clicks.csv", "--strict")
        self.assertEqual(finished.returncode, 2)
        self.write("ratings.csv", "".join(f"u{k % 20},i{k % 17},{1 + k % 5}\n" for k in range(340)))
        self.run_well("train", "run.toml", *settings(data={"train": "ratings.csv"}, model={"objective": "explicit"},
                                                     output={"model": "rated"}))
        finished = self.call("evaluate", "rated", "--data", "ratings.csv", "--metrics", "rmse")
        self.assertIn("the model was trained on about 100% of the interactions in ratings.csv", finished.stderr)

    def limited(self, *words):
        """A call that may write 900 bytes to a file: what a full disk does."""
        def few_bytes():
            signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
            resource.setrlimit(resource.RLIMIT_FSIZE, (900, 900))
        return subprocess.run([PROGRAM, *words], cwd=self.scratch, capture_output=True, text=True, check=False,
                              restore_signals=False, preexec_fn=few_bytes, timeout=60)

    def test_files_are_written_whole_or_not_at_all(self):
        self.run_well("recommend", "model", "--users", "u1", "--out", "lists.tsv")
        self.run_well("export", "model", "--output-format", "safetensors", "--out", "factors")
        before = {name: (self.scratch / name).read_bytes() for name in self.names() if (self.scratch / name).is_file()}
        self.run_well("train", "run.toml", *settings(output={"model": "bigger"}, model={"rank": 16}))
        for words in (["recommend", "bigger", "--users", "all", "--out", "lists.tsv"],
                      ["similar", "bigger", "--items", "all", "--out", "lists.tsv"],
                      ["export", "bigger", "--output-format", "safetensors", "--out", "factors"]):
            finished = self.limited(*words)
            self.assertEqual(finished.returncode, 1, finished.stderr)
            after = {name: (self.scratch / name).read_bytes() for name in before}
            self.assertEqual(after, before, words)
        self.assertEqual([name for name in os.listdir(self.scratch) if name.startswith(".")], [])


if __name__ == "__main__":
    unittest.main()
