#!/usr/bin/env python3
"""Checks a history of writes and reads while servers and the database are killed, and models are swapped.

CONCERTO_KILLS sets the number of kills for each store.
"""
import contextlib
import os
import random
import sqlite3
import time
import unittest

import postgres
from catalogs import write_catalog
from ports import reserved_port
from program import ProgramTest
from serving import Server, meanwhile
from write_history import ITEMS, Client

KILLS = int(os.environ.get("CONCERTO_KILLS", "200"))


class WriteHistoryTest(ProgramTest):
    def setUp(self):
        super().setUp()
        write_catalog(self.scratch)
        self.run_well("train", "ratings.csv", "--objective", "implicit", "--factors", 4, "--epochs", 2, "--out", "m",
                      "--set", "model.values=weight", "--set", "output.tag=first")

    def serve(self, store, port):
        return Server(self, "m", "--events", store, "--threads", 1, listen=f"127.0.0.1:{port}")

    def survive(self, store, count, database=None):
        ports = [reserved_port() for _ in range(count)]
        servers = [self.serve(store, port) for port in ports]
        clients, draw = [Client(f"c{k}", ports) for k in range(6)], random.Random(1)
        with meanwhile(*(client.step for client in clients)):
            for kill in range(KILLS):
                time.sleep(draw.uniform(0.1, 0.3))
                if (victim := kill % (count + bool(database))) == count:
                    database.kill()
                    database.start()
                else:
                    servers[victim].process.kill()
                    servers[victim].process.wait()
                    servers[victim] = self.serve(store, ports[victim])
                if kill % 4 == 1:
                    self.run_well("update", "m", "--events", store, "--out", "m", "--tag", f"v{kill}")
                if kill % 8 == 7:
                    self.run_well("versions", "m", "back")
        self.assertEqual(set().union(*(client.verdict() for client in clients)), set())
        users = [user for client in clients for user in client.users.values()]
        writes, reads = (sum(len(getattr(user, name)) for user in users) for name in ("writes", "reads"))
        print(f"{KILLS} kills, {writes} writes, {reads} reads")
        self.assertGreater(min(writes, reads), 0)

    def test_one_server_on_sqlite(self):
        self.survive("events.db", 1)

    @unittest.skipUnless(postgres.PROGRAMS, "PostgreSQL is not installed")
    def test_two_servers_on_postgresql(self):
        database = self.enterContext(postgres.Postgres())
        self.survive(database.url, 2, database)

    def test_the_checker_catches_planted_bugs(self):
        ports = [self.serve("events.db", 0).port for _ in range(2)]
        with contextlib.closing(sqlite3.connect(self.scratch / "events.db")) as database:
            for name, action, condition in (("loses", "INSERT", "NEW.user_id LIKE 'loses%' AND NEW.item_id = 'i7'"),
                                            ("keeps", "DELETE", "OLD.user_id LIKE 'keeps%'")):
                database.execute(f"CREATE TRIGGER {name} BEFORE {action} ON concerto_events WHEN {condition} "
                                 "BEGIN SELECT RAISE(IGNORE); END")
        for word, client in (
                ("missed", Client("loses", ports)),
                ("doubled", Client("no-keys", ports, lambda path, body: (path, body and body | {"key": None}))),
                ("missed", Client("stale", ports, lambda path, body: (path.replace("&strong", ""), body))),
                ("token ignored", Client("no-tokens", ports, lambda path, body: (path.split("&after")[0], body))),
                ("not erased", Client("keeps", ports))):
            with self.subTest(client.name):
                for _ in range(3 * ITEMS):
                    client.step()
                client.ports = [self.serve("events.db", 0).port]
                self.assertIn(word, client.verdict())


if __name__ == "__main__":
    unittest.main()
