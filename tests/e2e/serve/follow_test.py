#!/usr/bin/env python3
"""`train --follow` next to a server. Event weights add up, so a lost or doubled event changes a sum in /history."""
import collections
import contextlib
import json
import os
import pathlib
import random
import re
import signal
import sqlite3
import subprocess
import tempfile
import time
import unittest
import urllib.request

from launching import LAUNCHER, PROGRAM, SECONDS, children_of, clean_environment, is_alive
from long_runs import long_only, sized
from ports import reserved_port
from program import ProgramTest
from serving import Server

GROUPS, USERS, ITEMS = 12, 240, 240
WEIGHTS = {"view": 1, "buy": 4}
STORE = ("--event-store", "events.db")
SMALL = ("--factors", 12, "--epochs", 4, "--threads", 1, "--out", "m")
SHOP = ("orders.csv", "--events", "view=1,buy=4", "--item-features", "catalog.csv", *STORE, *SMALL)
OFTEN = ("--follow", "0.1s")
REJECTED = 3


class Follower:
    """A process of `concerto train --follow`, which ends with `test`."""

    def __init__(self, test, *arguments):
        self.test, self.port = test, reserved_port()
        self.log = test.enterContext(tempfile.TemporaryFile("a+"))  # noqa: SIM115
        environment = clean_environment()
        del environment["SOURCE_DATE_EPOCH"]  # The tests tell training runs apart by their times.
        self.process = subprocess.Popen([PROGRAM, "train", *map(str, arguments), "--metrics-listen", str(self.port)],
                                        cwd=test.scratch, stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log,
                                        env=environment)
        test.addCleanup(self.kill)

    def said(self):
        self.log.seek(0)
        return self.log.read()

    def metrics(self):
        """Returns the metrics whose names begin with concerto_follow_, or none if it does not listen yet."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with contextlib.suppress(OSError), opener.open(f"http://127.0.0.1:{self.port}/metrics", timeout=SECONDS) as got:
            lines = re.findall(r"(?m)^concerto_follow_(\S+) (\S+)$", got.read().decode())
            return {name: float(value) for name, value in lines}
        return {}

    def metric(self, name, step=None):
        return self.metrics().get(f'{name}{{step="{step}"}}' if step else name)

    def failures(self):
        return {name: count for name, count in self.metrics().items() if name.startswith("failures_total") and count}

    def steps(self):
        """Returns the process of each running step."""
        found = {}
        for child in children_of(self.process.pid):
            with contextlib.suppress(OSError):
                if step := re.search(rb"--follow-step=(\w+)", pathlib.Path(f"/proc/{child}/cmdline").read_bytes()):
                    found[step[1].decode()] = child
        return found

    def wait_for(self, condition):
        """Returns the first true result of `condition`. The follower must keep running."""
        end = time.monotonic() + SECONDS
        while not (result := condition()):
            if self.process.poll() is not None or time.monotonic() > end:
                self.test.fail(f"status {self.process.poll()}, {self.metrics()}\n{self.said()[-2000:]}")
            time.sleep(0.01)
        return result

    def kill(self):
        """Its steps must not outlive it."""
        steps = self.steps().values() if self.process.poll() is None else ()
        self.process.kill()
        self.process.wait()
        end = time.monotonic() + SECONDS
        while any(map(is_alive, steps)):
            self.test.assertLess(time.monotonic(), end, "a step has outlived its follower")
            time.sleep(0.01)

    def stop(self):
        self.process.terminate()
        self.test.assertEqual(self.process.wait(SECONDS), 0, self.said())


class ShopTest(ProgramTest):
    """Each user buys the items of one group. `ledger` has the summed weights that each user's history must show."""

    def setUp(self):
        super().setUp()
        self.draw, self.key = random.Random(3), ()
        self.ledger, self.gone = collections.defaultdict(collections.Counter), set()
        self.watched, self.may_expire = {"u0"}, ()
        now = int(time.time())
        self.orders = [(f"u{user}", f"i{item}", self.draw.choice(list(WEIGHTS)), now - self.draw.randrange(40 * 86400))
                       for user in range(USERS) for item in self.draw.sample(range(user % GROUPS, ITEMS, GROUPS), 12)]
        for user, item, kind, _ in self.orders:
            self.ledger[user][item] += WEIGHTS[kind]
        self.export(self.orders)
        self.export_catalog(ITEMS)

    def replace(self, name, header, rows):
        self.write("next", header + "\n" + "".join(",".join(map(str, row)) + "\n" for row in rows))
        (self.scratch / "next").replace(self.scratch / name)

    def export(self, orders):
        self.replace("orders.csv", "user,item,event,time", orders)

    def export_catalog(self, count):
        self.replace("catalog.csv", "item,kind", [(f"i{item}", f"kind{item % GROUPS}") for item in range(count)])

    def scrambled(self):
        others = self.draw.sample(self.orders, len(self.orders))
        return [(other[0], *order[1:]) for order, other in zip(self.orders, others, strict=True)]

    def follow(self, *options):
        self.follower = Follower(self, *SHOP, *OFTEN, *self.key, *options)
        return self.follower

    def open_shop(self, *options):
        """Starts a follower and two servers. `plain` has no event store, so it shows the model alone."""
        self.follow(*options).wait_for((self.scratch / "m.follow/state.json").exists)
        self.start_servers()

    def start_servers(self):
        self.server, self.plain = Server(self, "m", *STORE, *self.key), Server(self, "m", *self.key)

    def post(self, *users):
        """Records three events of each of these users, or of some users of the data and a visitor."""
        users = users or {f"u{self.draw.randrange(40)}", f"u{self.draw.randrange(40)}",
                          f"visitor-{self.draw.randrange(20)}"} - self.gone
        events = [{"user": user, "item": f"i{item}", "type": self.draw.choice(list(WEIGHTS))} for user in sorted(users)
                  for item in self.draw.sample(range(int(re.search(r"\d+$", user)[0]) % GROUPS, ITEMS, GROUPS), 3)]
        self.assertEqual(self.server.answer("/interactions", events)["recorded"], len(events))
        for event in events:
            self.ledger[event["user"]][event["item"]] += WEIGHTS[event["type"]]
        self.watched.update(users)

    def forget(self, user):
        self.gone.add(user)
        self.watched.add(user)
        return self.ledger.pop(user)

    def erase(self, user):
        self.server.answer(f"/users/{user}", method="DELETE")
        self.forget(user)

    def merge(self, visitor, user):
        self.server.answer("/merge", {"visitor": visitor, "user": user})
        self.ledger[user] += self.forget(visitor)
        self.watched.add(user)

    def differences(self, server):
        """Returns the users whose history on this server differs from the ledger, with what is wrong."""
        wrong = {}
        for user in sorted(user for user in self.watched if not user.startswith(self.may_expire)):
            reply, found = server.ask(f"/history?user={user}&top=1000&level=strong"), collections.Counter()
            self.assertIn(reply.status, (200, 404), reply.body)
            for entry in reply.body.get("items", ()):
                found[entry["item"]] += WEIGHTS[entry["type"]] if "type" in entry else entry["value"]
            if found != (expected := self.ledger.get(user, collections.Counter())):
                wrong[user] = {"lost": expected - found, "extra": found - expected}
        return wrong

    def await_learning(self):
        """Waits until the model alone agrees with the ledger."""
        try:
            self.follower.wait_for(lambda: not self.differences(self.plain))
        except AssertionError as error:
            raise AssertionError(f"{self.differences(self.plain)}\n{error}") from None
        self.assertEqual(self.differences(self.server), {})

    def state(self):
        return json.loads((self.scratch / "m.follow/state.json").read_text())

    def await_test(self):
        """Waits for the end of a test that begins after this call and of its training. Returns whether it passed."""
        now = time.time()
        self.follower.wait_for(lambda: self.state()["tested_at"] > now)
        return self.state()["passed"]

    def retrain(self, *options):
        """Stops the follower, and runs every step once."""
        self.follower.stop()
        self.run_well("train", *SHOP, *self.key, "--follow", "once", *options)

    def conditions(self):
        report = json.loads((self.scratch / "m.follow/candidate.json").read_text())
        return {one["condition"]: one["holds"] for one in report["final"]["conditions"]}

    def versions(self):
        return [one["name"] for one in json.loads(self.run_well("versions", "m", "--json", *self.key))["versions"]]

    def trained_at(self):
        trained = json.loads(self.run_well("inspect", "m", "--json", *self.key))["trained"]
        return trained.get("trained_at", trained["at"])

    def stored_events(self):
        with contextlib.closing(sqlite3.connect(self.scratch / "events.db", timeout=SECONDS)) as store:
            return store.execute("SELECT count(*) FROM concerto_events").fetchone()[0]

    def files(self):
        return {path: (path.stat().st_ino, path.stat().st_mtime_ns) for path in self.scratch.glob("m*/**/*")}


