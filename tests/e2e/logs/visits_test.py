#!/usr/bin/env python3
"""Users who first appear after a cut by time are folded in from their first items."""
import collections
import random
import statistics
import unittest

from shop_logs import LogTest, day, ndcg

CUT = day(26)


def visits(count=3000):
    """Each visit stays on one shelf, whose range changes six days before the end."""
    draw, rows = random.Random(1), []
    for visit in range(count):
        today, shelf = 30 * visit // count, draw.randrange(20)
        items = [f"basic{shelf}", *(f"{'new' if today >= 24 else 'old'}{shelf}_{k}"
                                    for k in draw.sample(range(8), draw.randrange(6)))]
        rows += [(f"v{visit}", item, f"{day(today)} {10 + visit % 10}:0{visit // 10 % 10}:0{k}")
                 for k, item in enumerate(items)]
    draw.shuffle(rows)
    return rows


class VisitsTest(LogTest):
    def setUp(self):
        super().setUp()
        self.rows = visits()
        self.log("log.csv", self.rows, "session_id,item_id,timestamp")
        self.later = sorted((row for row in self.rows if row[2] >= CUT), key=lambda row: row[2])

    def test_new_users_are_scored_as_histories_are_served(self):
        options = ("--set=model.recency=1", "--set=model.rank=24")
        final = self.assert_same_in_every_preparation("log.csv", *options, "--split", CUT)["final"]
        self.assertFalse(final.get("metrics"))
        part, in_job = (one["parts"]["new_users"] for one in (final, self.json("report.json")["final"]))
        self.assertEqual(in_job["evaluated"], part["evaluated"])
        self.assertAlmostEqual(in_job["metrics"]["ndcg@20"], part["metrics"]["ndcg@20"], delta=0.01)

        by_visit = collections.defaultdict(list)
        for row in self.later:
            by_visit[row[0]].append(row)
        given = {visit: rows[:min(3, len(rows) - 1)] for visit, rows in by_visit.items() if len(rows) > 1}
        self.log("given.csv", [row for rows in given.values() for row in rows], "session_id,item_id,timestamp")
        lists = self.lists("--history", "given.csv", "--top", 20, model="alone")
        expected = statistics.fmean(ndcg(lists[visit], {row[1] for row in by_visit[visit][len(rows):]})
                                    for visit, rows in given.items())
        self.assertEqual(part["evaluated"]["users_evaluated"], len(given))
        self.assertAlmostEqual(part["metrics"]["ndcg@20"], expected, places=4)
        self.assertGreater(expected, 3 * part["recent_popularity"]["ndcg@20"])

        self.log("later.csv", self.later[::-1], "session_id,item_id,timestamp")
        self.log("earlier.csv", [row for row in self.rows if row[2] < CUT], "session_id,item_id,timestamp")
        finals = [self.train("earlier.csv", *options, "--set=data.test=later.csv", workers=n)["final"] for n in (1, 2)]
        for other in (*finals, self.evaluate("later.csv", model="alone")):
            self.assertAlmostEqual(other["parts"]["new_users"]["metrics"]["ndcg@20"], expected, delta=0.01)
        self.assertEqual(self.said.count("ndcg@20"), 1)

    def test_auto_validates_on_visits_and_conditions_apply_to_them(self):
        gate = '--set=output.publish_if=["ndcg@20 > recent_popularity", "ndcg@20 > 0.9 * previous"]'
        for workers in 1, 2:
            report = self.train("log.csv", "--auto", "--loss", "squared", "--set=model.rank=24", "--split", "2d", gate,
                                workers=workers)
            self.assertIn("new users who are folded in", self.said)
            self.assertTrue(report["config"]["model"]["trend"])
            self.assertEqual("baseline takes the place of the previous model" in self.said, workers == 2)
        self.train("log.csv", "--split", "2d", '--set=output.publish_if=["ndcg@20 > 0.99"]', status=3)
        # A few visits that cross the cut do not decide.
        self.log("crossing.csv", self.rows + [(f"v{k}", "new19_7", f"{day(29)} 09:00:00") for k in range(5)],
                 "session_id,item_id,timestamp")
        final = self.train("crossing.csv", "--split", "2d", '--set=output.publish_if=["ndcg@20 > 0.01"]')["final"]
        self.assertEqual(final["conditions"][0]["value"], final["parts"]["new_users"]["metrics"]["ndcg@20"])
        self.assertEqual(final["evaluated"]["users_evaluated"], 5)
        # Neither do they give the previous model's value.
        self.train("crossing.csv", "--split", "2d", '--set=output.publish_if=["ndcg@20 > 0.01 * previous"]')
        self.assertIn("baseline takes the place of the previous model", self.said)

    def test_nothing_to_score_gives_no_zeros(self):
        self.train("log.csv")
        done = self.call("evaluate", "m", "--data", "log.csv")
        self.assertEqual((done.returncode, done.stdout), (2, ""))
        self.assertIn("there is nothing to rank", done.stderr)
        self.assertEqual(self.call("train", "log.csv", "--test", "log.csv", "--out", "m").returncode, 2)


if __name__ == "__main__":
    unittest.main()
