#!/usr/bin/env python3
"""Returns, bots, views that hide nothing, and dislikes that a purchase overrides."""
import collections
import random
import statistics
import unittest

from serving import Server
from shop_logs import TREND, WEIGHTS, LogTest, day, ndcg, orders

QUANTITIES, EVENTS = "user,item,quantity,date", "user,item,event,date"
SHOWN = ("--events", "view=1:show,buy=1")


def views_and_purchases(days=120):
    draw = random.Random(4)
    return [(user, item, draw.choice(["view", "view", "buy"]), date) for user, item, date in orders(days)]


class ReturnsTest(LogTest):
    def setUp(self):
        super().setUp()
        self.faulty = collections.Counter(item for _, item, _ in orders()[-800:]).most_common(1)[0][0]
        self.bought = [(user, item, 2, date) for user, item, date in orders()]
        self.returns = [(user, item, -2, date) for user, item, _, date in self.bought if item == self.faulty]

    def test_returns_give_the_model_of_the_netted_log(self):
        partly = ("c0", "p7", 5, day(3)), ("c0", "p7", -3, day(9))
        unmatched = ("c0", "never-sold", -1, day(0))
        self.log("all.csv", [unmatched, *self.bought, *self.returns, *partly], QUANTITIES)
        self.log("net.csv", [*(row for row in self.bought if row[1] != self.faulty), ("c0", "p7", 2, day(3))],
                 QUANTITIES)
        for loss in "squared", "softmax":
            self.train("net.csv", WEIGHTS, TREND, "--loss", loss, out="net")
            self.train("all.csv", WEIGHTS, TREND, "--loss", loss)
            self.assertNotIn("warning", self.said)
            self.assertEqual(self.lists("--users", "all"), self.lists("--users", "all", model="net"))
        self.assert_same_in_every_preparation("all.csv", WEIGHTS, TREND, "--split", "14d")

    def test_a_minimum_and_dislikes_keep_their_meaning(self):
        self.log("all.csv", self.bought + self.returns, QUANTITIES)
        entries = self.train(self.log("bought.csv", self.bought, QUANTITIES), WEIGHTS,
                             out="bought")["data"]["train_entries"]
        self.train("all.csv", WEIGHTS, "--min-value", "1")
        self.assertEqual(self.factors(), self.factors("bought"))
        self.assertEqual(self.train("all.csv", "--set=model.alpha=2")["data"]["train_entries"], entries)

    def test_a_later_return_does_not_change_the_training_set(self):
        late_returns = [(user, item, quantity, day(119)) for user, item, quantity, _ in self.returns]
        without = self.train(self.log("bought.csv", self.bought, QUANTITIES), WEIGHTS, "--split", "14d", out="bought")
        report = self.train(self.log("all.csv", self.bought + late_returns, QUANTITIES), WEIGHTS, "--split", "14d")
        self.assertEqual(self.factors(), self.factors("bought"))
        self.assertLess(report["data"]["test_entries"], without["data"]["test_entries"])

    def test_updates_and_histories_net_returns(self):
        entries = self.train(self.log("bought.csv", self.bought, QUANTITIES), WEIGHTS, TREND)["data"]["train_entries"]
        self.assertIn(self.faulty, self.lists("--users", "new", "--fallback", "popular")["new"])
        self.update(self.log("returns.csv", [*self.returns, ("stranger", "p1", -1, day(119))], QUANTITIES))
        buyers = {user for user, *_ in self.returns}
        self.assertEqual(self.json("m/manifest.json")["trained"]["entries"], entries - len(buyers))
        self.assertFalse(any(self.faulty in items for items in self.lists("--users", "all").values()))
        self.assertNotIn(self.faulty, self.lists("--users", min(buyers), "--top", 240)[min(buyers)])

        rows = [("x", "p0", 1, day(119)), ("x", "p6", 3, day(119)), ("x", "p5", 1, day(119))]
        net = self.lists("--history", self.log("net.csv", [rows[0], ("x", "p6", 2, day(119))], QUANTITIES), "--top",
                         240)
        del net["x"]["p5"]
        self.log("history.csv", [*rows, ("x", "p6", -1, day(119)), ("x", "p5", -4, day(119))], QUANTITIES)
        self.assertEqual(self.lists("--history", "history.csv", "--top", 240), net)
        history = [{"item": item, "value": value}
                   for item, value in [("p0", 1), ("p6", 3), ("p5", 1), ("p6", -1), ("p5", -4)]]
        served = Server(self, "m").answer("/recommend", {"history": history, "top": 240})["items"]
        self.assertEqual([one["item"] for one in served][:20], list(net["x"])[:20])
        self.assertNotIn("p5", [one["item"] for one in served])

    def test_posted_returns_are_netted_by_the_next_update(self):
        entries = self.train(self.log("bought.csv", self.bought, QUANTITIES), WEIGHTS)["data"]["train_entries"]
        user, item, *_ = self.bought[0]
        server = Server(self, "m", "--event-store", "events.db")
        server.answer("/interactions", [{"user": user, "item": item, "value": -500}])
        self.assertEqual(len(server.answer(f"/recommend?user={user}&level=strong")["items"]), 10)
        self.run_well("update", "m", "--event-store", "events.db", "--out", "m")
        self.assertEqual(self.json("m/manifest.json")["trained"]["entries"], entries - 1)