class FreshnessTest(ShopTest):
    def test_new_products_and_events_reach_the_model(self):
        self.open_shop()
        self.assertEqual(self.server.ask(f"/similar?item=i{ITEMS}").status, 404)
        self.export_catalog(ITEMS + 1)
        similar = self.server.await_reply(f"/similar?item=i{ITEMS}&top=5")["items"]
        self.assertEqual({int(one["item"][1:]) % GROUPS for one in similar}, {ITEMS % GROUPS})
        self.post("u1", "visitor-1")
        self.await_learning()
        self.assertEqual((self.follower.metric("active"), self.follower.failures()), (1, {}))
        self.follower.stop()

    def test_a_product_that_is_clicked_before_it_is_catalogued_gets_its_features(self):
        self.open_shop()
        self.server.answer("/interactions", {"user": "u1", "item": f"i{ITEMS}", "type": "view"})
        self.plain.await_reply(f"/similar?item=i{ITEMS}")
        self.export_catalog(ITEMS + 1)
        self.follower.wait_for(lambda: {int(one["item"][1:]) % GROUPS for one in self.plain.answer(
            f"/similar?item=i{ITEMS}&top=5")["items"]} == {ITEMS % GROUPS})

    def test_an_idle_follower_writes_nothing(self):
        self.open_shop("--keep-versions", 5)
        self.post()
        self.await_learning()
        self.follower.stop()
        before = self.files()
        # A new follower runs each step, because it does not know that their inputs are unchanged.
        self.follow("--keep-versions", 5).wait_for(lambda: self.follower.metric("step_up", "remove"))
        os.utime(self.scratch / "catalog.csv")
        time.sleep(1)
        self.follower.wait_for(lambda: not self.follower.steps())
        self.assertEqual(self.follower.failures(), {})
        self.assertEqual(self.files(), before)

    def test_a_second_follower_waits_and_takes_over(self):
        self.open_shop()
        first, second = self.follower, self.follow()
        second.wait_for(lambda: "another process is following this model" in second.said())
        self.post()
        self.await_learning()
        self.assertEqual((first.metric("active"), second.metrics()), (1, {"active": 0}))
        once = self.call("train", *SHOP, "--follow", "once")
        self.assertEqual(once.returncode, 1)
        self.assertIn("another process is following this model", once.stderr)
        first.kill()
        self.post()
        self.await_learning()
        self.assertEqual(second.metric("active"), 1)

    def test_a_rollback_to_an_earlier_training_catches_up(self):
        self.open_shop("--keep-versions", 2)
        first, trained_at = self.versions()[0], self.trained_at()
        self.post("u1", "u2", "visitor-1")
        self.erase("u2")
        self.await_learning()
        self.follower.wait_for(lambda: time.time() > self.state()["tested_at"] + 1)  # Times have whole seconds.
        self.retrain("--keep-versions", 2)
        self.assertNotEqual(self.trained_at(), trained_at)
        self.follow("--keep-versions", 2)
        for _ in range(3):
            self.post()
            self.await_learning()
        steps = ["train", "train", "update", "update"]
        self.follower.wait_for(lambda: sorted(name.split("-")[0] for name in self.versions()) == steps)
        self.run_well("versions", "m", "use", first)
        self.assertEqual(self.differences(self.server), {})
        self.await_learning()
        self.assertEqual(self.trained_at(), trained_at)

    def test_updates_go_on_while_a_test_hangs(self):
        self.open_shop()
        self.follower.stop()
        self.write("hang.sh", "exec sleep 1000\n")
        self.follow("--retrain", "0.1s", "--retrain-with", "sh hang.sh")
        self.follower.wait_for(lambda: self.follower.metric("step_running_seconds", "test"))
        self.post()
        self.await_learning()
        self.follower.wait_for(lambda: self.follower.metric("step_running_seconds", "test") > 1)
        self.follower.wait_for(lambda: self.follower.metric("step_running_seconds", "update") == 0)
        self.follower.stop()

    def test_a_failing_step_is_reported_and_tried_again(self):
        self.open_shop()
        (self.scratch / "catalog.csv").unlink()
        self.follower.wait_for(lambda: self.follower.metric("failures_total", "add") >= 2)
        self.post()
        self.await_learning()
        self.assertEqual([self.follower.metric("step_up", step) for step in ("add", "update")], [0, 1])
        self.assertRegex(self.follower.said(), r"catalog.csv.*\n.*the step add has failed")
        self.export_catalog(ITEMS + 1)
        self.server.await_reply(f"/similar?item=i{ITEMS}")
        self.follower.wait_for(lambda: self.follower.metric("step_up", "add") == 1)


