#!/usr/bin/env python3
"""Each user's own counts in the lists of a model that recommends repeats."""
import collections
import datetime
import statistics
import unittest

from serving import Server
from shop_logs import LogTest, day, ndcg, orders

COUNTS = ("--repeats", "--set=model.repeat_weight=0.7", "--set=model.repeat_half_life=30d")


def counts_of(rows, user, half_life=30):
    end = datetime.date.fromisoformat(max(date for _, _, date in rows))
    counts = collections.Counter()
    for _, item, date in {row for row in rows if row[0] == user}:
        counts[item] += 0.5 ** ((end - datetime.date.fromisoformat(date)).days / half_life)
    return counts


class RepeatsTest(LogTest):
    def setUp(self):
        super().setUp()
        self.log("log.csv", orders())

    def assert_merged(self, merged, plain, counts, passes=lambda _: True):
        """`plain` is the whole list of the same factors without counts."""
        places = {item: place for place, item in enumerate(filter(passes, plain))}
        scores = {item: 0.7 * counts[item] + 10 / (10 + (min(place, 30) if counts[item] else place))
                  for item, place in places.items()}
        self.assertGreaterEqual(len(merged), 10)
        for (item, score), best in zip(merged.items(), sorted(scores.values(), reverse=True), strict=False):
            self.assertAlmostEqual(score, scores[item], delta=1e-3)
            self.assertAlmostEqual(score, best, delta=1e-3)

    def test_the_lists_add_the_decayed_days(self):
        self.train("log.csv", "--repeats", out="plain")
        self.train("log.csv", *COUNTS)
        self.assertEqual(self.factors(), self.factors("plain"))
        plain, counts = self.lists("--users", "c1", "--top", 240, model="plain")["c1"], counts_of(orders(), "c1")
        for options in (), ("--top", 60), ("--include-seen",):
            self.assert_merged(self.lists("--users", "c1", *options)["c1"], plain, counts)
        self.log("catalog.csv", [(f"p{k}", k % 2) for k in range(240)], "item,odd")
        self.assert_merged(self.lists("--users", "c1", "--catalog", "catalog.csv", "--where", "odd=1")["c1"], plain,
                           counts, lambda item: int(item[1:]) % 2)
        served = Server(self, "m").answer("/recommend?user=c1")["items"]
        self.assert_merged({one["item"]: one["score"] for one in served}, plain, counts)

        self.log("history.csv", [row for row in orders() if row[0] == "c1"])
        plain = self.lists("--history", "history.csv", "--top", 240, model="plain")["c1"]
        self.assert_merged(self.lists("--history", "history.csv")["c1"], plain, counts)
        staple = counts.most_common(1)[0][0]
        done = self.call("explain", "m", "--user", "c1", "--item", staple)
        self.assertIn(f"own count of {counts[staple]:.2f} adds {0.7 * counts[staple]:.2f}", done.stderr)
        self.assertIn("own counts", self.call("export", "m", "--output-format=npy", "--out", "exported").stderr)

    def test_updates_and_events_advance_the_counts(self):
        self.train("log.csv", "--repeats", out="plain")
        self.train("log.csv", *COUNTS)
        server = Server(self, "m", "--event-store", "events.db")
        before = {one["item"]: one["score"] for one in server.answer("/recommend?user=c1&top=240")["items"]}
        last = list(before)[-1]
        server.answer("/interactions", [{"user": "c1", "item": last, "time": day(k)} for k in (120, 120, 121, 122)])
        after = {one["item"]: one["score"] for one in server.answer("/recommend?user=c1&level=strong")["items"]}
        self.assertGreaterEqual(after[last], 0.7 * 3 + 0.25 - 1e-3)
        self.assertLessEqual(after[last], 0.7 * 3 + 1)

        rows = orders()
        for new in orders(130)[len(rows):], [("c1", "p1", day(130))], [("c1", "p1", day(130)), ("c1", "p7", day(130))]:
            rows = (*rows, *new)
            for model in "m", "plain":
                self.update(self.log("new.csv", new), model=model)
        self.run_well("update", "m", "--remove-users", "c0", "--out", "m")
        plain = self.lists("--users", "c1", "--top", 240, model="plain")["c1"]
        self.assert_merged(self.lists("--users", "c1")["c1"], plain, counts_of(rows, "c1"))

    def test_the_metrics_and_the_baseline_score_these_lists(self):
        earlier, wanted = orders(106), collections.defaultdict(set)
        options = (*COUNTS, "--set=model.bestseller_weight=0.3", "--split", "14d")
        final = self.assert_same_in_every_preparation("log.csv", *options)["final"]
        self.assertAlmostEqual(self.json("report.json")["final"]["own_most_frequent"]["ndcg@20"],
                               final["own_most_frequent"]["ndcg@20"], places=6)
        lists = self.lists("--users", "all", "--top", 20, model="alone")
        for user, item, _ in orders()[len(earlier):]:
            wanted[user].add(item)
        self.assertAlmostEqual(final["metrics"]["ndcg@20"],
                               statistics.fmean(ndcg(lists[user], items) for user, items in wanted.items()), places=4)
        frequent = statistics.fmean(ndcg([item for item, _ in counts_of(earlier, user).most_common()], items)
                                    for user, items in wanted.items())
        self.assertAlmostEqual(final["own_most_frequent"]["ndcg@20"], frequent, delta=0.01)
        again = self.evaluate(self.log("later.csv", orders()[len(earlier):]), model="alone")
        for name in "metrics", "own_most_frequent":
            self.assertAlmostEqual(again[name]["ndcg@20"], final[name]["ndcg@20"], places=6)

    def test_auto_chooses_counts_and_conditions_see_them(self):
        beats = '--set=output.publish_if=["ndcg@20 > own_most_frequent", "ndcg@20 >= 0.999 * previous"]'
        options = ("--repeats", "--split", "14d", "--loss", "squared", beats)
        self.train("log.csv", *options, status=3)
        self.assertIn("own most frequent", self.said)
        first = self.train("log.csv", "--auto", *options)
        self.assertIn("own counts", [one["name"] for one in first["choices"] if one["chosen"]])
        for workers in 1, 2:
            report = self.train("log.csv", "--auto", *options[:-1],
                                '--set=output.publish_if=["ndcg@20 > 0.9 * previous"]',
                                workers=workers)
            self.assertEqual([one["chosen"] for one in report["choices"]], [one["chosen"] for one in first["choices"]])
            self.assertAlmostEqual(report["final"]["previous"]["ndcg@20"], first["final"]["metrics"]["ndcg@20"],
                                   places=5)

    def test_a_bot_on_the_last_day_leaves_the_validation_by_time(self):
        self.log("bot.csv", [*orders(), *[("bot", "p1", day(120))] * 3000])
        report = self.train("bot.csv", "--auto", "--repeats", "--loss", "squared")
        self.assertIn("from the latest tenth", self.said)
        self.assertGreater(report["config"]["model"]["repeat_weight"], 0)

    def test_capped_pages_are_parts_of_one_list(self):
        self.train("log.csv", *COUNTS)
        self.write("brands.csv", "item,brand\n" + "".join(f"p{k},b{k if k % 20 == 0 else 0}\n" for k in range(240)))
        options = ("--users", "all", "--catalog", "brands.csv", "--cap", "brand=1")
        whole = self.lists(*options, "--top", 8)
        for offset in 0, 2:
            for user, page in self.lists(*options, "--top", 2, "--offset", offset).items():
                self.assertEqual(list(page.items()), list(whole[user].items())[offset:offset + 2])

    def test_counts_need_repeats_and_times(self):
        self.train("log.csv", COUNTS[1], status=2)
        self.assertIn("model.repeats", self.said)
        self.train(self.log("pairs.csv", [row[:2] for row in orders()], "user,item"), *COUNTS, status=2)
        self.assertIn("timestamps are required", self.said)
        self.train("pairs.csv", "--auto", "--repeats", "--loss", "squared")
        self.assertIn("own counts are not tried", self.said)


if __name__ == "__main__":
    unittest.main()
