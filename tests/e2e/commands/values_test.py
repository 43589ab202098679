#!/usr/bin/env python3
"""What values, times and repeated pairs mean to the program: right, said in a line, or refused with the remedy."""
import json
import random
import unittest

from program import ProgramTest, settings

CONFIG = """[model]
defaults = "fixed"
rank = 4
[solver]
epochs = 3
[compute]
threads = 1
[output]
model = "model"
"""


def ratings(seed=3):
    """Lines "user,item,value" of 40 users, each with 12 of 30 items."""
    draw = random.Random(seed)
    return [(user, item, draw.randint(1, 5)) for user in range(1, 41) for item in draw.sample(range(1, 31), 12)]


class ValuesTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.write("run.toml", CONFIG)

    def train(self, file, **tables):
        return self.call("train", "run.toml", *settings(data={"train": file}), *settings(**tables))

    def train_well(self, file, **tables):
        finished = self.train(file, **tables)
        self.assertEqual(finished.returncode, 0, finished.stderr)
        return finished.stderr

    def refuse(self, finished, *words):
        self.assertEqual(finished.returncode, 2, finished.stderr)
        last = finished.stderr.splitlines()[-1]
        self.assertTrue(last.startswith("concerto: error: "), last)
        for word in words:
            self.assertIn(word, last)

    def table(self, name, rows, header="user,item,rating,timestamp"):
        self.write(name, "\n".join([header, *(",".join(map(str, row)) for row in rows)]) + "\n")

    def test_the_newest_of_repeated_ratings_counts(self):
        rows = [(user, item, value, 1_600_000_000 + 7 * n) for n, (user, item, value) in enumerate(ratings())]
        self.table("clean.csv", rows)
        older = [(user, item, 6 - value, time - 1_000_000) for user, item, value, time in rows[::3]]
        self.table("repeated.csv", [*rows, *older])
        self.train_well("clean.csv")
        clean = self.digests("model")
        log = self.train_well("repeated.csv")
        self.assertIn(f"merged {len(older)} duplicate interactions", log)
        self.assertEqual(self.digests("model"), clean)
        self.train_well("repeated.csv", data={"duplicates": "last_line"})
        self.assertNotEqual(self.digests("model"), clean)

        for parts in ({"split": "{test = 0.3}"}, {"min_value": 2}):
            with self.subTest(str(parts)):
                self.train_well("clean.csv", data=parts)
                expected = self.digests("model")
                self.train_well("repeated.csv", data=parts)
                self.assertEqual(self.digests("model"), expected)

        # Held-out files and histories too.
        self.train_well("clean.csv")
        for name in ("clean.csv", "repeated.csv"):
            with self.subTest(name):
                measured = self.run_well("evaluate", "model", "--data", name)
                folded = self.run_well("recommend", "model", "--history", name)
                if name == "clean.csv":
                    expected = measured, folded
                self.assertEqual((measured, folded), expected)

    def test_times_are_looked_at_only_where_pairs_repeat(self):
        rows = [(*row, "03/04/2021") for row in ratings()]
        self.table("once.csv", rows, "user,item,rating,date")
        self.train_well("once.csv")
        self.table("twice.csv", [*rows, (*rows[0][:2], 1, "05/06/2021")], "user,item,rating,date")
        said = self.train_well("twice.csv")
        for words in ("03/04/2021", "keep the last line"):
            self.assertIn(words, said)
        by_line = self.digests("model")
        self.train_well("twice.csv", data={"duplicates": "last_line"})
        self.assertEqual(self.digests("model"), by_line)

    def test_a_directory_with_times_is_split_by_them(self):
        rows = [(*row, f"2021-0{1 + n % 9}-11") for n, row in enumerate(ratings())]
        self.table("ratings.csv", rows, "user,item,rating,date")
        by_time = {"split": '{test = 0.2, by = "last"}', "validation": 0.1}
        self.train_well("ratings.csv", data=by_time)
        expected = self.digests("model")
        self.run_well("prepare", "ratings.csv", "--out", "timed", "--keep-times")
        self.train_well("timed", data=by_time)
        self.assertEqual(self.digests("model"), expected)

        self.run_well("prepare", "ratings.csv", "--out", "plain")
        self.refuse(self.train("plain", data=by_time), "data.split", "--keep-times")
        self.write("untimed.csv", "user,item,rating\n1,2,3\n2,2,4\n")
        self.refuse(self.call("prepare", "untimed.csv", "--out", "none", "--keep-times"), "untimed.csv", "time")

    def test_returns_are_netted(self):
        sales = ratings()
        self.table("sales.csv", [*sales, (1, 99, -7)], "customer,sku,quantity")
        implicit = {"objective": "implicit"}
        weighted = {**implicit, "values": "weight"}
        self.assertIn("dropped 1 interactions that are returns", self.train_well("sales.csv", model=weighted))
        self.train_well("sales.csv", model=weighted, data={"min_value": 0})
        self.table("returns.csv", [(500, 3, 2), (500, 4, -2)], "customer,sku,quantity")
        self.table("kept.csv", [(500, 3, 2)], "customer,sku,quantity")
        self.assertEqual(*(self.call("recommend", "model", "--history", name, "--min-value", "-5", "--top", 1,
                                     "--exclude", "returns.csv").stdout.split()[1]
                           for name in ("returns.csv", "kept.csv")))
        self.train_well("sales.csv", model={**implicit, "alpha": 10})  # dislikes

    def test_values_that_say_nothing_are_named(self):
        same = [(user, item, 1) for user, item, _ in ratings()]
        self.table("clicks.csv", same, "user,item,rating")
        self.refuse(self.train("clicks.csv"), "all ratings are 1", "implicit")
        self.run_well("prepare", "clicks.csv", "--out", "prepared")
        self.refuse(self.train("prepared"), "all ratings are 1")
        self.assertNotIn("warning", self.train_well("clicks.csv", model={"objective": "implicit"}))
        self.table("ratings.csv", ratings(), "user,item,rating")
        self.assertNotIn("warning", self.train_well("ratings.csv"))

    def test_zeros_among_clicks_are_named(self):
        shown = [(user, item, value % 2) for user, item, value in ratings()]
        zeros = sum(1 for row in shown if row[2] == 0)
        self.table("shown.csv", shown, "user,item,clicks")
        implicit = {"objective": "implicit"}
        said = self.train_well("shown.csv", model=implicit)
        self.assertIn(f"shown.csv: {zeros} interactions have a value of 0 or less", said)
        self.assertNotIn("warning", self.train_well("shown.csv", model=implicit, data={"min_value": 1}))
        self.assertNotIn("warning", self.train_well("shown.csv", model={**implicit, "alpha": 10}))
        log = self.train_well("shown.csv", model={**implicit, "alpha": 10}, data={"split": "{test = 0.3}"})
        self.assertIn("interactions in the test set have a value of 0 or less", log)

    def test_an_objective_without_bound_ends_the_run(self):
        self.table("ratings.csv", ratings(), "user,item,rating")
        fast = {"kind": "sgd", "learning_rate": 40, "epochs": 50}
        self.refuse(self.train("ratings.csv", solver=fast), "epoch", "solver.learning_rate")
        self.assertFalse((self.scratch / "model").exists())
        rows = [(user, item, 16 * 10**8 * value) for user, item, value in ratings()]
        self.table("times.csv", rows, "user,item,rating")
        self.refuse(self.train("times.csv", solver={"kind": "sgd"}, model={"regularization": 0.05}), "epoch",
                    "data.columns", "implicit")
        self.assertIn("the largest rating is 8e+09, which looks like a timestamp", self.train_well("times.csv"))

    def test_inspect_reads_repeated_pairs_alike(self):
        self.table("ratings.csv", [(1, 10, 1, 200), (1, 10, 5, 100), (2, 10, 3, 50)])
        answer = json.loads(self.run_well("inspect", "ratings.csv", "--json"))
        self.assertEqual((answer["values"]["min"], answer["values"]["max"]), (1, 3))


if __name__ == "__main__":
    unittest.main()
