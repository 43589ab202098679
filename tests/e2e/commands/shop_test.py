#!/usr/bin/env python3
"""A shop's log and catalog: evaluation by time, repeats, trend, recency, new items and --auto."""
import collections
import csv
import datetime
import json
import math
import statistics
import subprocess
import sys
import unittest

from long_runs import long_only
from program import PROGRAM, SECONDS, SOURCE, ProgramTest
from serving import Server

CUT = "2026-06-16"  # The last 14 days begin here.
TREND, RECENCY = ("--set", "model.trend=7d"), ("--set", "model.recency=1")
CATALOG = ("--item-features", "catalog.csv")
UNSOLD = {f"p{number}" for number in range(468, 480)}


def trend_of(orders):
    """Returns the weighted and the plain number of users of each item."""
    latest = {(user, item): datetime.date.fromisoformat(date).toordinal() for user, item, date in orders}
    newest = max(latest.values())
    weights = {pair: 0.5 ** ((newest - day) / 7) for pair, day in latest.items()}
    mean = statistics.fmean(weights.values())
    trend = collections.Counter()
    for (_, item), weight in weights.items():
        trend[item] += weight / mean + 0.02
    return trend, collections.Counter(item for _, item in latest)


class ShopTest(ProgramTest):
    def setUp(self):
        super().setUp()
        subprocess.run([sys.executable, SOURCE / "examples/shop.py"], cwd=self.scratch, check=True)
        self.orders = [tuple(line.split(",")) for line in (self.scratch / "orders.csv").read_text().split()[1:]]
        self.earlier = self.log("earlier.csv", [row for row in self.orders if row[2] < CUT])
        self.later = self.log("later.csv", [row for row in self.orders if row[2] >= CUT])

    def log(self, name, rows):
        header = ("customer_id", "product_id", "date")[:len(rows[0])]
        self.write(name, "".join(",".join(row) + "\n" for row in [header, *rows]))
        return rows

    def train(self, *options, data="orders.csv", out="m", status=0, workers=1):
        launcher = [f"{PROGRAM}-launch", "--nproc-per-node", str(workers), "--"] if workers > 1 else []
        done = subprocess.run([*launcher, PROGRAM, "train", data, "--objective", "implicit", "--factors", "16",
                               "--threads", "1", "--set", "evaluate.every=0", "--out", out, "--report", "report.json",
                               *options],
                              cwd=self.scratch, text=True, capture_output=True, timeout=SECONDS, check=False)
        self.assertEqual(done.returncode, status, done.stderr)
        self.said = done.stdout + done.stderr
        return self.report() if status == 0 else None

    def report(self):
        return json.loads((self.scratch / "report.json").read_text())

    def evaluate(self, *options):
        self.run_well("evaluate", "m", "--data", "later.csv", "--report", "report.json", *options)
        return self.report()["final"]

    def lists(self, *options, model="m"):
        lists = collections.defaultdict(dict)
        for user, item, score in map(str.split, self.run_well("recommend", model, *options).splitlines()):
            lists[user][item] = float(score)
        return dict(lists)

    def scores(self, user, model="m"):
        return self.lists("--users", user, "--top", 480, model=model)[user]

    def assert_close(self, found, expected, delta=1e-4):
        self.assertEqual(set(found), set(expected))
        for key, value in expected.items():
            self.assertAlmostEqual(found[key], value, delta=delta, msg=key)


