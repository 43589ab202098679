#!/usr/bin/env python3
"""Checks a history of writes and reads while servers and the database are killed, and models are swapped.

CONCERTO_KILLS sets the number of kills for each store.
Every second kill of PostgreSQL is a failover that loses commits.
"""
import collections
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
from write_history import ERASURE, ITEMS, Client, Failover, violations

KILLS = int(os.environ.get("CONCERTO_KILLS", "200"))
TINY_CACHE = ("--event-cache", "20kB")


def await_store(port):
    Client("witness", [port]).insist("GET", "/history?user=witness&strong")


class Witness:
    """Finds out from the databases what each failover loses. Its journal also keeps what an erasure deletes."""

    def __init__(self, database):
        self.database, self.failovers, self.lost_commits = database, [], 0
        database.query("CREATE TABLE journal (name TEXT, item TEXT)")
        for table, change, item in (("events", "INSERT", "NEW.item_id"),
                                    ("erasures", "INSERT OR UPDATE OF position", f"'{ERASURE}'")):
            database.query(f"CREATE FUNCTION note_{table}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO "
                           f"journal VALUES (NEW.user_id, {item}); RETURN NEW; END $$; CREATE TRIGGER note AFTER "
                           f"{change} ON concerto_{table} FOR EACH ROW EXECUTE FUNCTION note_{table}()")

    @staticmethod
    def journal(database):
        return set(database.query("SELECT name, item FROM journal"))

    def state(self, database):
        writers = database.query("SELECT writer, sequence FROM concerto_writers")
        (commits,), = database.query("SELECT COUNT(*) FROM concerto_commits")
        return self.journal(database), {writer: int(last) for writer, last in writers}, int(commits)

    @contextlib.contextmanager
    def losing(self, ports):
        """Loses the commits of the block. Yields a function that the block must call after an update."""
        learned = set()
        with postgres.Standby(self.database) as standby:
            standby.promote()
            kept, kept_writers, kept_commits = self.state(standby)
            yield lambda: learned.update(self.journal(self.database) - kept)
            began = time.monotonic()
            standby.take_over()
            for port in ports:
                await_store(port)
                Client("witness", [port]).insist("POST", "/interactions", {"user": "witness", "item": "i0"})
            for port in ports:  # Each has now repeated its erasures, which the others must read.
                await_store(port)
            settled = time.monotonic()
            standby.start()
            had, writers, commits = self.state(standby)
        sequences = {writer: range(kept_writers.get(writer, 0) + 1, last + 1) for writer, last in writers.items()}
        self.failovers.append(Failover(began, settled, sequences, had - kept, learned, set()))
        self.lost_commits += commits - kept_commits

    def testimony(self):
        final = self.journal(self.database)
        for failover in self.failovers:
            failover.gone = failover.lost - final
        return self.failovers


