#!/usr/bin/env python3
"""`serve --events`: writes, erasures and outages, and the store in `update`, `train` and `prune`."""
import contextlib
import json
import re
import shutil
import signal
import sqlite3
import time
import unittest

import postgres
from catalogs import write_catalog
from program import ProgramTest
from serving import Server

EVENTS = ("--event-store", "events.db")


def items(answer):
    return [one["item"] for one in answer["items"]]


def clicks(user, *names, **more):
    return [{"user": user, "item": name, **more} for name in names]


class WritesTest(ProgramTest):
    def setUp(self):
        super().setUp()
        write_catalog(self.scratch)

    def train(self, *words, data="train.csv"):
        self.run_well("train", data, "--objective", "implicit", "--factors", 12, "--epochs", 3, "--out", "m", *words)

    def update(self, *words):
        self.run_well("update", "m", *EVENTS, "--out", "m", *words)

    def assert_fails(self, words, *arguments):
        done = self.call(*arguments)
        self.assertEqual(done.returncode, 2, done.stderr)
        self.assertIn(words, done.stderr)

    def stored_bytes(self, pattern):
        return b"".join(path.read_bytes() for path in self.scratch.glob(pattern) if path.is_file())

    def test_a_write_acts_as_recent_and_a_key_records_it_once(self):
        self.train()
        self.assertEqual(Server(self, "m").ask("/interactions", clicks("u0", "i1")).body["error"]["code"], "read_only")
        server = Server(self, "m", *EVENTS)
        before, expected = (server.answer(f"/recommend?user=u0{more}") for more in ("", "&recent=i1"))
        for recorded in (2, 0):
            receipt = server.answer("/interactions", {"events": clicks("u0", "i1", "'; DROP TABLE $1"), "key": "k"})
            self.assertEqual((receipt["recorded"], receipt["duplicates"]), (recorded, 2 - recorded))
        self.assertEqual(server.answer(f"/recommend?user=u0&after={receipt['token']}")["items"], expected["items"])
        self.assertEqual(server.answer(f"/recommend?user=u0&at={before['version']}")["items"], before["items"])
        self.assertIn("i1", items(server.answer("/recommend?user=u0&include_seen=true&top=999")))
        self.assertNotIn("u0", [one["user"] for one in server.answer("/audience?item=i1&top=2000")["users"]])
        self.assertEqual(server.ask("/recommend?user=u0&after=0123456789abcdef-1").status, 503)
        self.assertIn("concerto_events_duplicate_total 2\n", server.answer("/metrics"))

    def test_the_metrics_describe_the_version_that_has_just_answered(self):
        self.train("--set", "output.tag=old")
        server = Server(self, "m", *EVENTS)
        server.answer("/interactions", clicks("u0", "i1", "i2", "i3"))
        self.update("--tag", "new")
        for version, behind in (("new", 0), ("old", 3)) * 3:
            self.run_well("versions", "m", "use", version)
            self.assertEqual(server.answer("/recommend?user=u0&strong")["version"], version)
            self.assertIn(f"concerto_events_behind {behind}\n", server.answer("/metrics"))

    def test_a_bad_event_rejects_its_whole_batch(self):
        self.write("log.csv", "user,item,event\n" + "".join(f"u{k % 7},i{k % 11},view\n" for k in range(40)))
        self.train("--events", "view=1,buy=5,hide=0,search=skip", data="log.csv")
        server = Server(self, "m", *EVENTS)
        good = {"user": "new", "item": "i2", "type": "view"}
        for bad in ({"user": ""}, {"user": "a\0b"}, {"item": "x" * 600}, {"user": "NULL"}, {"type": "wave"},
                    {"time": "2199-01-01"}, {"time": "soon"}, {"value": -1}, {"value": "1"}, {"itme": 1},
                    {"type": None}):
            reply = server.ask("/interactions", [good, good | bad])
            self.assertEqual(reply.status, 422, bad)
            self.assertIn("events[1]", reply.body["error"]["message"])
        self.assertEqual(server.ask("/users/%ff", method="DELETE").status, 422)
        self.assertEqual(server.ask("/interactions", clicks("new", "i1"), Origin="http://other.example").status, 403)
        self.assertEqual(server.ask("/history?user=new&strong").status, 404)
        for item, kind in (("i1", "buy"), ("i1", "view"), ("i2", "hide"), ("i3", "search")):
            server.answer("/interactions", clicks("new", item, type=kind))
        for _ in range(2):
            self.assertEqual({"i1", "i2", "i3"} & {*items(server.answer("/recommend?user=new&top=20&strong"))}, {"i3"})
            self.update()
        self.assertEqual(server.answer("/history?user=new&strong")["items"], [{"item": "i1", "value": 6}])

    def test_an_erased_user_stays_erased_and_may_start_again(self):
        self.train("--set", "output.tag=old")
        server = Server(self, "m", *EVENTS)
        server.answer("/interactions", clicks("u1111", "private-item"))
        server.answer("/users/u1111", method="DELETE")
        self.assertNotIn(b"private-item", self.stored_bytes("events.db*"))
        for change in (lambda: self.update("--tag", "new"), lambda: self.run_well("versions", "m", "back"),
                       lambda: self.train(*EVENTS, "--user-features", "users.csv", "--set", "output.tag=trained",
                                          "--set", "data.validation=warm.csv")):
            change()
            for level in ("strong", "at=old"):
                for path in ("/recommend?", "/history?", "/score?items=i1&", "/explain?items=i1&"):
                    self.assertEqual(server.ask(f"{path}user=u1111&{level}").status, 404)
                self.assertIsNone(server.answer(f"/factors?users=u1111&{level}")["users"][0]["factors"])
                self.assertNotIn("u1111", str(server.answer(f"/audience?item=i1&top=2000&{level}")))
        self.assertEqual([b"u1111" in self.stored_bytes(f"m/**/{name}/*") for name in ("old", "new", "trained")],
                         [True, False, False])
        server.answer("/interactions", clicks("u1111", "i5"))
        self.run_well("versions", "m", "use", "old")
        for tag in "abc":
            self.assertEqual(items(server.answer("/history?user=u1111&strong")), ["i5"])
            self.update("--tag", tag)

    def test_training_on_a_store_equals_training_on_one_file(self):
        for unit in (1, 1000):
            lines = [(k % 37, k * 7 % 53, 1_700_000_000 * unit + 3601 * k * unit + 1) for k in range(900)]
            for name, some in (("early.csv", lines[:700]), ("all.csv", [one for one in lines if one[0] != 5])):
                self.write(name, "user,item,time\n" + "".join(f"{user},{item},{when}\n" for user, item, when in some))
            settings = ("--set", "model.half_life=10d", "--split", "2d")
            self.train(*settings, data="all.csv")
            expected = self.digests("m")
            server = Server(self, "m", "--event-store", f"{unit}.db")
            server.answer("/interactions", [dict(zip(("user", "item", "time"), one, strict=True))
                                            for one in lines[700:]])
            server.answer("/users/5", method="DELETE")
            self.train(*settings, "--event-store", f"{unit}.db", data="early.csv")
            self.assertEqual(self.digests("m"), expected)

    def test_an_id_with_leading_zeros_is_never_taken_for_an_integer(self):
        self.write("numbers.csv", "user,item\n" + "".join(f"{k % 9},{k % 11}\n" for k in range(40)))
        self.train("--set", "output.tag=integers", data="numbers.csv")
        server = Server(self, "m", *EVENTS)
        expected = items(server.answer("/history?user=7"))
        for reply in (server.ask("/interactions", clicks(1, "007")), server.ask("/users/%20007", method="DELETE")):
            self.assertIn("no leading zeros", reply.body["error"]["message"])
        server.answer("/interactions", clicks("guest", 1))
        self.update("--tag", "labels")
        server.answer("/history?user=guest&strong")
        self.assertFalse(server.answer("/users/007", method="DELETE")["was_known"])
        audience = server.answer("/audience?item=1&include_seen=true&at=integers")["users"]
        self.assertIn("7", [one["user"] for one in audience])
        server.answer("/users/guest", method="DELETE")
        self.run_well("update", "m@integers", *EVENTS, "--out", "updated")
        self.assertCountEqual(items(Server(self, "updated").answer("/history?user=7")), expected)
        server.answer("/interactions", clicks("007", 10))
        self.run_well("update", "m@integers", *EVENTS, "--out", "updated")
        histories = Server(self, "updated").answer("/history?users=007,7")["results"]
        self.assertEqual([sorted(items(one)) for one in histories], [["10"], sorted(expected)])
        self.train(*EVENTS, "--set", "output.tag=trained", data="numbers.csv")
        self.assertCountEqual(items(server.answer("/history?user=7&strong")), expected)

    @unittest.skipUnless(postgres.PROGRAMS, "PostgreSQL is not installed")
    def test_an_erasure_covers_the_writes_that_wait_on_another_server(self):
        self.train()
        database = self.enterContext(postgres.Postgres())
        Server(self, "m", "--event-store", database.url).stop()
        database.query("DROP TABLE concerto_erasure_times")  # The next server adds it to such a store.
        one, other = (Server(self, "m", "--event-store", database.url) for _ in range(2))
        database.query("ALTER TABLE concerto_events ADD CONSTRAINT blocked CHECK (item_id <> 'i1')")
        one.ask("/interactions?eventual", clicks("u0", "i1") + clicks("new", "i1"))
        time.sleep(1)
        other.answer("/users/u0", method="DELETE")
        token = one.ask("/interactions?eventual", clicks("u0", "i2")).body["token"]
        database.query("ALTER TABLE concerto_events DROP CONSTRAINT blocked")
        histories = other.await_reply(f"/history?users=u0,new&after={token}")["results"]
        self.assertEqual([items(history) for history in histories], [["i2"], ["i1"]])

    def test_a_resumed_run_reads_the_events_that_it_began_with(self):
        self.train()
        server = Server(self, "m", *EVENTS)
        words = ("train", "train.csv", *EVENTS, "--out", "m", "--set", "output.checkpoints=checkpoints",
                 "--set", "output.checkpoint_every=1")
        for item, more in (("i1", ("--epochs", 2)), ("i2", ("--epochs", 4, "--resume"))):
            server.answer("/interactions", clicks("new", item))
            server.answer(f"/users/u{item[1:]}", method="DELETE")
            self.run_well(*words, *more)
        history = server.answer("/history?user=new&strong")["items"]
        self.assertEqual([(one["item"], "recent" in one) for one in history], [("i2", True), ("i1", False)])

    def test_pruning_keeps_what_a_version_lacks(self):
        self.train("--set", "output.tag=a")
        server = Server(self, "m", *EVENTS)
        for tag in "bc":
            server.answer("/interactions", clicks("new", f"item,{tag}"))
            self.update("--tag", tag)
        shutil.copytree(self.scratch / "m", self.scratch / "copy")
        prune = ("prune", "events.db", "m", "--older-than")
        self.assertIn("pruned 0 events; m@a has not learned", self.run_well(*prune, 0))
        self.run_well("versions", "m", "remove", "a", "b")
        self.assertIn("pruned 0 events; the others are newer", self.run_well(*prune, "1d"))
        self.assertIn("pruned 2 events", self.run_well(*prune, 0, "--out", "old.csv"))
        self.assertIn('new,"item,b",', (self.scratch / "old.csv").read_text())
        self.assert_fails("exists", *prune, 0, "--out", "old.csv")
        self.assert_fails("were pruned", "update", "copy@b", *EVENTS, "--out", "other")
        self.assertEqual(Server(self, "copy@b", *EVENTS).ask("/history?user=new&strong").status, 503)
        self.assertEqual(Server(self, "m", *EVENTS).answer("/history?user=new&strong")["count"], 2)

    def test_retraining_after_pruning_and_another_store_count_each_event_once(self):
        settings = (*EVENTS, "--min-value", 4, "--set", "model.values=weight")
        self.train(*settings[2:], data="ratings.csv")
        server = Server(self, "m", *EVENTS)
        self.assertEqual([server.answer(f"/users/{user}", method="DELETE")["was_known"] for user in ("u1", "typo")],
                         [True, False])
        server.answer("/interactions", clicks("u1", "i2") + clicks("new", "i2"))
        self.update()
        refused = self.call("serve", "m", "--event-store", "typo.db", "--listen", "127.0.0.1:0")
        self.assertEqual(refused.returncode, 2)
        self.run_well("store", "adopt", "typo.db", re.search(r"store adopt typo.db (\w+)", refused.stderr)[1])
        self.run_well("update", "m", "--event-store", "typo.db", "--out", "m")
        self.update()
        histories = server.answer("/history?users=u1,new&strong")["results"]
        self.assertEqual([one["items"] for one in histories], [[{"item": "i2", "value": 4}]] * 2)
        self.run_well("prune", "events.db", "m", "--older-than", 0, "--out", "old.csv")
        self.train(*settings, data="ratings.csv")
        self.update("old.csv")
        self.assertEqual(server.answer("/history?users=u1,new&strong")["results"], histories)
        self.train("--set", "data.duplicates=error")
        self.assert_fails("block all updates", "serve", "m", *EVENTS, "--listen", "127.0.0.1:0")

    def test_roles_the_audit_log_and_encryption(self):
        self.train()
        tokens = {role: self.run_well("token", "new", "tokens", role, "--role", role).strip()
                  for role in ("reader", "operator", "monitor", "writer")}
        for name in ("one.key", "two.key"):
            self.run_well("key", "new", name)
        server = Server(self, "m", *EVENTS, "--tokens", "tokens", "--audit-log", "audit", "--at-rest-key", "one.key")
        for role, token in tokens.items():
            replies = (server.ask("/interactions", clicks("clear-user", "clear-item", key="clear-key"), token),
                       server.ask("/users/clear-erased", None, token, "DELETE"))
            self.assertEqual({reply.status for reply in replies}, {200 if role == "writer" else 403})
        self.assertNotIn(b"clear", self.stored_bytes("events.db*"))
        server.stop()
        self.assertRegex((self.scratch / "audit").read_text(), '"erased".*writer writer.*clear-erased')
        self.run_well("key", "change", "events.db", "--at-rest-key", "one.key", "--to", "two.key")
        self.assert_fails("encrypted", "update", "m", *EVENTS, "--out", "m", "--at-rest-key", "one.key")
        again = Server(self, "m", *EVENTS, "--at-rest-key", "two.key")
        self.assertEqual(items(again.answer("/history?user=clear-user")), ["clear-item"])

    def test_the_queue_is_bounded_and_flushed_at_the_end(self):
        self.train()
        server = Server(self, "m", *EVENTS, "--time-limit", "200s")
        with contextlib.closing(sqlite3.connect(self.scratch / "events.db")) as database:
            database.execute("BEGIN IMMEDIATE")
            batch = json.dumps(clicks("u0", "i1") * 10_000).encode()
            self.assertEqual([server.ask("/interactions?eventual", batch).status for _ in range(11)],
                             [202] * 10 + [429])
            server.process.terminate()
            database.rollback()
            server.await_end()
            self.assertEqual(database.execute("SELECT COUNT(*) FROM concerto_events").fetchall(), [(100_000,)])

    @unittest.skipUnless(postgres.PROGRAMS, "PostgreSQL is not installed")
    def test_postgresql_that_is_down_frozen_or_slow_to_commit(self):
        self.train()
        database = self.enterContext(postgres.Postgres())
        one, other = (Server(self, "m", "--event-store", database.url, "--time-limit", limit) for limit in ("1s",
                                                                                                            "60s"))
        for fail, recover in ((database.kill, database.start),
                              (lambda: database.signal(signal.SIGSTOP), lambda: database.signal(signal.SIGCONT))):
            fail()
            token = one.ask("/interactions?eventual", clicks("new", "i1")).body["token"]
            self.assertEqual(one.ask("/interactions", clicks("u1", "i1")).status, 503)
            for level in ("strong", "max_staleness=0", f"after={token}"):
                self.assertEqual(one.ask(f"/recommend?user=u0&{level}").status, 503)
            for level in ("eventual", "max_staleness=1000", "bounded=1"):
                other.answer(f"/recommend?user=u0&{level}")
            recover()
            other.await_reply(f"/history?user=new&after={token}")
        database.query("CREATE FUNCTION slow() RETURNS trigger AS 'BEGIN PERFORM pg_sleep(1); RETURN NEW; END' "
                       "LANGUAGE plpgsql; CREATE TRIGGER slow AFTER INSERT ON concerto_events FOR EACH ROW "
                       "WHEN (NEW.item_id = 'late') EXECUTE FUNCTION slow()")
        token = one.ask("/interactions?eventual", clicks("new", "late")).body["token"]
        time.sleep(0.3)
        other.answer("/interactions", clicks("new", "early"))
        self.assertCountEqual(items(other.await_reply(f"/history?user=new&after={token}")),
                              ["i1", "i1", "late", "early"])

        self.run_well("update", "m", "--event-store", database.url, "--out", "m")
        self.run_well("prune", database.url, "m", "--older-than", 0)
        self.assertEqual(database.query("SELECT COUNT(*) FROM concerto_events"), [("0",)])
        self.run_well("tune", "train.csv", "--event-store", database.url, "--budget", "5 epochs", "--factors", 4)
        said = one.said() + self.call("update", "m", database.url, "--out", "m").stderr
        said += self.stored_bytes("*.toml").decode()
        for url in (database.url, database.url + "x", database.url.replace("shop:", "shop:a@"), "my" + database.url,
                    database.url.replace("shop:", "shop:%zz")):
            done = self.call("train", "train.csv", "--event-store", url, "--out", "m", "--report", "m.json")
            self.assertEqual(done.returncode == 0, url == database.url, done.stderr)
            said += done.stdout + done.stderr + self.call("similar", "m", "--items", 1, "--event-store", url).stderr
        self.assertNotIn(postgres.PASSWORD.encode(), said.encode() + self.stored_bytes("**/*.json"))


if __name__ == "__main__":
    unittest.main()
