"""Generated logs of a shop, and the commands that the tests of untidy logs share."""
import collections
import datetime
import functools
import json
import math
import random
import subprocess

from program import PROGRAM, SECONDS, ProgramTest

TREND, WEIGHTS = "--set=model.trend=7d", "--set=model.values=weight"


def day(number):
    return str(datetime.date(2025, 1, 1) + datetime.timedelta(number))


@functools.cache
def orders(days=120):
    """Each customer prefers one of six kinds and has a few staples. Each product is in fashion for some weeks."""
    draw = random.Random(1)
    peaks = [draw.uniform(-10, 145) for _ in range(240)]
    staples = [draw.sample(range(240), 3) for _ in range(400)]
    rows = []
    for today in range(days):
        demand = [0.02 + math.exp(-abs(today - peak) / 10) for peak in peaks]
        for user in draw.sample(range(400), 40):
            items = [*draw.choices(range(user % 6, 240, 6), demand[user % 6::6], k=2), draw.choice(staples[user])]
            rows += [(f"c{user}", f"p{item}", day(today)) for item in items]
    return tuple(rows)


def ndcg(ranked, wanted, k=20):
    gains = [1 / math.log2(place + 2) for place in range(k)]
    return sum(gain for gain, item in zip(gains, ranked, strict=False) if item in wanted) / sum(gains[:len(wanted)])


class LogTest(ProgramTest):
    def log(self, name, rows, header="user,item,date"):
        self.write(name, "".join(",".join(map(str, row)) + "\n" for row in [header.split(","), *rows]))
        return name

    def train(self, data, *options, out="m", workers=1, status=0):
        """Returns the report, and keeps the messages in `said`."""
        launcher = [f"{PROGRAM}-launch", "--nproc-per-node", str(workers), "--"] if workers > 1 else []
        layout = ["--set=replication.layout=partitioned"] if workers > 1 else []
        done = subprocess.run([*launcher, PROGRAM, "train", data, "--objective", "implicit", "--set=model.rank=8",
                               "--threads", "1", "--set=evaluate.every=0", "--out", out, "--report", "report.json",
                               *layout, *options],
                              cwd=self.scratch, text=True, capture_output=True, timeout=SECONDS, check=False)
        self.assertEqual(done.returncode, status, done.stderr)
        self.said = done.stdout + done.stderr
        return self.json("report.json") if status == 0 else None

    def update(self, data, *options, model="m", out=None):
        """Returns the messages."""
        done = self.call("update", model, data, "--out", out or model, "--threads", 1, *options)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stderr

    def evaluate(self, data, *options, model="m"):
        done = self.call("evaluate", model, "--data", data, "--report", "report.json", *options)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.said = done.stdout + done.stderr
        return self.json("report.json")["final"]

    def json(self, name):
        return json.loads((self.scratch / name).read_text())

    def factors(self, model="m"):
        return [self.digests(model)[f"{side}_factors.bin"] for side in ("user", "item")]

    def lists(self, *options, model="m"):
        lists = collections.defaultdict(dict)
        for user, item, score in map(str.split, self.run_well("recommend", model, *options).splitlines()):
            lists[user][item] = float(score)
        return dict(lists)

    def assert_same_in_every_preparation(self, data, *options, preparing=()):
        """A prepared directory gives the factors of the text file, and a job its counts and metrics."""
        alone = self.train(data, *options, out="alone")
        warnings = [line.split("warning: ")[1] for line in self.said.splitlines() if "warning: " in line]
        self.run_well("prepare", data, "--keep-times", "--out", "prepared", *preparing)
        for source, workers in ("prepared", 1), (data, 3), ("prepared", 2):
            with self.subTest(source=source, workers=workers):
                report = self.train(source, *options, out="other", workers=workers)
                for warning in warnings:
                    self.assertIn(warning, self.said)
                for name in "train_entries", "test_entries", "capped_outliers":
                    self.assertEqual(report["data"][name], alone["data"][name], name)
                self.assertAlmostEqual(report["final"]["loss"] / alone["final"]["loss"], 1, delta=1e-3)
                for name, value in alone["final"].get("metrics", {}).items():
                    self.assertAlmostEqual(report["final"]["metrics"][name], value, delta=0.01)
                ours, theirs = self.digests("other"), self.digests("alone")
                for name in theirs:
                    if workers == 1 or name.startswith(("seen_", "adjustment_counts", "adjustment_times")):
                        self.assertEqual(ours[name], theirs[name], name)
        return alone