class EvaluationTest(ShopTest):
    def recalls(self, lists, excluded):
        wanted = collections.defaultdict(set)
        for user, item in {row[:2] for row in self.later} - {row[:2] for row in excluded}:
            wanted[user].add(item)
        return {user: len(items & set(lists[user])) / len(items) for user, items in wanted.items() if user in lists}

    def test_every_way_to_make_the_same_cut_gives_the_recall_of_the_lists(self):
        for repeats, excluded in (((), self.earlier), (("--repeats",), [])):
            finals = [self.train("--split", cut, *repeats)["final"] for cut in ("14d", "2 weeks", CUT)]
            finals += [self.train("--test", "later.csv", *repeats, data="earlier.csv")["final"], self.evaluate()]
            recalls = list(self.recalls(self.lists("--users", "all", "--top", 20), excluded).values())
            for final in finals:
                self.assertAlmostEqual(final["metrics"]["recall@20"], statistics.fmean(recalls))
                self.assertAlmostEqual(final["standard_errors"]["recall@20"],
                                       statistics.stdev(recalls) / math.sqrt(len(recalls)), places=4)
                self.assertGreater(final["recent_popularity"]["recall@20"], 3 * final["popularity"]["recall@20"])

    def test_recommend_and_evaluate_take_the_same_exclusions(self):
        self.train(data="earlier.csv")
        returns = self.log("returns.csv", self.later[::3])
        for flag, excluded in (("--include-seen", returns), ("--exclude-seen", returns + self.earlier)):
            lists = self.lists("--users", "all", "--top", 20, "--exclude", "returns.csv", *{flag} - {"--exclude-seen"})
            self.evaluate(flag, "--exclude", "returns.csv", "--per-user", "users.csv")
            rows = csv.DictReader((self.scratch / "users.csv").read_text().splitlines())
            self.assert_close({row["user"]: float(row["recall@20"]) for row in rows}, self.recalls(lists, excluded))

    def test_the_lists_of_the_model_score_as_the_model_does(self):
        self.train(data="earlier.csv")
        rows = [(user, item, rank, score) for user, items in self.lists("--users", "all", "--top", 20).items()
                for rank, (item, score) in enumerate(items.items(), 1)]
        for header, line, order in (("user,item", "{},{}", rows), ("user,item,rank", "{},{},{}", rows[::-1]),
                                    ("user,item,score", "{0},{1},{3}", rows[::-1])):
            self.write("lists.csv", "\n".join([header, *(line.format(*row) for row in order)]))
            final = self.evaluate("--lists", "lists.csv")
            self.assert_close(final["other_lists"], final["metrics"])

    def test_with_repeats_a_dislike_hides_a_bought_item(self):
        header = "user,item,event\n"
        self.write("events.csv", header + "".join(f"{user},{item},buy\n" for user, item, _ in self.orders))
        self.write("new.csv", header + "x,p1,buy\nx,p1,dislike\nx,p13,buy\n")
        self.train("--repeats", "--events", "buy=1,dislike=0", data="events.csv")
        folded = self.lists("--history", "new.csv", "--top", 480)["x"]
        self.run_well("update", "m", "new.csv", "--out", "m")
        for items in (folded, self.scores("x")):
            self.assertEqual({"p1", "p13"} & set(items), {"p13"})

    def test_with_repeats_a_return_does_not_hide_a_bought_item(self):
        self.write("returns.csv", "user,item,quantity\nx,milk,5\nx,milk,-1\nx,jam,-1\ny,jam,1\ny,tea,1\n")
        self.train("--repeats", "--min-value", "1", data="returns.csv")
        lists = [self.scores("x"), self.lists("--history", "returns.csv")["x"]]
        self.run_well("update", "m", "returns.csv", "--out", "m")
        for items in [*lists, self.scores("x")]:
            self.assertEqual(set(items), {"milk", "tea"})

    def test_repeats_are_told_from_leaks(self):
        for _ in range(2):
            self.train("--repeats", "--split", "14d", *TREND, "--set", "output.publish_if=ndcg@20 > 0.9 * previous")
        self.assertNotIn("too optimistic", self.said)
        self.evaluate("--strict")
        self.run_well("update", "m", "later.csv", "--out", "m")
        self.assertIn("too optimistic", self.call("evaluate", "m", "--data", "later.csv").stderr)

    def test_the_last_basket_stays_whole(self):
        last = {user: date for user, _, date in self.orders}
        first = {user: date for user, _, date in reversed(self.orders)}
        kept = {(user, item) for user, item, date in self.orders if date < last[user] or date == first[user]}
        report = self.train("--split", "0.001", "--split-by", "last_basket")
        self.assertEqual(report["data"]["train_entries"], len(kept))

    def test_a_validation_period_ends_where_the_test_set_begins(self):
        report = self.train("--split", "14d", "--validation", "7d", "--set", "evaluate.every=1",
                            "--set", "solver.stop_after=1")
        self.assertEqual(report["data"]["train_entries"],
                         len({row[:2] for row in self.orders if row[2] < "2026-06-09"}))

    def test_bad_periods_are_rejected(self):
        for cut, words in (("400d", "hold out all"), ("2030-01-01", "hold out none"), ("14 parsecs", "14d")):
            self.train("--split", cut, status=2)
            self.assertIn(words, self.said)

    def test_a_model_that_loses_to_the_bestsellers_is_not_published(self):
        users = [row[0] for row in self.orders]
        self.log("tasteless.csv", [(users[7919 * k % len(users)], *row[1:]) for k, row in enumerate(self.orders)])
        self.train("--split", "7d", data="tasteless.csv")
        self.assertRegex(self.said, "warning: .*recent popularity")
        self.assertIn("add --auto", self.said)
        gate = ("--split", "7d", "--set", "output.publish_if=ndcg@20 > recent_popularity")
        self.train(*gate, data="tasteless.csv", status=3)
        self.train(*gate, *TREND)


