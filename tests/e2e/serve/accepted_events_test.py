#!/usr/bin/env python3
"""A seeded property test: nothing that a server has accepted stops an update or a training run, or vanishes unnoticed.

Each seed has three versions with different ids, event types, values and times. Random events, erasures, merges,
rollbacks, updates and prunes follow each other, so events reach versions that would never have accepted them.
"""
import collections
import json
import random
import re
import sqlite3
import subprocess
import time
import unittest
import urllib.parse

from launching import LAUNCHER, PROGRAM, clean_environment
from long_runs import variants
from program import ProgramTest
from serving import Server

STORE = ("--event-store", "events.db")
IDS = ["1", "7", "12", "007", "0", "00", "07.0", "7.0", "-3", "1e5", "1e+05", "0x1F", "4294967295", "4294967296",
       "9223372036854775808", "99999999999999999999999", "07c1e9a2-5b3d-4f60-9a11-2d8e4b7c6f05",
       "01234567-1234-1234-1234-123456789012", "u1", "U1", "\u00e9", "e\u0301",
       " padded ", "a,b", '"', "NULL", "nan", "x" * 512]
TYPES = [None, "view", "buy", "wish", "hide", "search", "VIEW"]
VALUES = [None, None, 1, 3, 4.5, 0, -1, 1e-30, 1e15, -1e15, 100]
SETTINGS = [
    ("--objective", "implicit"),
    ("--objective", "implicit", "--set", "model.values=weight"),
    ("--objective", "implicit", "--set", "model.values=weight", "--set", "data.outliers=keep"),
    ("--objective", "implicit", "--loss", "softmax", "--set", "model.values=weight"),
    ("--objective", "implicit", "--set", "model.half_life=2d"),
    ("--objective", "implicit", "--repeats", "--set", "model.trend=7d", "--set", "model.recency=1"),
    ("--objective", "implicit", "--set", "data.duplicates=error"),
    ("--objective", "implicit", "--min-value", 3),
    ("--events", "view=1,buy=3"),
    ("--events", "view=1:show,buy=3,wish=2,hide=0,search=skip", "--set", "model.half_life=30d"),
    ("--objective", "explicit"),
    ("--objective", "explicit", "--solver", "als", "--set", "data.outliers=error"),
]