class WriteHistoryTest(ProgramTest):
    def setUp(self):
        super().setUp()
        write_catalog(self.scratch)
        self.run_well("train", "ratings.csv", "--objective", "implicit", "--factors", 4, "--epochs", 2, "--out", "m",
                      "--set", "model.values=weight", "--set", "output.tag=first")

    def serve(self, store, port, *words):
        return Server(self, "m", "--event-store", store, "--threads", 1, *words, listen=f"127.0.0.1:{port}")

    def update(self, store, tag):
        self.run_well("update", "m", "--event-store", store, "--out", "m", "--tag", tag)

    def fail_over(self, witness, store, ports, kill):
        """Loses events and an erasure. In two of three cases, the model learns them first."""
        with witness.losing(ports) as note_update:
            (head,), = witness.database.query("SELECT head FROM concerto_store")
            erasure = f"SELECT 1 FROM concerto_erasures WHERE position > {head} + 20"
            postgres.wait_until(lambda: witness.database.query(erasure), "the clients erase nobody")
            if len(witness.failovers) % 3 != 1:
                self.update(store, f"ahead{kill}")
                note_update()

    def survive(self, store, options, database=None):
        """Runs a server for each list of `options`."""
        ports = [reserved_port() for _ in options]
        servers = [self.serve(store, port, *words) for port, words in zip(ports, options, strict=True)]
        witness = database and Witness(database)
        clients, draw = [Client(f"c{k}", ports) for k in range(6)], random.Random(1)
        with meanwhile(*(client.step for client in clients)):
            for kill in range(KILLS):
                time.sleep(draw.uniform(0.1, 0.3))
                turn, victim = divmod(kill, len(servers) + bool(database))
                if victim < len(servers):
                    servers[victim].process.kill()
                    servers[victim].process.wait()
                    if database:  # A pool refuses clients for a moment after a crash, and no server can start then.
                        await_store(ports[victim - 1])
                    servers[victim] = self.serve(store, ports[victim], *options[victim])
                elif turn % 2 == 0:
                    self.fail_over(witness, store, ports, kill)
                else:
                    database.kill()
                    database.start()
                if kill % 4 == 1:
                    await_store(ports[0])
                    self.update(store, f"v{kill}")
                if kill % 8 == 7:
                    self.run_well("versions", "m", "back")
        failovers = witness.testimony() if witness else []
        found = sum((client.verdict(failovers) for client in clients), collections.Counter())
        users = [user for client in clients for user in client.users]
        writes, reads = (sum(len(getattr(user, name)) for user in users) for name in ("writes", "reads"))
        lost = [item == ERASURE for failover in failovers for _, item in failover.lost]
        print(f"{KILLS} kills, {len(failovers)} failovers, {witness.lost_commits if witness else 0} lost commits with "
              f"{lost.count(False)} events and {lost.count(True)} erasures, {writes} writes, {reads} reads, "
              f"{found.total()} violations")
        self.assertEqual(dict(found), {})
        self.assertGreater(min(writes, reads), 0)
        self.assertEqual(bool(lost), bool(database))

    def test_one_server_on_sqlite(self):
        self.survive("events.db", [()])

    @unittest.skipUnless(postgres.PROGRAMS, "PostgreSQL is not installed")
    def test_two_servers_on_postgresql(self):
        database = self.enterContext(postgres.Postgres())
        self.survive(database.url, [(), TINY_CACHE], database)

    @unittest.skipUnless(postgres.PGBOUNCER, "PostgreSQL or PgBouncer is not installed")
    def test_two_servers_behind_pgbouncer(self):
        database = self.enterContext(postgres.Postgres("synchronous_commit=off"))
        self.survive(self.enterContext(postgres.PgBouncer(database, 3)).url, [(), TINY_CACHE], database)

    @unittest.skipUnless(postgres.PROGRAMS, "PostgreSQL is not installed")
    def test_the_checker_accepts_only_what_a_failover_has_lost(self):
        database = self.enterContext(postgres.Postgres("fsync=off"))
        server = self.serve(database.url, 0)
        witness, client = Witness(database), Client("c", [server.port])

        def steps(count):
            for _ in range(count):
                client.step()

        steps(ITEMS - 5)
        with witness.losing(client.ports):
            steps(15)  # The first user is erased, and the second begins.
        steps(10)
        failovers = witness.testimony()
        self.assertIn(("c-0", ERASURE), failovers[0].lost)
        self.assertEqual(dict(client.verdict(failovers)), {})
        self.assertIn("missed", {word for user in client.users for word in violations(user)})
        before, event = set(), "INSERT INTO concerto_events SELECT 2, 'c-1', 'c-1', 'i0', NULL, 1, 0, 0"
        for word, damage in (
                ("token refused", "UPDATE concerto_lost_writes SET last = last + 1000"),
                ("lost token accepted", "DELETE FROM concerto_lost_writes"),
                ("missed", "DELETE FROM concerto_events WHERE position = (SELECT MAX(position) FROM concerto_events)"),
                ("resurrected", event),
                ("not erased", "DELETE FROM concerto_erasures; " + event.replace("c-1", "c-0").replace(" 2,", " 3,"))):
            with self.subTest(word):
                database.query(damage)
                client.ports = [self.serve(database.url, 0).port]
                self.assertIn(word, (found := set(client.verdict(failovers))) - before)
                before = found

    def test_the_checker_catches_planted_bugs(self):
        ports = [self.serve("events.db", 0).port for _ in range(2)]
        with contextlib.closing(sqlite3.connect(self.scratch / "events.db")) as database:
            for k, (action, condition) in enumerate((
                    ("INSERT ON concerto_events", "NEW.user_id LIKE 'loses%' AND NEW.item_id = 'i7'"),
                    ("DELETE ON concerto_events", "OLD.user_id LIKE 'keeps%'"),
                    ("INSERT ON concerto_erasures", "NEW.user_id LIKE 'keeps%'"))):
                database.execute(f"CREATE TRIGGER bug{k} BEFORE {action} WHEN {condition} "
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
