#!/usr/bin/env python3
"""The events of one user in a server: the current visit, very active users, the cache, and merges."""
import random
import shutil
import time
import unittest

from program import ProgramTest
from serving import Server

STORE = ("--event-store", "events.db")


def views(user, *items, **more):
    return [{"user": user, "item": item, "type": "view", **more} for item in items]


class UserEventsTest(ProgramTest):
    def setUp(self):
        """Each user has 12 of the 100 items of one of six shelves."""
        super().setUp()
        draw, now = random.Random(1), int(time.time())
        self.write("log.csv", "user,item,event,time\n" + "".join(
            f"u{user},{'abcdef'[user % 6]}{item},view,{now - 10**5 - draw.randrange(10**6)}\n"
            for user in range(600) for item in draw.sample(range(100), 12)))
        self.train()

    def train(self, *words):
        self.run_well("train", "log.csv", "--events", "view=1,buy=3", "--factors", 8, "--out", "m", *words)

    def update(self):
        self.run_well("update", "m", *STORE, "--out", "m")

    @staticmethod
    def listed(server, query):
        return server.answer(f"/recommend?strong&{query}")["items"]

    @staticmethod
    def weights(server, user):
        reply, weights = server.ask(f"/history?strong&top=10000&user={user}"), {}
        for one in reply.body.get("items", []):
            weight = {"view": 1, "buy": 3}.get(one.get("type"), one.get("value"))
            weights[one["item"]] = weights.get(one["item"], 0) + weight
        return weights

    def test_a_learned_visit_counts_until_the_user_is_idle(self):
        server, now = Server(self, "m", *STORE), time.time()
        for user, minutes in (("u0", (90, 50, 25, 1)), ("u6", (90, 60, 45, 31))):
            for k, minute in enumerate(minutes):
                server.answer("/interactions", views(user, f"c{k}", time=now - 60 * minute))
        self.update()
        plain = Server(self, "m")
        for one in (server, Server(self, "m", *STORE)):
            self.assertEqual(self.listed(one, "user=u0"), self.listed(plain, "user=u0&recent=c1,c2,c3"))
            self.assertEqual(self.listed(one, "user=u6"), self.listed(plain, "user=u6"))
            self.assertEqual(self.weights(one, "u0"), self.weights(plain, "u0"))
        self.assertNotEqual(self.listed(server, "user=u0"), self.listed(plain, "user=u0"))

    def test_a_learned_visit_adds_no_own_counts(self):
        self.train("--repeats", "--set", "model.repeat_weight=1")
        server = Server(self, "m", *STORE)
        server.answer("/interactions", views("u0", "c1"))
        self.update()
        counts = [one.answer("/explain?strong&user=u0&items=c1")["items"][0]["own_count"]
                  for one in (server, Server(self, "m"))]
        self.assertEqual(counts[0], counts[1])

    def test_every_event_of_a_bot_counts_as_seen_and_in_its_history(self):
        cached = Server(self, "m", *STORE)
        cached.ask("/recommend?user=bot")
        items = [f"{shelf}{k}" for shelf in "abcde" for k in range(100)] + ["a0"] * 2500
        for first in range(0, len(items), 130):
            cached.answer("/interactions", views("bot", *items[first:first + 130]))
        servers = [cached, Server(self, "m", *STORE), Server(self, "m", *STORE, "--event-cache", "1kB")]
        lists = [self.listed(server, "user=bot&top=600") for server in servers]
        self.assertEqual(lists, [lists[0]] * 3)
        self.assertEqual(sorted(one["item"] for one in lists[0]), sorted(f"f{k}" for k in range(100)))
        for server in servers:
            self.assertEqual(len(self.listed(server, "user=bot&top=600&include_seen=true")), 600)
            self.assertEqual(sum(self.weights(server, "bot").values()), 3000)
            self.assertEqual(server.answer("/history?user=bot&top=3")["count"], 3000)

    def test_a_small_cache_gives_the_same_answers(self):
        large, small = Server(self, "m", *STORE), Server(self, "m", *STORE, "--event-cache", "20kB")
        draw, users = random.Random(2), [f"u{k}" for k in range(300)]
        for _ in range(3):
            small.answer("/interactions", [views(user, f"c{draw.randrange(100)}")[0] for user in users * 2])
            small.answer(f"/users/{draw.choice(users)}", method="DELETE")
            for query in ({"users": users}, {"user": draw.choice(users), "fallback": "popular"}):
                answers = [one.answer("/recommend?strong", query) | {"age_seconds": 0} for one in (large, small)]
                self.assertEqual(*answers)
        metrics = dict(line.rsplit(maxsplit=1) for line in small.answer("/metrics").splitlines())
        self.assertLessEqual(int(metrics["concerto_event_cache_bytes"]), 20_000)
        self.assertGreater(int(metrics["concerto_event_cache_misses_total"]), 600)

    def test_a_merge_moves_what_is_in_the_data_the_archive_the_model_and_the_store(self):
        server = Server(self, "m", *STORE, "--audit-log", "audit")
        viewed = next(iter(self.weights(server, "u1")))
        server.answer("/interactions", views("u1", "c1", "c2", viewed))
        self.update()
        self.run_well("prune", "events.db", "m", "--older-than", 0, "--archive", "archive")
        server.answer("/interactions", views("u1", "c2", "c3", viewed) + views("u0", "c3", key="k"))
        self.update()
        server.answer("/interactions", views("u1", "c4", key="k", type="buy"))
        visitor, customer = self.weights(server, "u1"), self.weights(server, "u0")
        expected = {item: visitor.get(item, 0) + customer.get(item, 0) for item in visitor | customer}
        merge = {"visitor": "u1", "user": "u0"}
        self.assertEqual([server.answer("/merge", merge)["moved"] > 0 for _ in range(2)], [True, False])
        self.assertEqual(server.ask(f"/recommend?user=u1&at={server.answer('/model?strong')['version']}").status, 404)
        for change in (lambda: None, self.update, lambda: self.train(*STORE, "--set", "data.event_archive=archive")):
            change()
            for one in (server, Server(self, "m", *STORE)):
                self.assertEqual(self.weights(one, "u0"), expected)
                self.assertEqual(one.ask("/recommend?strong&user=u1").status, 404)
                audience = one.answer("/audience?strong&item=b1&include_seen=true&top=1000")["users"]
                self.assertNotIn("u1", [entry["user"] for entry in audience])
        for body in ({"visitor": "u0", "user": "u0"}, {"visitor": "u0"}, merge | {"level": "eventual"}, ["u0"]):
            self.assertEqual(server.ask("/merge", body).status, 422, body)
        server.stop()
        self.assertRegex((self.scratch / "audit").read_text(), '"merged".*user u1 into u0')

    def test_a_merge_that_would_lose_interactions_is_refused(self):
        self.train("--set", "output.keep_seen=false")
        server = Server(self, "m", *STORE)
        self.assertIn("keep_seen", server.ask("/merge", {"visitor": "u1", "user": "u0"}).body["error"]["message"])
        server.answer("/merge", {"visitor": "new", "user": "u0"})
        self.train(*STORE)
        shutil.copytree(self.scratch / "m", self.scratch / "old")
        server.answer("/interactions", views("guest", "c1"))
        self.update()
        self.run_well("prune", "events.db", "m", "--older-than", 0)
        merge = {"visitor": "guest", "user": "u0"}
        self.assertEqual(Server(self, "old", *STORE).ask("/merge", merge).body["error"]["code"], "pruned")
        self.assertEqual(Server(self, "m", *STORE).answer("/merge", merge)["moved"], 1)

    def test_an_erasure_of_either_id_covers_both(self):
        server = Server(self, "m", *STORE)
        merges = [("phone", "u0"), ("laptop", "u0"), ("tablet", "u1"), ("shared", "u2"), ("shared", "u3"),
                  ("public", "u4"), ("public", "u5")]
        for visitor, user in merges:
            server.answer("/interactions", views(visitor, "c1"))
            server.answer("/merge", {"visitor": visitor, "user": user})
            server.answer("/interactions", views(visitor, "c2"))
        for user in ("phone", "u1", "u2", "public", "public"):
            server.answer(f"/users/{user}", method="DELETE")
        for change in (lambda: None, self.update, lambda: self.train(*STORE)):
            change()
            self.assertEqual({user for merge in merges for user in merge if self.weights(server, user)}, {"u3", "u4"})


if __name__ == "__main__":
    unittest.main()