class TimeTest(ShopTest):
    def assert_trend(self, orders, user="c1"):
        trend, counts = trend_of(orders)
        self.assert_close(self.scores(user), {item: score * math.sqrt(trend[item] / (counts[item] + 1))
                                              for item, score in self.scores(user, "plain").items()})
        fallback = self.lists("--users", "stranger", "--fallback", "popular", "--top", 5)["stranger"]
        self.assertEqual(list(fallback), [item for item, _ in trend.most_common(5)])

    def test_the_trend_follows_its_formula_through_updates_and_warm_starts(self):
        self.train(data="earlier.csv", out="plain")
        self.train(*TREND, data="earlier.csv")
        self.assert_trend(self.earlier)
        for model in ("m", "plain"):
            self.run_well("update", model, "later.csv", "--out", model)
        self.assert_trend(self.orders)
        self.train("--epochs", "1", "--set", "model.warm_start=plain", out="plain")
        self.train("--epochs", "1", "--set", "model.warm_start=m", *TREND)
        self.assert_trend(self.orders)

    def test_similar_items_and_fold_in_use_the_trained_rows(self):
        history = self.log("history.csv", [row for row in self.orders if row[0] == "c1"])
        for loss in ("squared", "softmax"):
            plain = self.train("--loss", loss, "--split", "14d", out="plain")["final"]["metrics"]["ndcg@20"]
            dated = self.train("--loss", loss, "--split", "14d", *TREND, *RECENCY)["final"]["metrics"]["ndcg@20"]
            self.assertGreater(dated, 1.5 * plain)
            self.assertEqual(*(self.run_well("similar", model, "--items", "p1,p2") for model in ("m", "plain")))
            self.train("--loss", loss, *TREND, *RECENCY)
            expected = self.lists("--users", "c1")["c1"]
            self.assert_close(self.lists("--history", "history.csv")["c1"], expected, 1e-3)
            body = {"history": [{"item": item, "time": date} for _, item, date in history]}
            served = Server(self, "m").answer("/recommend", body)["items"]
            self.assert_close({one["item"]: one["score"] for one in served}, expected, 1e-3)

    def test_recency_prefers_the_latest_taste(self):
        self.train(*RECENCY)
        items = [f"p{12 * k + kind}" for kind in (0, 1) for k in range(6)]
        self.log("new.csv", [(user, item, f"2026-06-{10 + day}") for user, order in (("x", items), ("y", items[::-1]))
                             for day, item in enumerate(order)])
        self.run_well("update", "m", "new.csv", "--out", "m")
        lists = self.lists("--users", "x,y", "--top", 3)
        self.assertEqual([{int(item[1:]) % 12 for item in lists[user]} for user in "xy"], [{1}, {0}])

    def test_an_ambiguous_date_continues_the_log(self):
        self.train(*TREND)
        for number, date in enumerate(("2026-07-02", "07/02/2026", "02/07/2026")):
            self.log("day.csv", [("c1", "p1", date)])
            self.run_well("update", "m", "day.csv", "--out", f"m{number}")
            self.assertEqual(self.scores("c1", f"m{number}"), self.scores("c1", "m0"))
        self.log("day.csv", [("c1", "p1", "02/03/2026")])
        self.assertIn("ambiguous", self.call("update", "m", "day.csv", "--out", "m").stderr)

    def test_times_are_required(self):
        self.log("pairs.csv", [row[:2] for row in self.orders])
        for option in (TREND, RECENCY):
            self.train(*option, data="pairs.csv", status=2)
            self.assertIn(option[1].split("=")[0] + ": timestamps are required", self.said)


class NewItemsTest(ShopTest):
    def share_of(self, items):
        lists = self.lists("--users", "all", "--top", 20).values()
        return statistics.fmean(item in items for one in lists for item in one)

    def test_new_items_get_the_given_share(self):
        for loss in ("squared", "softmax"):
            for share in (0, 0.02, 0.08):
                self.train(*CATALOG, *TREND, "--loss", loss, "--set", f"model.cold_share={share}")
                self.assertAlmostEqual(self.share_of(UNSOLD), share, delta=0.2 * share + 0.001)

    def test_many_unsold_items_do_not_crowd_the_lists(self):
        self.log("half.csv", [row for row in self.orders if int(row[1][1:]) < 240])
        self.train(*CATALOG, data="half.csv")
        self.assertAlmostEqual(self.share_of({f"p{number}" for number in range(240, 480)}), 0.01, delta=0.007)

    def test_first_sales_do_not_hide_an_item(self):
        shares = []
        for sales in (0, 1, 6):
            self.log("more.csv", self.orders + [(f"c{12 * k}", "p468", "2026-06-29") for k in range(sales)])
            self.train(*CATALOG, "--set", "model.cold_share=0.05", data="more.csv")
            shares.append(self.share_of({"p468"}))
        self.assertGreater(min(shares), 0.5 * shares[0])


