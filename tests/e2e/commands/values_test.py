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
                expected = self.learned()
                self.train_well("repeated.csv", data=parts)
                self.assertEqual(self.learned(), expected)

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
        self.refuse(self.train("twice.csv"), "03/04/2021", "--date-order")
        self.train_well("twice.csv", data={"duplicates": "last_line"})
        by_line = self.digests("model")["user_factors.bin"]
        self.train_well("twice.csv", data={"date_order": "day_first"})
        self.assertEqual(self.digests("model")["user_factors.bin"], by_line)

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
        self.train_well("plain", data=by_time)
        self.assertEqual(self.digests("model"), expected)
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

    def objective(self):
        return json.loads((self.scratch / "model/manifest.json").read_text())["config"]["model"]["objective"]

    def test_the_values_decide_the_objective(self):
        rows = ratings()
        ones = [(user, item, 1) for user in range(20_000) for item in (user % 7, 7 + user % 5)]
        for name, table, expected in (("rating", [(*row[:2], 1) for row in rows], "implicit"),
                                      ("rating", [(*row[:2], row[2] % 2) for row in rows], "implicit"),
                                      ("liked", [(*row[:2], row[2] > 2) for row in rows], "implicit"),
                                      ("play_count", rows, "implicit"), ("Quantity", rows, "implicit"),
                                      ("rating", rows, "explicit"), ("temperature", rows, "explicit"),
                                      ("weight", [(*row[:2], 9999 // k) for k, row in enumerate(rows, 1)], "implicit"),
                                      ("rating", [*ones, *rows], "explicit")):
            with self.subTest(name=name, expected=expected):
                self.table("data.csv", table, f"user,item,{name}")
                self.run_well("prepare", "data.csv", "--out", "prepared")
                for data in "data.csv", "prepared":
                    self.train_well(data)
                    self.assertEqual(self.objective(), expected)
        self.table("ones.csv", ones, "user,item,rating")
        self.refuse(self.train("ones.csv", model={"objective": "explicit"}), "all ratings are 1", "implicit")

    def test_values_of_zero_or_less_are_never_positive(self):
        sales = [(user, item, 2) for user, item, _ in ratings()]
        self.table("net.csv", sales[2:], "user,item,quantity")
        self.table("all.csv", [*sales, (*sales[0][:2], -2), (*sales[1][:2], -3), (*sales[2][:2], -1), (5, 99, 0)],
                   "user,item,quantity")
        factors = []
        for name in "net.csv", "all.csv":
            self.assertNotIn("warning", self.train_well(name, model={"auto": "false"}))
            factors.append(self.digests("model")["item_factors.bin"])
        self.assertEqual(*factors)
        listed = self.run_well("recommend", "model", "--users", sales[0][0], "--top", 30).splitlines()
        self.assertNotIn(str(sales[0][1]), [line.split()[1] for line in listed])

    def test_a_mark_for_not_rated_is_dropped_from_every_file(self):
        rows = ratings()
        marked = [(user, 31 + item % 9, 0) for user, item, _ in rows]
        self.table("clean.csv", rows, "user,item,rating")
        self.table("marked.csv", [*rows, *marked], "user,item,rating")
        self.train_well("clean.csv")
        factors = self.digests("model")["item_factors.bin"]
        metrics = self.run_well("evaluate", "model", "--data", "clean.csv")
        self.assertIn('480 ratings of 0 mean "not rated"', self.train_well("marked.csv"))
        self.assertEqual(self.digests("model")["item_factors.bin"], factors)
        self.assertEqual(self.run_well("evaluate", "model", "--data", "marked.csv"), metrics)
        self.assertIn("from 0 to 5", self.train_well("marked.csv", data={"min_value": 0}))

    def test_a_few_bad_dates_are_skipped_and_many_are_refused(self):
        for form, bad in ("2025-02-{:02}", "2025-02-30"), ("202502{:02}", "20250230"):
            rows = [(user, item, form.format(1 + (user + item) % 28))
                    for user in range(200) for item in range(user % 9, 60, 7)]
            self.table("good.csv", rows, "user,item,date")
            self.train_well("good.csv", model={"trend": "7d"})
            expected = self.digests("model")
            self.table("one.csv", [*rows, (1, 3, bad)], "user,item,date")
            self.assertRegex(self.train_well("one.csv", model={"trend": "7d"}), "warning: .*skipped 1 of")
            self.assertEqual(self.digests("model"), expected)
            self.table("many.csv", [*rows, *[(1, 3, bad)] * 3], "user,item,date")
            self.refuse(self.train("many.csv"), bad)

    def test_an_objective_without_bound_ends_the_run(self):
        self.table("ratings.csv", ratings(), "user,item,rating")
        fast = {"kind": "sgd", "learning_rate": 40, "epochs": 50}
        self.refuse(self.train("ratings.csv", solver=fast), "epoch", "solver.learning_rate")
        self.assertFalse((self.scratch / "model").exists())
        rows = [(user, item, 16 * 10**8 * value) for user, item, value in ratings()]
        self.table("times.csv", rows, "user,item,rating")
        self.refuse(self.train("times.csv", solver={"kind": "sgd"}, model={"regularization": 0.05}), "epoch",
                    "data.columns", "implicit")
        self.assertIn("to 8e+09, are fitted as ratings", self.train_well("times.csv"))
        self.table("times.csv", [(*row[:2], 16 * 10**8 + 1000 * row[2]) for row in ratings()], "user,item,rating")
        self.refuse(self.train("times.csv"), "looks like a timestamp", "--columns value=rating")

    def test_a_return_is_no_purchase_however_it_is_written(self):
        for value in ("\u22121", "(1)", "1-"):
            self.table("sales.csv", [*ratings(), (1, 9999, 1), (1, 9999, value)], "user,item,quantity")
            self.assertIn("dropped 2 interactions that are returns", self.train_well("sales.csv"))
        self.table("sales.csv", [*ratings(), (1, 1, "-$1")], "user,item,quantity")
        self.refuse(self.train("sales.csv"), "write negative values as")

    def test_inspect_reads_repeated_pairs_alike(self):
        self.table("ratings.csv", [(1, 10, 1, 200), (1, 10, 5, 100), (2, 10, 3, 50)])
        answer = json.loads(self.run_well("inspect", "ratings.csv", "--json"))
        self.assertEqual((answer["values"]["min"], answer["values"]["max"]), (1, 3))


if __name__ == "__main__":
    unittest.main()