class BotsTest(LogTest):
    OPTIONS = ("--events", "view=1,buy=5", "--loss", "softmax", "--epochs", "8")

    def lists_with(self, item, model="m"):
        return sum(item in items for items in self.lists("--users", "all", model=model).values())

    def test_extreme_sums_saturate_in_training_and_updates(self):
        self.train(self.log("clean.csv", views_and_purchases(), EVENTS), *self.OPTIONS, out="clean")
        self.assertNotIn("warning", self.said)
        self.train("clean.csv", *self.OPTIONS, "--set=data.outliers=keep", out="kept")
        self.assertEqual(self.factors("clean"), self.factors("kept"))
        rare = collections.Counter(item for _, item, _ in orders()).most_common()[-1][0]
        bot = [("bot", item, "view", day(119)) for item in (rare, "p1", "p2") for _ in range(5000)]
        before = self.lists_with(rare, "clean")

        self.train(self.log("bot.csv", views_and_purchases() + bot, EVENTS), *self.OPTIONS)
        self.assertRegex(self.said, "the weights of user bot and item .* add up to 5000.*2 more pairs")
        self.assertLessEqual(self.lists_with(rare), before + 10)
        self.assertIn("add up to 5000", self.update(self.log("new.csv", bot, EVENTS), model="clean", out="m"))
        self.assertLessEqual(self.lists_with(rare), before + 10)
        self.assertNotIn("add up", self.update("new.csv", model="kept", out="m"))
        self.assertGreater(self.lists_with(rare), before + 50)
        self.train("bot.csv", *self.OPTIONS, "--set=data.outliers=error", status=2)
        self.assert_same_in_every_preparation("bot.csv", *self.OPTIONS[:2], preparing=self.OPTIONS[:2])

    def test_a_crawler_weighs_as_much_as_the_heaviest_customer(self):
        options = ("--events", "view=1,buy=1")
        crawler = [("bot", f"p{item}", "view", day(119)) for item in range(240)]
        self.train(self.log("once.csv", views_and_purchases() + crawler, EVENTS), *options, out="once")
        self.assertNotIn("warning", self.said)
        self.train(self.log("often.csv", views_and_purchases() + 30 * crawler, EVENTS), *options)
        self.assertRegex(self.said, "user bot .* far more weight in total than any other, and 239 more pairs")
        self.assertEqual(self.factors(), self.factors("once"))
        self.assertIn("far more weight", self.update(self.log("new.csv", 30 * crawler, EVENTS), model="once"))
        self.assertNotIn("warning",
                         self.update(self.log("new.csv", [("c1", "p1", "buy", day(120))], EVENTS), model="once"))
        self.assert_same_in_every_preparation("often.csv", *options, preparing=options)