class AutoTest(ShopTest):
    def test_the_chosen_settings_give_the_same_model_and_ignore_the_test_set(self):
        report = self.train("--auto", "--split", "14d")
        model, expected = report["config"]["model"], self.digests("m")["item_factors.bin"]
        self.assertTrue(model["trend"])
        for choice in report["choices"][1:]:
            self.assertEqual(choice["chosen"], choice["gain"] > 1.64 * choice["standard_error"])
        self.assertEqual(self.train("--auto", data="earlier.csv")["choices"], report["choices"])
        keys = ("loss", "trend", "recency", "regularization" if model["loss"] == "squared" else "temperature")
        self.train("--set=model.defaults=auto", *(f"--set=model.{key}={model[key]}" for key in keys),
                   data="earlier.csv")
        self.assertEqual(self.digests("m")["item_factors.bin"], expected)

    def test_later_events_of_a_pair_do_not_reach_the_candidates(self):
        lines = [f"{user},{item},{date},{'view' if k % 3 else 'buy'}"
                 for k, (user, item, date) in enumerate(self.orders)]
        self.write("events.csv", "\n".join(["user,item,date,event", *lines]))
        options = ("--auto", "--repeats", "--loss", "squared", "--events", "view=1,buy=10")
        inner, given = (self.train(*options, *more, data="events.csv")["choices"]
                        for more in ((), ("--validation", "0.1")))
        for one, other in zip(inner[:5], given[:5], strict=True):
            self.assertAlmostEqual(one["score"], other["score"], delta=0.01)

    def test_given_keys_are_kept(self):
        report = self.train("--auto", "--loss", "squared", "--set", "model.trend=none", "--set", "model.recency=0",
                            "--set", "model.regularization=0.5")
        self.assertEqual([choice["name"] for choice in report["choices"]], ["squared loss"])
        self.assertEqual([report["config"]["model"][key] for key in ("trend", "regularization")], [None, 0.5])

    def test_the_objective_follows_the_value_column(self):
        for column, flags, expected in (("", (), ("implicit", True)), (",quantity", (), ("implicit", True)),
                                        (",length", (), ("explicit", False)),
                                        (",length", ("--auto",), ("implicit", True)),
                                        (",rating", ("--auto",), ("explicit", True))):
            lines = [f"{user},{item}" + f",{len(item)}" * bool(column) for user, item, _ in self.later]
            self.write("data.csv", "\n".join([f"user,item{column}", *lines]))
            self.run_well("train", "data.csv", "--factors", 4, "--out", "m", "--report", "report.json", *flags)
            model = self.report()["config"]["model"]
            self.assertEqual((model["objective"], model["auto"]), expected)

    @long_only
    def test_jobs_and_resumed_runs_make_the_same_choices(self):
        options = ("--auto", *CATALOG, "--split", "14d")
        checkpoints = ("--set", "output.checkpoints=checkpoints", "--set", "output.checkpoint_every=4")
        alone = self.train(*options, *checkpoints)
        reports = [self.train(*options, "--set", f"replication.{setting}", workers=2)
                   for setting in ("layout=partitioned", "level=bounded")]
        for report in [*reports, self.train(*options, *checkpoints, "--resume")]:
            self.assertEqual(report["config"]["model"], alone["config"]["model"])
            self.assert_close(report["final"]["metrics"], alone["final"]["metrics"], 0.02)
        self.assertNotIn("comparing settings", self.said)

    def test_a_given_validation_set_is_trained_on_afterwards(self):
        self.train("--auto", "--validation", "later.csv", data="earlier.csv")
        manifest = json.loads((self.scratch / "m/manifest.json").read_text())
        self.assertEqual(manifest["trained"]["entries"], len({row[:2] for row in self.orders}))
        self.assertTrue(manifest["config"]["model"]["trend"])

    def test_tune_writes_the_choices(self):
        self.run_well("tune", "orders.csv", "--auto", "--factors", 16, "--validation", "14d", "--budget", "10 epochs",
                      "--out", "tuned.toml")
        self.assertIn("\ntrend = ", (self.scratch / "tuned.toml").read_text())
        self.run_well("train", "tuned.toml")
        self.run_well("tune", "orders.csv", "--auto", "--factors", 4, "--split-by", "last", "--budget", "10 epochs",
                      "--out", "last.toml")
        self.run_well("train", "last.toml")


if __name__ == "__main__":
    unittest.main()
