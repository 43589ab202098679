#!/usr/bin/env python3
"""A log of weighted events gives the same results as a file that lists the weights."""
import json
import random
import unittest

from program import ProgramTest

WEIGHTS = {"view": 1, "cart": 3, "purchase": 10, "dislike": 0, "search": "skip"}
EVENTS = ("--events", ",".join(f"{kind}={weight}" for kind, weight in WEIGHTS.items()))
AS_WEIGHTS = ("--objective", "implicit", "--set", "model.values=weight", "--min-value", 1)
SMALL = ("--factors", 4, "--epochs", 2, "--threads", 1)


def events(seed=1, count=600):
    draw = random.Random(seed)
    return [(draw.randint(1, 40), draw.randint(1, 30), draw.choice(list(WEIGHTS))) for _ in range(count)]


class EventsTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.log("log.csv", events())
        self.weights("weights.csv", events())

    def log(self, name, rows, header="user,item,event\n", line="{0},{1},{2}"):
        self.write(name, header + "".join(line.format(*row, list(WEIGHTS).index(row[2])) + "\n" for row in rows))

    def weights(self, name, rows):
        lines = [f"{user},{item},{WEIGHTS[kind]}\n" for user, item, kind in rows if kind != "search"]
        self.write(name, "user,item,weight\n" + "".join(lines))

    def messages(self, *arguments, status=0):
        finished = self.call(*arguments)
        self.assertEqual(finished.returncode, status, finished.stderr)
        return finished.stderr

    def train(self, file, *options, out="model", status=0):
        return self.messages("train", file, *SMALL, *options, "--out", out, status=status)

    def test_layouts(self):
        self.train("weights.csv", *AS_WEIGHTS, out="expected")
        codes = ("--events", "0=1,1=3,2=10,3=0,*=skip")
        for header, line, options in [
                ("timestamp,visitorid,event,itemid,transactionid\n", "1433221332117,{0},{2},{1},", EVENTS),
                ("event_type,product_id,price,quantity,user_id\n", '"{2}",{1},9.99,,{0}\r', EVENTS),
                ("user,item,type,what\n", "{0},{1},book,{2}", EVENTS),
                ("", "{0} {1} {2}", EVENTS),
                ("", "{0},{1},77,{2},1511544070", EVENTS),
                ("", '{{"user": {0}, "item": {1}, "action": "{2}"}}', EVENTS),
                ("", '{{"session": {0}, "events": [{{"aid": {1}, "type": "{2}"}}]}}', EVENTS),
                ("user,item,behavior_type\n", "{0},{1},{3}.0", codes),
                ("", "{0},{3},{1}", (*codes, "--columns", "event=2"))]:
            with self.subTest(line):
                self.log("other", events(), header, line)
                self.assertNotIn("warning", self.train("other", *options))
                self.assertEqual(self.learned(), self.learned("expected"))

    def test_the_model_remembers_the_weights(self):
        self.train("log.csv", *EVENTS, "--columns", "event=3")
        self.train("weights.csv", *AS_WEIGHTS, out="expected")
        self.log("next.csv", events(2), "event,user,item\n", "{2},{0},{1}")
        self.weights("next-weights.csv", events(2))
        for command, *options in [("evaluate", "--data"), ("recommend", "--history"),
                                  ("recommend", "--users", "all", "--exclude"),
                                  ("explain", "--user", 1, "--item", 2, "--history")]:
            with self.subTest(command):
                self.assertEqual(self.run_well(command, "model", *options, "next.csv"),
                                 self.run_well(command, "expected", *options, "next-weights.csv"))
        self.run_well("update", "model", "next.csv", "--out", "model")
        self.run_well("update", "expected", "next-weights.csv", "--out", "expected")
        self.assertEqual(self.digests("model"), self.digests("expected"))
        self.run_well("update", "model", "next-weights.csv", "--out", "model")
        self.write("orders.csv", "user,item,kind\n1,2,bought\n3,4,bought\n")
        self.assertIn("no event column", self.messages("update", "model", "orders.csv", "--out", "model", status=2))
        self.run_well("update", "model", "orders.csv", "--columns", "event=none", "--out", "model")

    def test_weight_zero_is_seen_and_a_skipped_event_is_not(self):
        self.log("log.csv", [*events(), (41, 1, "view"), (41, 2, "dislike"), (41, 3, "search"), (41, "", "search")])
        self.train("log.csv", *EVENTS)
        listed = json.loads(self.run_well("recommend", "model", "--users", 41, "--top", 30, "--output-format", "json"))
        self.assertEqual({int(entry["item"]) for entry in listed["items"]}, set(range(3, 31)))

    def test_a_test_file_may_list_only_pairs(self):
        self.write("pairs.csv", "user,item\n1,2\n3,4\n5,6\n")
        self.train("log.csv", *EVENTS, "--columns", "event=event", "--test", "pairs.csv")
        self.assertNotIn("event column", self.messages("evaluate", "model", "--data", "pairs.csv"))

    def test_prepared_data(self):
        self.run_well("prepare", "log.csv", *EVENTS, "--out", "prepared")
        self.assertIn(EVENTS[1], self.train("prepared", "--objective", "implicit", status=2))
        self.train("prepared", *EVENTS, "--set", "output.keep_seen=false")
        self.train("log.csv", *EVENTS, "--set", "output.keep_seen=false", out="expected")
        self.assertEqual(self.digests("model"), self.digests("expected"))

    def test_errors(self):
        self.write("odd.csv", "user,item,event\n1,2,view\n1,3,share\n1,4,\n")
        for file, options, message in [
                ("odd.csv", EVENTS, 'odd.csv:3.*"share" has no weight'),
                ("odd.csv", ("--events", "*=1"), "odd.csv:4.*the event type is missing"),
                ("log.csv", ("--events", "view"), "is not an event type with a weight"),
                ("log.csv", ("--events", "view=-1"), "invalid weight"),
                ("log.csv", ("--events", "view=1,view=2"), "repeats an event type"),
                ("log.csv", ("--events", "*=0"), "have the weight 0"),
                ("log.csv", ("--events", "*=skip"), "all events are skipped"),
                ("log.csv", ("--columns", "event=3"), "have no weights"),
                ("log.csv", (*EVENTS, "--columns", "value=3"), "cannot be combined"),
                ("weights.csv", EVENTS, "no event column.*--columns event=")]:
            with self.subTest(message):
                self.assertRegex(self.train(file, *options, status=2), message)

    def test_hints_and_warnings(self):
        implicit = ("--objective", "implicit")
        self.assertIn('"dislike" would count in favor', self.train("log.csv", *implicit, status=2))
        self.train("log.csv", *implicit, "--columns", "event=none")
        self.log("liked.csv", [row for row in events() if row[2] != "dislike"])
        self.assertNotIn("warning", self.train("liked.csv", *implicit))
        self.assertIn("counts as 1", self.train("weights.csv", *implicit, "--columns", "value=weight"))


if __name__ == "__main__":
    unittest.main()
