#!/usr/bin/env python3
"""A good model at the first try: settings that follow from the data, the search for better ones, lists people use."""
import json
import random
import re
import signal
import time
import unittest

from program import ProgramTest, settings

CONFIG = """[data]
train = "clicks.csv"

[model]
objective = "implicit"

[output]
model = "model"
keep_seen = false
"""


def clicks(seed=5, users=300, groups=4, items=15):
    """Users click on items of their group, now and then on others; the last clicks are the newest."""
    draw = random.Random(seed)
    for user in range(users):
        met = set()
        while len(met) < 9:
            group = user % groups if draw.random() < 0.9 else draw.randrange(groups)
            met.add(f"g{group}-{draw.randrange(items):02}")
        for item in sorted(met):
            yield f"u{user:03}", item, 1_600_000_000 + draw.randrange(10**7)


class QualityTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.rows = list(clicks())
        self.write("clicks.csv", "user,item,time\n" + "".join(f"{u},{i},{t}\n" for u, i, t in self.rows))
        self.write("run.toml", CONFIG)

    def train(self, *words):
        finished = self.call("train", "run.toml", *words)
        self.assertEqual(finished.returncode, 0, finished.stderr)
        return finished

    def refused(self, *arguments):
        finished = self.call(*arguments)
        self.assertEqual(finished.returncode, 2, finished.stdout)
        return finished.stderr.splitlines()[-1]

    def test_what_was_chosen_is_said_and_gives_the_same_model_when_it_is_named(self):
        line = re.search(r"hyperparameters chosen from the data: (.*)", self.train().stderr).group(1)
        self.assertIn("model.unobserved_weight = ", line)
        first = self.digests("model")
        named = [word for setting in line.split(", ") for word in ("--set", setting.replace(" ", ""))]
        self.assertNotIn("hyperparameters chosen", self.train(*named).stderr)
        self.assertEqual(self.digests("model"), first)
        report = json.loads(self.run_well("inspect", "clicks.csv", "--json"))
        self.assertEqual(report["entries"], len(self.rows))

    def test_a_warm_start_keeps_rank_and_biases(self):
        self.write("ratings.csv", "".join(f"{u},{i},{1 + n % 5}\n" for n, (u, i, _) in enumerate(self.rows)))
        explicit = settings(data={"train": "ratings.csv"}, model={"objective": "explicit"})
        self.train(*explicit, *settings(model={"rank": 5, "biases": "false"}, output={"model": "old"}))
        self.train(*explicit, *settings(model={"warm_start": "old"}))
        manifest = json.loads((self.scratch / "model" / "manifest.json").read_text())
        self.assertEqual((manifest["rank"], manifest["objective"]["biases"]), (5, False))

    def test_tune_writes_a_configuration_that_train_takes(self):
        out = self.run_well("tune", "run.toml", "--budget", "400 epochs", *settings(data={"split": "{test = 0.2}"}))
        self.assertIn("best of ", out)
        self.assertIn("concerto train run.tuned.toml", out)
        page = (self.scratch / "run.tuned.html").read_text()
        self.assertIn("model.unobserved_weight", page)
        tuned = (self.scratch / "run.tuned.toml").read_text()
        self.assertIn("test = 0.2", tuned)
        finished = self.call("train", "run.tuned.toml")
        self.assertEqual(finished.returncode, 0, finished.stderr)
        self.assertNotIn("hyperparameters chosen", finished.stderr)
        for target in ("run.toml", "clicks.csv", "model"):
            self.refused("tune", "run.toml", "--out", target)
        self.assertIn("clicks.csv", self.refused("tune", "run.toml", "--page", "clicks.csv"))
        self.write("run.tuned.toml", "# by hand")
        self.assertIn("--out", self.refused("tune", "run.toml"))
        self.run_well("prepare", "clicks.csv", "--implicit", "--out", "ready")
        self.assertIn("concerto train new.toml",
                      self.run_well("tune", "run.toml", "--out", "new.toml", *settings(data={"train": "ready"})))
        self.assertIn("--budget", self.refused("tune", "run.toml", "--budget", "soon"))

    def test_a_search_that_is_interrupted_keeps_the_best_so_far(self):
        running = self.start("tune", "run.toml", "--budget", "1h", *settings(solver={"epochs": 3000}))
        while not running.stdout.readline().startswith("    1"):
            self.assertIsNone(running.poll())
        time.sleep(0.1)
        running.send_signal(signal.SIGINT)
        self.assertEqual(running.wait(60), 4)
        self.assertIn("run.tuned.toml", running.stdout.read())
        self.assertTrue((self.scratch / "run.tuned.toml").exists())

    def test_recommends_some_items_only(self):
        self.train()
        self.write("stock.csv", "name,item_id\nfirst,g0-01\nsecond,g1-02\nthird,g1-03\nfourth,sold out\n")
        self.write("hidden.txt", "g1-03\n")
        out = self.run_well("recommend", "model", "--users", "u000,u001", "--items-file", "stock.csv",
                            "--exclude-items-file", "hidden.txt", "--scores", "share")
        lines = [line.split("\t") for line in out.splitlines()]
        self.assertEqual(sorted({item for _, item, _ in lines}), ["g0-01", "g1-02"])
        self.assertEqual(len(lines), 4)
        shares = {(user, item): float(share) for user, item, share in lines}
        self.assertGreater(shares["u000", "g0-01"], 0.5)
        self.assertGreater(shares["u001", "g1-02"], 0.5)
        self.assertLess(shares["u001", "g0-01"], 0.8)
        self.assertIn("implicit feedback", self.refused("recommend", "model", "--users", "u000", "--scores", "rating"))
        self.write("other.txt", "nothing\nof this\n")
        self.assertIn("other.txt", self.refused("recommend", "model", "--users", "u000", "--items-file", "other.txt"))
        self.run_well("recommend", "model", "--users", "u000", "--exclude-items-file", "other.txt")

    def test_explains_a_recommendation(self):
        self.train()
        finished = self.call("explain", "model", "--user", "u000", "--item", "g0-01", "--top", "3")
        self.assertEqual(finished.returncode, 0, finished.stderr)
        lines = [line.split("\t") for line in finished.stdout.splitlines()]
        self.assertEqual(len(lines), 3)
        self.assertTrue(all(item.startswith("g0-") for item, _ in lines), lines)
        answer = json.loads(self.run_well("explain", "model", "--user", "u000", "--item", "g0-01", "--output-format",
                                          "json",
                                          "--top", "100"))
        self.assertAlmostEqual(sum(entry["adds"] for entry in answer["entries"]), answer["score"], places=4)
        (self.scratch / "clicks.csv").unlink()
        self.assertIn("--history", self.refused("explain", "model", "--user", "u000", "--item", "g0-01"))

    def test_older_clicks_count_less(self):
        self.train()
        plain = self.digests("model")
        self.train(*settings(model={"half_life": '"30 days"'}))
        self.assertNotEqual(self.digests("model"), plain)
        self.train(*settings(model={"half_life": '"900 years"'}))
        self.write("plain.csv", "user,item\n" + "".join(f"{u},{i}\n" for u, i, _ in self.rows))
        self.assertIn("model.half_life", self.refused("train", "run.toml",
                                           *settings(data={"train": "plain.csv"}, model={"half_life": '"30 days"'})))
        # Histories without times have no age; with times they are weighed like training.
        self.write("new.csv", "user,item\nnew,g2-01\nnew,g2-02\n")
        self.assertIn("g2-", self.run_well("recommend", "model", "--history", "new.csv", "--top", "1"))
        self.train(*settings(model={"half_life": '"30 days"'}))
        known = self.run_well("recommend", "model", "--users", "u000", "--top", "1").split()
        answer = json.loads(self.run_well("explain", "model", "--user", "u000", "--item", known[1], "--output-format",
                                          "json"))
        self.assertAlmostEqual(answer["score"], float(known[2]), delta=0.02)

    def test_prepared_data_can_be_weighed_by_age(self):
        half_life = settings(model={"half_life": '"30 days"'})
        self.train(*half_life)
        weighed = self.digests("model")
        self.run_well("prepare", "clicks.csv", "--implicit", "--keep-times", "--out", "kept")
        self.train(*half_life, *settings(data={"train": "kept"}))
        self.assertEqual(self.digests("model"), weighed)
        self.run_well("prepare", "clicks.csv", "--implicit", "--out", "bare")
        self.train(*half_life, *settings(data={"train": "bare"}))
        self.assertEqual(self.digests("model"), weighed)

    def test_baselines_stand_beside_the_model(self):
        split = settings(data={"split": '{test = 0.2, by = "user"}'})
        out = self.train(*split, *settings(evaluate={"item_to_item": "true"})).stdout
        self.assertRegex(out, r"model +popularity +item-to-item")
        self.assertNotIn("popularity baseline beats", out)
        without_test = settings(evaluate={"item_to_item": "true"})
        self.assertIn("data.split.test", self.refused("train", "run.toml", *without_test))


if __name__ == "__main__":
    unittest.main()