class GateTest(ShopTest):
    def check_rejection(self, orders, reason):
        self.open_shop()
        self.follower.stop()
        self.export(orders)
        self.follow("--retrain", "1s")
        self.assertFalse(self.await_test())
        self.assertEqual(self.follower.metric("step_up", "test"), 0)
        self.assertGreaterEqual(self.follower.metric("failures_total", "test"), 1)
        self.assertIn("the candidate has failed its test", self.follower.said())
        self.watched.update(self.ledger)
        self.post()
        self.await_learning()
        self.follower.kill()
        self.assertRegex(self.follower.said(), reason)

        self.follow()  # The next test is a day away.
        self.post()
        self.await_learning()
        self.assertEqual([self.follower.metric("step_up", step) for step in ("test", "update")], [0, 1])
        self.export(self.orders)
        self.retrain()
        self.follow().wait_for(lambda: self.follower.metric("step_up", "test") == 1)

    def test_a_truncated_export_is_rejected(self):
        self.check_rejection(self.orders[:len(self.orders) // 2], "orders.csv: the input has shrunk")

    def test_a_scrambled_export_is_rejected(self):
        self.check_rejection(self.scrambled(), r"ndcg@20 > 0\.\d+ is not satisfied")

    def test_an_export_that_arrives_after_the_test_is_not_published_untested(self):
        self.run_well("train", *SHOP, "--follow", "once")
        before = self.digests("m")
        self.export(self.orders[:100])
        (self.scratch / "orders.csv").rename(self.scratch / "late.csv")
        self.export(self.orders)
        self.write("late.sh", 'shift; case "$*" in *--follow-step=train*) mv late.csv orders.csv;; esac; exec "$@"\n')
        done = self.call("train", *SHOP, "--follow", "once", "--retrain-with", "sh late.sh")
        self.assertFalse((self.scratch / "late.csv").exists())
        self.assertNotEqual(done.returncode, 0, done.stderr[-2000:])
        self.assertEqual(self.digests("m"), before)

    def test_the_first_retraining_rejects_a_truncated_export(self):
        self.run_well("train", *SHOP, "--follow", "once", "--retrain", "never")
        before = self.digests("m")
        self.export(self.orders[:len(self.orders) // 2])
        done = self.call("train", *SHOP, "--follow", "once")
        self.assertEqual(done.returncode, REJECTED, done.stderr)
        self.assertEqual(self.digests("m"), before)

    def test_once_runs_every_step_and_exits_with_the_verdict(self):
        self.run_well("train", *SHOP, "--follow", "once")
        self.assertIn("ndcg@20 > recent_popularity", self.conditions())
        self.start_servers()
        self.watched.update(self.ledger)
        for count, orders, status in ((1, self.scrambled(), REJECTED), (2, self.orders, 0)):
            self.post()
            self.export(orders)
            self.export_catalog(ITEMS + count)
            done = self.call("train", *SHOP, "--follow", "once")
            self.assertEqual(done.returncode, status, done.stderr)
            self.assertEqual(self.differences(self.plain), {})
            self.plain.answer(f"/similar?item=i{ITEMS + count - 1}&level=strong")

    def check_defaults(self, header, rows, condition, *options):
        """The gate needs no settings, and rejects the same rows with other users."""
        command = ("train", "other.csv", *options, "--threads", 1, "--out", "m", "--follow", "once")
        self.replace("other.csv", header, rows)
        for _ in range(2):
            self.run_well(*command)
        self.assertTrue(self.conditions()[condition])
        before = self.digests("m", leave_out=())
        others = self.draw.sample(rows, len(rows))
        mixed = {(other[0], row[1]): row[2:] for row, other in zip(rows, others, strict=True)}
        self.replace("other.csv", header, [(*pair, *rest) for pair, rest in mixed.items()])
        self.assertEqual(self.call(*command).returncode, REJECTED)
        self.assertIn(False, self.conditions().values())
        self.assertEqual(self.digests("m", leave_out=()), before)

    def test_ratings_need_no_settings(self):
        rows = [(f"u{user}", f"i{item}", 1 + 3 * (user % 2 == item % 2) + self.draw.randrange(2))
                for user in range(USERS) for item in self.draw.sample(range(ITEMS), 30)]
        self.check_defaults("user,item,rating", rows, "rmse < popularity")

    def test_data_without_times_needs_no_settings(self):
        self.check_defaults("user,item", [order[:2] for order in self.orders], "ndcg@20 > popularity")

    def test_conflicting_options_are_rejected_before_anything_is_written(self):
        before, once = self.names(), ("--out", "m", "--follow", "once")
        for options, words in (
            (("--follow", "once"), "pass --out"),
            (("--out", "m", "--follow", "soon"), "--follow"),
            (("--out", "m", "--retrain", "1d"), "--follow"),
            (("--out", "m", "--keep-versions", 3), "--follow"),
            ((*once, "--retrain", "25:00"), "a time such as 03:00"),
            ((*once, "--set", "output.tag=first"), "use --keep-versions instead"),
            ((*once, "--resume"), "--follow resumes an interrupted run by itself"),
            ((*once, "--set", "model.warm_start=m"), "model.warm_start"),
            ((*once, *STORE, "--set", "data.event_position=5"), "--follow learns all events"),
            ((*once, "--keep-events", "1d"), "--event-store: required for --keep-events"),
            ((*once, "--keep-visitors", "1d"), "--event-store: required for"),
            ((*once, *STORE, "--keep-events", "1d", "--keep-visitors", "2d"), "must be at least --keep-visitors"),
        ):
            with self.subTest(options=options):
                done = self.call("train", "orders.csv", *options)
                self.assertEqual(done.returncode, 2, done.stderr)
                self.assertIn(words, done.stderr)
                self.assertEqual(self.names(), before)
        done = subprocess.run([LAUNCHER, "--nproc-per-node", "2", "--", PROGRAM, "train", "orders.csv", *once],
                              cwd=self.scratch, env=clean_environment(), capture_output=True, text=True,
                              timeout=SECONDS)
        self.assertEqual(done.returncode, 2)
        self.assertIn("run it by itself, with --retrain-with", done.stderr)
        done = self.call("train", "orders.csv", *once, "--retrain-with", "no-such-launcher")
        self.assertEqual(done.returncode, 1)
        self.assertIn("no-such-launcher: cannot run this program", done.stderr)


class RetentionTest(ShopTest):
    def check_archive(self):
        options = ("--keep-events", "1s", "--retrain", "1s")
        self.open_shop(*options)
        self.post("u1", "u2", "u3", "visitor-1", "visitor-2", "visitor-3", "visitor-4", "visitor-5")
        self.erase("u1")
        self.merge("visitor-1", "u13")
        self.follower.wait_for(lambda: self.stored_events() == 0)
        self.await_learning()
        # The events of these users are only in the model and the archive.
        self.erase("u2")
        self.erase("visitor-2")
        self.merge("visitor-3", "u3")
        self.merge("visitor-4", "member-4")
        self.assertEqual(self.differences(self.server), {})
        self.follower.wait_for(lambda: self.stored_events() == 0)
        self.assertTrue(self.await_test())
        self.await_learning()
        self.assertEqual(self.follower.failures(), {}, self.follower.said())
        self.follower.stop()
        return b"".join(path.read_bytes() for path in self.scratch.glob("m.follow/events/**/*") if path.is_file())

    def test_retraining_reads_the_archive(self):
        self.assertIn(b"visitor-5", self.check_archive())

    def test_the_archive_is_encrypted(self):
        self.run_well("key", "new", "shop.key")
        self.key = ("--at-rest-key", "shop.key")
        self.assertNotIn(b"visitor-", self.check_archive())

    def test_no_trained_version_holds_back_events_without_retraining(self):
        options = ("--retrain", "never", "--keep-versions", 2, "--keep-events", "1s")
        self.follow(*options).wait_for(lambda: self.follower.metric("step_up", "update"))
        self.start_servers()
        self.post()
        self.await_learning()
        self.post("u1")
        self.await_learning()
        self.follower.wait_for(lambda: self.stored_events() == 3)  # The older version lacks the last three.
        self.assertEqual([name.split("-")[0] for name in self.versions()], ["update", "update"])

    def test_only_idle_visitors_expire(self):
        options = ("--keep-visitors", "2s")
        self.open_shop()
        self.post("u1", "visitor-1", "visitor-2")
        self.merge("visitor-2", "member-2")
        self.await_learning()
        self.follower.stop()
        self.follow(*options)
        self.forget("visitor-1")
        self.await_learning()
        self.retrain(*options)
        self.assertEqual(self.differences(self.plain), {})

    def test_an_active_visitor_stays(self):
        self.open_shop()
        self.post("visitor-1")
        self.retrain("--keep-visitors", "1h")
        self.assertEqual(self.differences(self.plain), {})


class KillTest(ShopTest):
    def check_kills(self, seed, *options):
        """Kills the follower or one of its steps at random moments, while it updates and retrains without a pause."""
        moments, options = random.Random(seed), ("--retrain", "0.1s", *options)
        self.open_shop(*options)
        for kill in range(sized(12, long=60)):
            self.post()
            if kill % 6 == 3:
                self.post(f"guest-{kill}")
            elif kill % 12 == 5:
                self.merge(f"guest-{kill - 2}", f"u{kill - 2}" if kill % 24 == 5 else f"member-{kill - 2}")
            elif kill % 12 == 11:
                self.erase(f"guest-{kill - 2}")
            time.sleep(moments.uniform(0, 0.4))
            if moments.random() < 0.5:
                self.follower.kill()
                self.follow(*options)
            else:
                _, step = moments.choice(sorted(self.follower.wait_for(self.follower.steps).items()))
                with contextlib.suppress(ProcessLookupError):
                    os.kill(step, signal.SIGKILL)
            self.assertEqual(self.differences(self.server), {}, f"after kill {kill}")
        self.await_learning()
        self.assertTrue(self.await_test())
        self.watched.update(self.ledger)
        self.await_learning()

    def test_kills_lose_and_double_no_event(self):
        self.check_kills(1)

    def test_kills_with_versions_and_an_archive(self):
        self.check_kills(2, "--keep-versions", 2, "--keep-events", "1s")
        self.follower.wait_for(lambda: self.stored_events() == 0)
        self.assertTrue(self.await_test())
        self.await_learning()
        self.follower.wait_for(lambda: len(self.versions()) <= 4)

    def test_kills_while_visitors_expire(self):
        options, self.may_expire = ("--keep-versions", 2, "--keep-visitors", "1s"), ("visitor-", "guest-")
        self.check_kills(3, *options)
        self.follower.stop()
        self.follow(*options)  # Each retraining would bring the visitors back.
        for user in [user for user in self.ledger if user.startswith(self.may_expire)]:
            self.forget(user)
        self.may_expire = ()
        self.await_learning()

    @long_only
    def test_kills_with_an_encrypted_archive(self):
        self.run_well("key", "new", "shop.key")
        self.key = ("--at-rest-key", "shop.key")
        self.check_kills(4, "--keep-events", "1s")


class JobTest(ShopTest):
    def check_job(self, workers, level):
        options = ("--retrain-with", f"{LAUNCHER} --nproc-per-node {workers}", "--set", f"replication.level={level}",
                   "--keep-versions", 2, "--report", "report.json")
        self.open_shop(*options)
        self.follower.stop()
        self.post()
        self.follow(*options, "--retrain", "0.1s")
        self.follower.wait_for(lambda: self.post() or time.sleep(0.3) or self.follower.metric("step_up", "train"))
        self.assertTrue(self.await_test())
        self.watched.update(self.ledger)
        self.await_learning()
        self.assertEqual(self.follower.failures(), {}, self.follower.said())
        for name in ("report.json", "m.follow/candidate.json"):
            replication = json.loads((self.scratch / name).read_text())["replication"]
            self.assertEqual((replication["ranks"], replication["level"]), (workers, level))
        workers = self.follower.wait_for(lambda: [worker for step in self.follower.steps().values()
                                                  for worker in children_of(step)])
        self.follower.kill()
        self.follow(*options).wait_for(lambda: not any(map(is_alive, workers)))

    def test_two_workers(self):
        self.check_job(2, "strong")

    @long_only
    def test_eight_strong_workers(self):
        self.check_job(8, "strong")

    @long_only
    def test_eight_bounded_workers(self):
        self.check_job(8, "bounded")

    @long_only
    def test_eight_eventual_workers(self):
        self.check_job(8, "eventual")


if __name__ == "__main__":
    unittest.main()
