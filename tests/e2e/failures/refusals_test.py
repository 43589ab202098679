#!/usr/bin/env python3
"""A run with nothing to learn or to score is refused, and a gate does not count the pairs that were trained on."""
import json
import random
import unittest

from launching import PROGRAM
from training_jobs import TrainingJobsTest

GATE = ("--set", "output.publish_if=rmse < 0.9 * popularity")


class RefusalsTest(TrainingJobsTest):
    def setUp(self):
        super().setUp()
        draw = random.Random(1)
        self.noise = [(f"c{user}", f"p{item}", draw.randint(1, 5))
                      for user in range(300) for item in draw.sample(range(100), 20)]
        draw.shuffle(self.noise)

    def table(self, name, rows, header="user,item,rating"):
        (self.scratch / name).write_text("".join(",".join(map(str, row)) + "\n" for row in [(header,), *rows]))
        return name

    def run_train(self, workers, *words, status):
        command = (PROGRAM, "train", *words, "--out", "m", "--threads", 1)
        if workers == 1:
            return self.call(*command, status=status).stderr
        return self.await_end(self.start("--nproc-per-node", workers, "--", *map(str, command)), status)

    def test_nothing_to_learn_replaces_no_model(self):
        self.run_train(1, self.table("log.csv", self.noise), status=0)
        before = (self.scratch / "m/manifest.json").read_text()
        broken = {"every user has only one": [(f"e{line}", *row[1:]) for line, row in enumerate(self.noise)],
                  "every item has only one": [(row[0], f"e{line}", row[2]) for line, row in enumerate(self.noise)]}
        for words, rows in broken.items():
            for workers in (1, 2):
                with self.subTest(words=words, workers=workers):
                    self.assertIn(words, self.run_train(workers, self.table("log.csv", rows), status=2))
                    self.assertEqual((self.scratch / "m/manifest.json").read_text(), before)

    def test_features_link_users_with_one_interaction(self):
        self.table("users.csv", [(f"e{line}", f"k{line % 5}") for line in range(1000)], "user,kind")
        self.table("log.csv", [(f"e{line}", f"p{line % 20}") for line in range(1000)], "user,item")
        self.run_train(1, "log.csv", "--objective", "implicit", "--user-features", "users.csv", "--factors", 4,
                       status=0)

    def test_a_gate_leaves_out_the_pairs_that_were_trained_on(self):
        self.table("log.csv", self.noise[300:])
        clean, leaked = self.table("clean.csv", self.noise[:300]), self.table("leaked.csv", self.noise[:3000])
        for workers in (1, 2):
            finals = []
            for test in (clean, leaked):
                self.run_train(workers, "log.csv", "--test", test, *GATE, "--report", "report.json", status=3)
                judged = self.read_json("report.json")["final"]["conditions"][0]
                finals.append((judged["value"], judged["limit"]))
            for of_clean, of_leaked in zip(*finals, strict=True):
                self.assertAlmostEqual(of_clean, of_leaked, places=6)
        self.run_train(1, "log.csv", "--test", leaked, *GATE, "--repeats", status=0)

    def test_a_test_set_that_was_trained_on_is_refused(self):
        self.table("log.csv", self.noise)
        self.table("test.csv", self.noise[:500])
        for words in (GATE, ("--objective", "implicit")):
            for workers in (1, 2):
                with self.subTest(words=words, workers=workers):
                    said = self.run_train(workers, "log.csv", "--test", "test.csv", *words, status=2)
                    self.assertIn("data.test: there is nothing to score", said)
                    self.assertFalse((self.scratch / "m").exists())
        self.run_train(1, "log.csv", "--test", "test.csv", status=0)  # This measures the fit.

    def test_a_gate_refuses_a_test_set_of_unknown_ids(self):
        self.table("log.csv", self.noise)
        self.table("test.csv", [(f"new{user}", *rest) for user, *rest in self.noise[:500]])
        for workers, words in ((1, ()), (2, ()), (1, ("--repeats",))):
            said = self.run_train(workers, "log.csv", "--test", "test.csv", *GATE, *words, status=2)
            self.assertIn("data.test: there is nothing to score", said)

    def test_an_evaluation_without_a_metric_is_refused(self):
        self.run_train(1, self.table("log.csv", self.noise), "--objective", "implicit", status=0)
        evaluate = (PROGRAM, "evaluate", "m", "--data", "log.csv", "--report", "metrics.json")
        self.assertIn("there is nothing to rank", self.call(*evaluate, status=2).stderr)
        self.assertFalse((self.scratch / "metrics.json").exists())
        self.call(*evaluate, "--include-seen")
        self.assertIn("recall@20", json.loads((self.scratch / "metrics.json").read_text())["final"]["metrics"])


if __name__ == "__main__":
    unittest.main()