class HidingTest(LogTest):
    def assert_only_purchases_are_hidden(self, rows, *whom):
        items = {item for _, item, *_ in rows}
        for user, listed in self.lists(*whom, "--top", 240).items():
            bought = {item for other, item, event, _ in rows if other == user and event == "buy"}
            self.assertEqual(items - set(listed), bought, user)

    def test_shown_events_are_learned_but_hide_nothing(self):
        rows = views_and_purchases()
        self.log("log.csv", rows, EVENTS)
        for more in [], ["--set=model.half_life=30d"], ["--split", "14d"]:
            self.train("log.csv", *SHOWN, *more)
            self.assert_only_purchases_are_hidden(rows, "--users", "c1,c2,c3")
        self.train("log.csv", *SHOWN)
        self.train("log.csv", "--events", "view=1,buy=1", out="hiding")
        ours, theirs = (self.lists("--users", "c1", "--include-seen", model=model)["c1"] for model in ("m", "hiding"))
        for item, score in theirs.items():
            self.assertAlmostEqual(ours[item], score, delta=1e-3)

        new = [("c1", item, "buy" if k % 2 else "view", day(120)) for k, item in enumerate(ours)]
        self.log("new.csv", new, EVENTS)
        self.assert_only_purchases_are_hidden(rows + new, "--users", "c1", "--recent", "new.csv")
        self.assert_only_purchases_are_hidden([("", item, "", "") for _, item, *_ in rows] + new, "--history",
                                              "new.csv")
        values = [("x", f"p{k}", k / 10) for k in range(1, 9)]
        listed = self.lists("--history", self.log("values.csv", values, "user,item,weight"), "--top", 240)["x"]
        self.assertFalse({item for _, item, _ in values} & set(listed))
        self.update("new.csv")
        self.assert_only_purchases_are_hidden(rows + new, "--users", "c1,c2")
        self.assert_same_in_every_preparation("log.csv", *SHOWN, "--split", "14d", preparing=SHOWN)
        self.train("log.csv", "--events", "view=0:show,buy=1", status=2)
        self.train("log.csv", *SHOWN, "--set=model.values=ignore", status=2)

    def test_the_metrics_score_the_lists_with_shown_items(self):
        rows, earlier = views_and_purchases(), views_and_purchases(106)
        split = self.train(self.log("log.csv", rows, EVENTS), *SHOWN, "--split", "14d")["final"]["metrics"]["ndcg@20"]
        self.train(self.log("earlier.csv", earlier, EVENTS), *SHOWN)
        lists, wanted = self.lists("--users", "all", "--top", 20), collections.defaultdict(set)
        bought = {(user, item) for user, item, event, _ in earlier if event == "buy"}
        for user, item, *_ in rows[len(earlier):]:
            if (user, item) not in bought and user in lists:
                wanted[user].add(item)
        expected = statistics.fmean(ndcg(lists[user], items) for user, items in wanted.items())
        self.assertAlmostEqual(split, expected, places=4)
        final = self.evaluate(self.log("later.csv", rows[len(earlier):], EVENTS))
        self.assertAlmostEqual(final["metrics"]["ndcg@20"], expected, places=4)
        # Folding in a user who is not in the test set changes nothing.
        final = self.evaluate("later.csv", "--history", self.log("new.csv", [("new", "p0", "view", day(1))], EVENTS))
        self.assertAlmostEqual(final["metrics"]["ndcg@20"], expected, places=4)

    def test_folded_users_are_scored_on_their_lists_with_shown_items(self):
        rows, earlier = views_and_purchases(), views_and_purchases(106)
        self.train(self.log("earlier.csv", earlier, EVENTS), *SHOWN, "--set=model.recency=1")
        self.log("own.csv", [(f"new-{user}", *rest) for user, *rest in earlier], EVENTS)
        lists, wanted = self.lists("--history", "own.csv", "--top", 20), collections.defaultdict(set)
        bought = {(user, item) for user, item, event, _ in earlier if event == "buy"}
        later = [(f"new-{user}", item, *rest) for user, item, *rest in rows[len(earlier):]
                 if (user, item) not in bought and f"new-{user}" in lists]
        for user, item, *_ in later:
            wanted[user].add(item)
        final = self.evaluate(self.log("later.csv", later, EVENTS), "--history", "own.csv")
        expected = statistics.fmean(ndcg(lists[user], items) for user, items in wanted.items())
        self.assertAlmostEqual(final["metrics"]["ndcg@20"], expected, places=4)

    def test_with_repeats_a_later_purchase_overrides_a_dislike(self):
        options = ("--events", "buy=1,dislike=0", "--repeats")
        # The lines are not in the order of time.
        own = [("x", "p0", "buy", day(50)), ("x", "p0", "dislike", day(10)),
               ("x", "p6", "dislike", day(50)), ("x", "p6", "buy", day(10)), ("x", "p12", "dislike", day(10))]
        self.log("log.csv", [(user, item, "buy", date) for user, item, date in orders()] + own, EVENTS)

        def hidden(*whom):
            return {"p0", "p6", "p12"} - set(self.lists(*whom, "--top", 240)["x"])

        self.train("log.csv", *options)
        self.assertEqual(hidden("--users", "x"), {"p6", "p12"})
        self.assertEqual(hidden("--history", self.log("own.csv", own, EVENTS)), {"p6", "p12"})
        self.log("new.csv", [("x", "p6", "buy", day(120)), ("x", "p0", "dislike", day(120))], EVENTS)
        self.assertEqual(hidden("--users", "x", "--recent", "new.csv"), {"p0", "p12"})
        self.update("new.csv")
        self.assertEqual(hidden("--users", "x"), {"p0", "p12"})
        self.assert_same_in_every_preparation("log.csv", *options, preparing=options[:2])


if __name__ == "__main__":
    unittest.main()
