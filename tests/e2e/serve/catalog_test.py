#!/usr/bin/env python3
"""Filters, caps, titles, audiences and approximate search against lists made by hand, and the order of requests."""
import collections
import csv
import json
import socket
import unittest

from catalogs import write_catalog
from program import ProgramTest
from serving import Server, meanwhile


def items(answer):
    return [one["item"] for one in answer["items"]]


class CatalogTest(ProgramTest):
    def setUp(self):
        super().setUp()
        write_catalog(self.scratch)
        self.run_well("train", "ratings.csv", "--factors", 8, "--epochs", 3, "--out", "m")
        self.rows = {row["item"]: row for row in csv.DictReader((self.scratch / "items.csv").read_text().splitlines())}

    def by_hand(self, ranked, where, cap):
        kept, counts = [], collections.Counter()
        for item in ranked:
            values = {column: set(text.split("|")) for column, text in self.rows[item].items()}
            capped = [(column, value) for column in cap for value in values[column]]
            if all(values[column] & set(wanted) for column, wanted in where.items()) and all(
                    counts[one] < cap[one[0]] for one in capped):
                kept.append(item)
                counts.update(capped)
        return kept[:14]

    def test_filters_and_caps(self):
        servers = [Server(self, "m", "--catalog", "items.csv", *more) for more in ((), ("--cache", "20KB"))]
        for where, cap in (({"genre": ["g3"]}, {}), ({"genre": [f"g{k}" for k in range(9)]}, {"tags": 1}),
                           ({"genre": ["g1", "g2"], "tags": ["t1", "t14", "t3"]}, {}), ({}, {"genre": 1})):
            words = [f"where={column}={value.upper()}" for column in where for value in where[column]]
            words += [f"cap={column}={most}" for column, most in cap.items()]
            for path, command in (("/recommend?user=u1", "recommend m --users u1"),
                                  ("/recommend?user=x&fallback=popular", "recommend m --users x --fallback popular"),
                                  ("/similar?item=i1", "similar m --items i1")):
                expected = self.by_hand(items(servers[0].answer(f"{path}&top=999")), where, cap)
                self.assertTrue(expected)
                for server in servers:
                    self.assertEqual(items(server.answer(path, {"where": where, "cap": cap, "top": 14})), expected)
                    self.assertEqual(items(server.answer("&".join([path, "top=14", *words]))), expected)
                printed = self.run_well(*command.split(), "--top", 14, "--catalog", "items.csv",
                                        *(f"--{word}" for word in words))
                self.assertEqual([line.split("\t")[1:3] for line in printed.splitlines()],
                                 [[item, self.rows[item]["title"]] for item in expected])
        server = servers[0]
        self.assertEqual(items(server.answer("/similar?item=i1&where=genre=g1", {"where": {"genre": "g2"}})), [])
        self.assertEqual(items(server.answer("/similar?item=i1&where=genre=g2&allow=i2,i3,i14",
                                             {"allow": ["i2", "i3", "i26"]})), ["i2"])
        self.assertIn("title, genre", server.ask("/similar?item=i1&where=gnre=g1").body["error"]["message"])
        self.assertIn("--catalog", Server(self, "m").ask("/similar?item=i1&cap=genre=1").body["error"]["message"])
        self.assertIn("The story of",
                      self.run_well("explain", "m", "--user", "u1", "--item", "i1", "--catalog", "items.csv"))

    def test_a_comma_in_a_name_makes_no_list_and_case_never_matters(self):
        self.write("brands.csv", 'item,brand,rooms\ni2,"Acme, Inc.","K\u00fcche, Bad"\ni3,"Beta, Inc.",Bad\n'
                                 'i4,"Gamma, Inc.","Bad, Flur"\n')
        server = Server(self, "m", "--catalog", "brands.csv")
        for room, expected in (("bad", ["i2", "i3", "i4"]), ("K\u00dcCHE", ["i2"])):
            answer = server.answer("/similar?item=i1&cap=brand=1", {"where": {"rooms": room}})
            self.assertCountEqual(items(answer), expected)

    def test_a_new_catalog_does_not_load_the_model(self):
        self.write("stock.csv", "item,name,stock\ni2,Two,yes\ni3,Three,no\n")
        server = Server(self, "m", "--catalog", "stock.csv", "--where", "stock=yes")
        self.assertEqual(items(server.answer("/similar?item=i1")), ["i2"])
        self.write("next.csv", "item,name,stock\ni2,Two,no\ni3,New,yes\n").rename(self.scratch / "stock.csv")
        answer = server.await_reply("/similar?item=i1", lambda reply: items(reply.body) == ["i3"])
        self.assertEqual(answer["items"][0]["title"], "New")
        self.assertIn("concerto_loads_total 1\n", server.answer("/metrics"))

    def test_an_audience_has_the_best_scores_of_an_item(self):
        server = Server(self, "m")
        lists = server.answer("/recommend", {"users": [f"u{k}" for k in range(1200)], "allow": ["i7"]})["results"]
        scores = {one["user"]: one["items"][0]["score"] for one in lists if one["items"]}
        audience = server.answer("/audience?item=i7&top=2000")["users"]
        self.assertCountEqual([one["user"] for one in audience], scores)
        for one, best in zip(audience, sorted(scores.values(), reverse=True), strict=True):
            self.assertAlmostEqual(one["score"], best, places=4)
        printed = json.loads(self.run_well("audience", "m", "--items", "i7", "--output-format", "json"))
        self.assertEqual([one["user"] for one in printed["users"]], [one["user"] for one in audience[:10]])

    def test_approximate_lists_reach_their_overlap_and_do_not_depend_on_other_requests(self):
        self.run_well("synth", "--implicit", "--users", 3000, "--items", 4000, "--entries", 80_000, "--zipf", 0.2,
                      "--out", "data")
        self.run_well("train", "data/train.txt", "--objective", "implicit", "--factors", 16, "--out", "wide")
        exact, rough = ({tuple(line.split()[:2]) for line in
                         self.run_well("recommend", "wide", "--users", "all", "--overlap", overlap).splitlines()}
                        for overlap in (1, 0.9))
        self.assertTrue(0.89 < len(exact & rough) / len(exact) < 0.97)
        server = Server(self, "wide", "--overlap", 0.9, "--threads", 1)
        self.assertAlmostEqual(server.answer("/model")["overlap"], 0.92, delta=0.04)
        users = sorted({user for user, _ in exact})[:100]
        with meanwhile(*(lambda path=path: server.ask(path) for path in (
                f"/recommend?user={users[0]}&top=15", "/recommend?user=nobody", "/similar?item=3")), pause=0):
            alone = [server.answer(f"/recommend?user={user}")["items"] for user in users]
        self.assertEqual(alone, [one["items"] for one in server.answer("/recommend", {"users": users})["results"]])

    def test_a_client_that_has_only_finished_sending_gets_its_answer(self):
        server = Server(self, "m")
        for _ in range(20):
            with socket.create_connection(("127.0.0.1", server.port)) as client, client.makefile("rb") as answer:
                client.send(b"GET /recommend?user=u1 HTTP/1.0\r\n\r\n", socket.MSG_MORE)
                client.shutdown(socket.SHUT_WR)
                self.assertEqual(answer.readline(), b"HTTP/1.1 200 OK\r\n")


if __name__ == "__main__":
    unittest.main()
