#!/usr/bin/env python3
"""A log has one end, which training, splits, updates and the check for leaks share."""
import datetime
import random
import unittest

from shop_logs import TREND, LogTest, day, orders

HALF_LIFE = "--set=model.half_life=30d"
LATE = "lie far outside all others"


def late_lines(count, after=120):
    draw = random.Random(2)
    return [(*draw.choice(orders())[:2], day(after + draw.randrange(90))) for _ in range(count)]


class LogEndTest(LogTest):
    def end(self, model="m"):
        seconds = self.json(f"{model}/manifest.json")["trained"]["log_end"]["seconds"]
        return str(datetime.date(1970, 1, 1) + datetime.timedelta(seconds=seconds))

    def test_late_lines_count_as_happening_at_the_end(self):
        late = late_lines(40)
        self.log("late.csv", [*late, *orders()])
        self.log("moved.csv", [*((user, item, day(119)) for user, item, _ in late), *orders()])
        for options in [TREND], [TREND, HALF_LIFE, "--set=model.recency=1"], ["--split", "14d"]:
            with self.subTest(options):
                moved = self.train("moved.csv", *options, out="moved")
                self.assertNotIn(LATE, self.said)
                report = self.train("late.csv", *options)
                self.assertRegex(self.said, f"40 timestamps, such as .* {LATE}, the newest of which is {day(119)}")
                self.assertEqual(self.factors(), self.factors("moved"))
                self.assertEqual(report["final"].get("metrics"), moved["final"].get("metrics"))
                self.assertEqual(self.end(), day(105 if "--split" in options else 119))
        self.assert_same_in_every_preparation("late.csv", TREND, "--split", "14d")
        self.train("late.csv", TREND, "--set=data.outliers=error", status=2)

    def test_a_log_that_thins_out_keeps_its_end(self):
        draw = random.Random(3)
        start = datetime.date.fromisoformat(day(50))
        rows = [row for row in orders()
                if draw.random() < 0.5 ** ((datetime.date.fromisoformat(row[2]) - start).days / 7)]
        self.train(self.log("thin.csv", rows), TREND)
        self.assertNotIn("warning", self.said)
        self.assertEqual(self.end(), rows[-1][2])

    def test_an_update_moves_the_end_unless_its_lines_are_stray(self):
        self.train(self.log("log.csv", orders()), TREND, HALF_LIFE)
        today = orders(121)[len(orders()):]
        after_pause = [(user, item, day(300)) for user, item, _ in today]
        for name, rows, end, strays in (("one line", [("c1", "p1", day(122))], 122, 0),
                                        ("one late line", [("c1", "p1", day(300))], 119, 1),
                                        ("a day with pre-orders", [*today, *late_lines(9, 130)], 120, 9),
                                        ("only pre-orders", late_lines(12, 130), 119, 12),
                                        ("a basket years ahead",
                                         [*today[:10], *(("c1", f"p{k}", day(9000)) for k in range(10))], 120, 10),
                                        ("a launch", [(f"c{k}", "p1", day(300)) for k in range(99)], 119, 99),
                                        ("a backfill", [*orders(61)[len(orders(60)):], *today[:20]], 120, 0),
                                        ("a day after a pause", after_pause, 300, 0)):
            with self.subTest(name):
                said = self.update(self.log("new.csv", rows), out="n")
                self.assertEqual(self.end("n"), day(end))
                self.assertEqual(f"{strays} of the {len(rows)} timestamps" in said, strays > 0, said)
                self.assertEqual("after the end of the log" in said, strays > 0, said)
                self.update(self.log("new.csv", [(u, i, min(date, day(end))) for u, i, date in rows]), out="moved")
                self.assertEqual(self.factors("n"), self.factors("moved"))

    def test_single_lines_after_a_pause_move_the_end_in_time(self):
        self.train(self.log("log.csv", orders()), TREND)
        popular = self.lists("--users", "new", "--fallback", "popular")["new"]
        ends = []
        for user in range(3):
            self.update(self.log("new.csv", [(f"c{user}", "p1", day(300))]))
            ends.append(self.end())
        self.assertEqual(ends, [day(119), day(119), day(300)])
        for user in range(3):
            self.update(self.log("new.csv", [(f"c{user}", "p1", "2099-01-01")]), model="m" if user == 0 else "n",
                        out="n")
        self.assertEqual(self.end("n"), day(300))
        # One line does not become the whole trend.
        now = self.lists("--users", "new", "--fallback", "popular")["new"]
        self.assertLess(max(now.values()), 1.5 * max(popular.values()))

    def test_a_timed_line_is_never_added_twice(self):
        self.train(self.log("log.csv", orders()), TREND, "--set=model.alpha=2")
        self.assertIn("already has these interactions", self.update("log.csv", out="n"))
        self.assertEqual(self.factors("n"), self.factors())
        week = orders(127)[len(orders()):]
        self.assertNotIn("warning", self.update(self.log("week.csv", week)))
        self.assertNotIn("warning", self.update(self.log("next.csv", orders(128)[len(orders(127)):]), out="later"))
        self.log("reversed.csv", [(date, item, user) for user, item, date in reversed(week)], "date,item,user")
        for name, model in ("week.csv", "m"), ("reversed.csv", "m"), ("week.csv", "later"):
            self.assertIn("already has these interactions", self.update(name, model=model, out="n"))
            self.assertEqual(self.factors("n"), self.factors(model))
        self.assertNotIn("warning", self.update(self.log("both.csv", orders(128)[len(orders(126)):]), out="n"))
        self.assertEqual(self.factors("n"), self.factors("later"))

    def test_a_known_log_with_a_later_return_gives_only_the_return(self):
        header, bought = "user,item,quantity,date", [(user, item, 2, date) for user, item, date in orders()]
        self.train(self.log("log.csv", bought, header), TREND, "--set=model.values=weight")
        returned = (*bought[0][:2], -1, day(121))
        self.assertIn("updated 1 users", self.update(self.log("more.csv", [*bought, returned], header), out="n"))
        self.update(self.log("return.csv", [returned], header))
        self.assertEqual(self.factors("n"), self.factors())

    def test_input_is_recognized_by_any_model_but_only_with_times(self):
        self.train(self.log("log.csv", orders()))
        for header, is_skipped in ("user,item,date", True), ("user,item", False):
            self.log("new.csv", [("c1", "p1", day(120))[:header.count(",") + 1]], header)
            self.update("new.csv")
            self.assertEqual("already has" in self.update("new.csv"), is_skipped)

    def test_trained_days_in_a_test_set_are_reported_with_repeats(self):
        self.train(self.log("log.csv", orders(117)), "--repeats")
        self.evaluate(self.log("fair.csv", orders()[len(orders(117)):]))
        self.assertNotIn("too optimistic", self.said)
        self.evaluate(self.log("leak.csv", orders()[len(orders(115)):]))
        self.assertIn("too optimistic", self.said)


if __name__ == "__main__":
    unittest.main()