class AcceptedEventsTest(ProgramTest):
    def write_log(self, draw, name):
        prefix, first = draw.choice(["", "", "u"]), draw.choice([0, 1])
        start, step = draw.choice([(int(time.time()) - 10**6, 3000), (1_300_000_000, 3000), (45_000, 0.05)])
        pairs = draw.sample([(user, item) for user in range(30) for item in range(20)], 300)
        self.write(name, "user,item,event,rating,time\n" + "".join(
            f"{prefix}{user + first},{prefix}{item + first},{draw.choice(['view', 'buy'])},{draw.randint(1, 5)},"
            f"{start + int(k * step)}\n" for k, (user, item) in enumerate(pairs)))
        return step > 1

    def train(self, draw, tag, settings):
        has_dates = self.write_log(draw, f"{tag}.csv")
        columns = "user=user,item=item,time=time," + ("event=event" if "--events" in settings else "value=rating")
        words = ("train", f"{tag}.csv", "--columns", columns, "--factors", 4, "--epochs", 2, "--threads", 1, *settings)
        self.run_well(*words, "--out", "m", "--set", f"output.tag={tag}")
        return words if has_dates and "=error" not in str(settings) else None

    @staticmethod
    def event(draw):
        now = time.time()
        when = draw.choice([None, None, now + 80_000, now - 5000, 0, 5, 45_000, 20210131, 1e9,
                            "1970-01-02", "2011-03-01"])
        event = {"user": draw.choice(IDS), "item": draw.choice(IDS), "type": draw.choice(TYPES),
                 "value": draw.choice(VALUES), "time": when}
        return {name: value for name, value in event.items() if value is not None}

    def trained(self):
        return json.loads(self.run_well("inspect", "m", "--json"))["trained"]

    def stored_positions(self):
        database = sqlite3.connect(self.scratch / "events.db")
        self.addCleanup(database.close)
        return {position for position, in database.execute("SELECT position FROM concerto_events")}

    def update(self, server, tag, counts):
        before = self.trained().get("skipped_events", 0)
        done = self.call("update", "m", *STORE, "--out", "m", "--tag", tag, "--threads", 1)
        self.assertEqual(done.returncode, 0, done.stderr)
        reported = sum(map(int, re.findall(r"skipped (\d+) events", done.stderr)))
        self.assertEqual(self.trained().get("skipped_events", 0) - before, reported)
        counts["skipped"] += reported
        for result in server.answer("/history?strong", {"users": IDS[:-3], "top": 1000})["results"]:
            self.assertFalse([one for one in result.get("items", []) if "recent" in one], result)
        lists = server.answer("/recommend?strong", {"users": IDS[:-3], "fallback": "popular"})["results"]
        self.assertNotIn(None, [one["score"] for result in lists for one in result["items"]])

    def live(self, seed, counts):
        draw = random.Random(seed)
        retrainings = [self.train(draw, tag, settings) for tag, settings in
                       zip("abc", [*draw.sample(SETTINGS, 2), draw.choice(SETTINGS[:6] + SETTINGS[7:11])], strict=True)]
        server, tags = Server(self, "m", *STORE, "--threads", 1), list("abc")
        for step in range(8):
            server.answer("/model?strong")
            for _ in range(draw.choice([1, 10, 60])):
                counts[server.ask("/interactions", self.event(draw)).status] += 1
            if draw.random() < 0.5:
                counts[server.ask("/users/" + urllib.parse.quote(draw.choice(IDS)), method="DELETE").status] += 1
            if draw.random() < 0.5:
                counts[server.ask("/merge", {"visitor": draw.choice(IDS), "user": draw.choice(IDS)}).status] += 1
            if draw.random() < 0.7:
                self.run_well("versions", "m", "use", draw.choice(tags))
            if draw.random() < 0.8:
                tags.append(f"v{step}")
                self.update(server, tags[-1], counts)
        for words in filter(None, retrainings):
            self.run_well(*words, *STORE, "--out", "retrained")
        server.stop()

    def test_updates_and_training_go_on(self):
        counts = collections.Counter()
        for seed in variants(*range(12), long=range(12, 150)):
            with self.subTest(seed=seed):
                self.setUp()
                self.live(seed, counts)
        self.assertEqual(counts.keys(), {200, 422, "skipped"})
        self.assertGreater(min(counts.values()), 10)

    def test_a_skipped_event_is_counted_and_pruned_only_into_an_archive(self):
        self.write("log.csv", "user,item,event\n" + "".join(f"u{k % 7},i{k % 11},view\n" for k in range(40)))
        train = ("train", "log.csv", "--factors", 4, "--out", "m", "--events")
        self.run_well(*train, "view=1,wish=2")
        server = Server(self, "m", *STORE)
        server.answer("/interactions", [{"user": "new", "item": f"i{k}", "type": kind}
                                        for k, kind in enumerate(["view", "wish", "view"])])
        self.run_well(*train, "view=1")
        self.assertRegex(self.call("update", "m", *STORE, "--out", "m").stderr, 'skipped 1 events .* type "wish"')
        server.await_reply("/metrics", lambda reply: "concerto_events_skipped 1\n" in reply.body)
        prune = ("prune", "events.db", "m", "--older-than", 0)
        self.assertIn("pass --out or --archive", self.call(*prune).stderr)
        self.assertEqual(self.stored_positions(), {3, 4})
        self.assertIn("pruned 2 events", self.run_well(*prune, "--archive", "archive"))
        self.assertEqual(self.stored_positions(), set())
        self.run_well(*train, "view=1,wish=2", *STORE)  # The first event was pruned without an archive, on purpose.
        self.assertEqual(server.answer("/history?user=new&strong")["items"],
                         [{"item": "i1", "value": 2}, {"item": "i2", "value": 1}])

    def test_extreme_values_are_capped_in_updates_in_training_and_in_jobs(self):
        self.write("log.csv", "user,item,count\n" + "".join(f"u{k % 37},i{k % 53},{1 + k % 2}\n" for k in range(900)))
        train = ("train", "log.csv", "--objective", "implicit", "--factors", 4, "--epochs", 2, "--out", "m",
                 "--set", "model.values=weight", "--set", "data.outliers=keep")
        self.run_well(*train)
        server = Server(self, "m", *STORE)
        job = [LAUNCHER, "--nproc-per-node", "2", "--", PROGRAM]
        update = [PROGRAM, "update", "m", "--out", "m"]
        for step, command in enumerate([update, update, [PROGRAM, *train], [*job, *train]]):
            server.answer("/interactions", [{"user": f"v{step}", "item": f"i{k}", "value": 1e15} for k in range(50)])
            done = subprocess.run([*map(str, command), *STORE], cwd=self.scratch, text=True, capture_output=True,
                                  env=clean_environment(), check=True)
            self.assertIn("so they are capped", done.stderr)
            history = server.answer(f"/history?strong&user=v{step}")["items"]
            self.assertEqual({one["value"] for one in history}, {2000})

    def test_an_update_with_nothing_to_learn_leaves_its_input_alone(self):
        self.write("log.csv", "user,item\n" + "".join(f"u{k % 7},i{k % 11}\n" for k in range(40)))
        self.run_well("train", "log.csv", "--factors", 4, "--out", "m")
        server, update = Server(self, "m", *STORE), ("update", "m", *STORE, "--out")
        for is_new in (True, False):
            server.answer("/interactions", {"user": "new", "item": "i1", "key": "k"})
            before = (self.scratch / "m/manifest.json").stat().st_ino
            self.assertEqual("nothing to learn" not in self.run_well(*update, "m"), is_new)
            self.assertEqual((self.scratch / "m/manifest.json").stat().st_ino != before, is_new)
        self.run_well(*update, "copy")
        self.run_well(*update, "m", "--tag", "named")
        self.assertEqual(self.digests("copy"), self.digests("m/versions/named"))


if __name__ == "__main__":
    unittest.main()
