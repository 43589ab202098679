#!/usr/bin/env python3
"""The event store under failovers, restores, outages and upgrades, behind PgBouncer, and in schemas."""
import contextlib
import os
import shutil
import signal
import sqlite3
import unittest

import postgres
from catalogs import write_catalog
from long_runs import long_only
from program import SOURCE, ProgramTest
from serving import Server

RELEASE = SOURCE / "tests/compatibility/releases/0.4.0"
ADDED_TABLES = {"concerto_commits", "concerto_lost_writes", "concerto_merges"}
LOSS = "the database has lost commits"

needs_postgres = unittest.skipUnless(postgres.PROGRAMS, "PostgreSQL is not installed")
needs_pgbouncer = unittest.skipUnless(postgres.PGBOUNCER, "PostgreSQL or PgBouncer is not installed")


def write(server, user, *items, level="strong", **more):
    """Returns the token."""
    reply = server.ask(f"/interactions?{level}", [{"user": user, "item": item, **more} for item in items])
    assert reply.status == (200 if level == "strong" else 202), (reply.body, server.said())
    return reply.body["token"]


def erase(server, user):
    server.answer(f"/users/{user}", method="DELETE")


def history(server, user, level="strong"):
    """Returns the sorted items, each as often as it counts, or the code of the error."""
    body = server.ask(f"/history?user={user}&top=1000&{level}").body
    if "error" in body:
        return body["error"]["code"]
    return sorted(one["item"] for one in body["items"] for _ in range(round(one.get("value", 1))))


def metric(server, name):
    lines = server.answer("/metrics").splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(f"concerto_{name} "))


def await_store(*servers):
    """Waits until each server has read the store as it is now."""
    for server in servers:
        server.await_reply("/recommend?user=u0&strong")


class StoreTest(ProgramTest):
    """A model, and the address of its store."""

    store = "events.db"

    def setUp(self):
        super().setUp()
        write_catalog(self.scratch)
        self.train("--set", "output.tag=first")

    def train(self, *words, out="m"):
        self.run_well("train", "ratings.csv", "--objective", "implicit", "--factors", 4, "--epochs", 1, "--threads", 1,
                      "--set", "model.values=weight", "--out", out, *words)

    def serve(self, *words, model="m", store=None):
        return Server(self, model, "--event-store", store or self.store, "--threads", 1, *words)

    def update(self, *words, tag="next"):
        """Returns the log."""
        done = self.call("update", "m", "--event-store", self.store, "--out", "m", "--tag", tag, *words)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stderr

    def copy_old_model(self, name):
        shutil.copytree(RELEASE / "models" / name, self.scratch / "old")

    def check_commands_on_old_store(self):
        self.write("log.csv", "user,item,event\n" + "".join(f"u{k % 9},p{k % 11},view\n" for k in range(40)))
        self.run_well("train", "log.csv", "--events", "view=1,cart=2,purchase=4", "--event-store", self.store,
                      "--out", "trained")
        self.run_well("update", "old", "--event-store", self.store, "--out", "updated")
        for model in ("trained", "updated"):
            server = Server(self, model)
            self.assertEqual([history(server, user) for user in ("u4", "u6")], ["unknown_user", ["p5"]])
        self.assertIn("pruned 5 events", self.run_well("prune", self.store, "updated", "--older-than", 0))
        self.assertEqual(self.tables() & ADDED_TABLES, set())

    def check_server_on_old_store(self, server):
        await_store(server)
        self.assertEqual([history(server, user) for user in ("u4", "u6", "new")],
                         ["unknown_user", ["p5"], "unknown_user"])
        self.assertEqual(history(server, "new", f"after={write(server, 'new', 'p1', type='view')}"), ["p1"])
        self.assertLessEqual(ADDED_TABLES, self.tables())


class LostCommits:
    """The cases for each way to lose commits. The database loses those of a `with self.losing()` block at its end."""

    def test_tokens_of_lost_writes_fail_and_the_others_work(self):
        one, other = self.serve(), self.serve()
        kept = write(one, "ann", "i1")
        with self.losing():
            lost = write(one, "ann", "i2")
            self.assertEqual(history(other, "ann", f"after={lost}"), ["i1", "i2"])
        await_store(one, other)
        self.assertEqual(history(other, "ann", f"after={lost}"), "not_visible")
        later = write(one, "ann", "i3")
        for server in (one, other, self.serve()):
            self.assertEqual(history(server, "ann", f"after={later}"), ["i1", "i3"])
            self.assertEqual(history(server, "ann", f"after={kept}"), ["i1", "i3"])
            self.assertEqual(history(server, "ann", f"after={lost}"), "lost")
        for server in (one, other):
            self.assertEqual((server.said().count(LOSS), metric(server, "event_store_losses_total")), (1, 1))
            server.await_reply("/readyz", lambda reply: reply.body["status"] == "ok")

    def test_a_lost_token_gives_no_wrong_answer_before_the_server_notices(self):
        server = self.serve()
        for user in ("ann", "bob", "eve"):
            with self.losing():
                token = write(server, user, "i1")
            self.assertEqual(server.ask(f"/history?user={user}&after={token}").status, 503)
            await_store(server)

    def test_a_server_notices_after_others_have_written_past_its_position(self):
        one, late = self.serve(), self.serve()
        write(one, "ann", "i1")
        write(one, "bob", "i1")
        with self.losing():
            write(one, "ann", "i2", "i3")
            self.assertEqual([history(late, user) for user in ("ann", "bob")], [["i1", "i2", "i3"], ["i1"]])
            late.process.send_signal(signal.SIGSTOP)
        await_store(one)
        erase(one, "bob")
        write(one, "ann", "i4", "i5", "i6", "i7")
        late.process.send_signal(signal.SIGCONT)
        await_store(late)
        self.assertEqual([history(late, user) for user in ("ann", "bob")],
                         [["i1", "i4", "i5", "i6", "i7"], "unknown_user"])
        self.assertIn(LOSS, late.said())
        self.assertEqual(metric(late, "event_store_losses_total"), 1)

    def test_lost_erasures_are_repeated_and_later_events_stay(self):
        server, unaware = self.serve(), self.serve()
        for user in ("u1", "u2"):
            write(server, user, "private")
        with self.losing():
            unaware.process.send_signal(signal.SIGSTOP)
            for user in ("u1", "u2"):
                erase(server, user)
            server.process.send_signal(signal.SIGSTOP)
        unaware.process.send_signal(signal.SIGCONT)
        await_store(unaware)
        write(unaware, "u2", "i1")
        server.process.send_signal(signal.SIGCONT)
        await_store(server)
        self.assertEqual([history(server, user) for user in ("u1", "u2")], ["unknown_user", ["i1"]])
        write(server, "u2", "i2")
        self.assertEqual(self.query("SELECT item_id FROM concerto_events ORDER BY position"), [("i1",), ("i2",)])
        self.update()
        for one in (server, unaware, self.serve(), Server(self, "m")):
            self.assertEqual([history(one, user) for user in ("u1", "u2")], ["unknown_user", ["i1", "i2"]])

    def test_a_model_that_has_learned_lost_commits_skips_no_later_event(self):
        server = self.serve()
        write(server, "ann", "i1")
        with self.losing():
            write(server, "ann", "i2", "i3", "i4")
            self.update(tag="ahead")
        self.run_well("versions", "m", "remove", "first")
        await_store(server)
        for items in (("i5",), ("i6", "i7", "i8")):  # The store is first behind the model's position, then past it.
            write(server, "bob", *items)
            self.assertEqual(history(server, "bob")[-1], items[-1])
        self.assertIn("pruned 1 events", self.run_well("prune", self.store, "m", "--older-than", 0))
        self.assertEqual(history(self.serve(), "bob"), ["i5", "i6", "i7", "i8"])
        self.assertIn(LOSS, self.update())
        for one in (server, Server(self, "m")):
            self.assertEqual(history(one, "bob"), ["i5", "i6", "i7", "i8"])
        self.assertNotIn(LOSS, self.update(tag="last"))


class SqliteTest(StoreTest):
    def connect(self, name="events.db"):
        return contextlib.closing(sqlite3.connect(self.scratch / name, timeout=60))

    def query(self, sql):
        with self.connect() as database:
            return database.execute(sql).fetchall()

    def tables(self):
        return {name for name, in self.query("SELECT name FROM sqlite_master")}


class RestoreIntoTheFileTest(LostCommits, SqliteTest):
    """The command `.restore` of the SQLite shell also uses the backup API."""

    @contextlib.contextmanager
    def losing(self):
        with self.connect() as live, self.connect("backup.db") as backup:
            live.backup(backup)
            yield
            backup.backup(live)


class ReplacedFileTest(LostCommits, SqliteTest):
    @contextlib.contextmanager
    def losing(self):
        self.query(f"VACUUM INTO '{self.scratch / 'backup.db'}'")
        yield
        os.replace(self.scratch / "backup.db", self.scratch / "events.db")


class SqliteFileTest(SqliteTest):
    def test_a_reader_does_not_block_writes_to_a_restored_file(self):
        write(self.serve(), "ann", "i1")
        self.query(f"VACUUM INTO '{self.scratch / 'vacuumed.db'}'")
        with self.connect() as live, self.connect("dumped.db") as dumped:
            dumped.executescript("\n".join(live.iterdump()))
        for name in ("vacuumed.db", "dumped.db"):
            server = self.serve(store=name)
            with self.subTest(name), self.connect(name) as reader:
                self.assertEqual(reader.execute("PRAGMA journal_mode").fetchall(), [("wal",)])
                reader.execute("BEGIN")
                reader.execute("SELECT * FROM concerto_events")
                write(server, "ann", "i2")
                self.assertEqual(history(server, "ann"), ["i1", "i2"])

    def test_unlearned_events_are_read_however_old_they_are(self):
        write(self.serve(), "ann", "i1")
        with self.connect() as database, database:
            database.execute("UPDATE concerto_events SET received = received - 30 * 86400")
        self.assertEqual(history(self.serve(), "ann"), ["i1"])

    def test_commands_read_a_store_of_the_previous_release_as_it_is(self):
        self.copy_old_model("sqlite")
        shutil.copyfile(RELEASE / "stores/plain.db", self.scratch / "events.db")
        self.check_commands_on_old_store()

    def test_a_server_upgrades_a_store_of_the_previous_release_also_after_a_restore(self):
        self.copy_old_model("sqlite")
        for name in ("events.db", "backup.db"):
            shutil.copyfile(RELEASE / "stores/plain.db", self.scratch / name)
        server = self.serve(model="old")
        self.check_server_on_old_store(server)
        with self.connect() as live, self.connect("backup.db") as backup:
            backup.backup(live)
        self.check_server_on_old_store(server)


@needs_postgres
class PostgresTest(StoreTest):
    """The cases of a class share a cluster."""

    @classmethod
    def setUpClass(cls):
        # A kill loses a commit only if it has not waited for its log, which is then still in the server's memory.
        cls.database = cls.enterClassContext(
            postgres.Postgres("fsync=off", "synchronous_commit=off", "wal_writer_delay=10s"))

    def setUp(self):
        super().setUp()
        self.restore("")
        self.store = self.database.url

    def restore(self, dump):
        self.query(f"SET client_min_messages = warning; DROP SCHEMA public CASCADE; CREATE SCHEMA public; {dump}")

    def query(self, sql):
        return self.database.query(f"SET synchronous_commit = on; {sql}")

    def tables(self, schema="public"):
        return {name for name, in self.query(f"SELECT tablename FROM pg_tables WHERE schemaname = '{schema}'")}


class FailoverTest(LostCommits, PostgresTest):
    @contextlib.contextmanager
    def losing(self):
        with postgres.Standby(self.database) as standby:
            standby.promote()
            yield
            standby.take_over()

    def test_queued_writes_are_committed_after_a_failover(self):
        server = self.serve()
        with self.losing():
            write(server, "ann", "i1")
            self.database.kill()
            tokens = [write(server, "ann", item, level="eventual") for item in ("i2", "i3")]
        for token in reversed(tokens):
            server.await_reply(f"/history?user=ann&after={token}")
        self.assertEqual(history(self.serve(), "ann"), ["i2", "i3"])

    def test_a_failover_that_loses_nothing_is_no_loss(self):
        server = self.serve()
        token = write(server, "ann", "i1")
        with self.losing():
            pass
        await_store(server)
        self.assertEqual(history(server, "ann", f"after={token}"), ["i1"])
        self.assertEqual((LOSS in server.said(), metric(server, "event_store_losses_total")), (False, 0))


@long_only
@needs_pgbouncer
class PooledFailoverTest(FailoverTest):
    """A server's connection to the pool may outlast the failover."""

    def setUp(self):
        super().setUp()
        self.store = self.enterContext(postgres.PgBouncer(self.database)).url


class PostgresFeaturesTest(PostgresTest):
    @needs_pgbouncer
    def test_no_setting_leaks_to_other_clients_of_a_pool(self):
        pool = self.enterContext(postgres.PgBouncer(self.database, connections=1))
        state = "SELECT pg_backend_pid(), name, setting FROM pg_settings WHERE name <> 'application_name'"
        before = pool.query(state)
        self.store = f"{pool.url}?schema=pooled"
        server = self.serve()
        write(server, "ann", "i1")
        erase(server, "u1")
        self.assertEqual(history(server, "ann"), ["i1"])
        self.update()
        self.run_well("prune", self.store, "m", "--older-than", 0)
        self.assertEqual(pool.query(state), before)
        self.assertEqual(pool.query("SELECT 1 FROM pg_locks WHERE locktype = 'advisory'"), [])

    @needs_pgbouncer
    def test_strong_writes_are_durable_although_the_default_is_not(self):
        pool = self.enterContext(postgres.PgBouncer(self.database))
        server = self.serve(store=pool.url)
        for count in (1, 2, 3):  # After each crash, the pool has new connections.
            await_store(server)
            write(server, "ann", f"i{count}")
            self.database.kill()
            self.database.start()
            self.assertEqual(self.query("SELECT COUNT(*) FROM concerto_events"), [(str(count),)])

    @needs_pgbouncer
    def test_shops_in_two_schemas_share_a_pool_and_no_event(self):
        pool = self.enterContext(postgres.PgBouncer(self.database, connections=1))
        self.store = f"{pool.url}?schema=tea"
        tea, books = self.serve(), self.serve(store=f"{pool.url}?sslmode=disable&schema=order&connect_timeout=9")
        write(tea, "ann", "i1")
        write(books, "ann", "i2")
        erase(books, "u1")
        self.assertEqual([history(server, "ann") for server in (tea, books)], [["i1"], ["i2"]])
        self.update()
        self.train("--event-store", self.store, out="trained")
        for model in ("m", "trained"):
            server = Server(self, model)
            self.assertEqual(history(server, "ann"), ["i1"])
            server.answer("/recommend?user=u1")
        self.assertIn("pruned 1 events", self.run_well("prune", self.store, "trained", "--older-than", 0))
        self.assertEqual(self.query('SELECT item_id FROM tea.concerto_events UNION ALL '
                                    'SELECT item_id FROM "order".concerto_events'), [("i2",)])
        self.assertEqual(self.tables(), set())

    def test_a_wrong_schema_is_an_error(self):
        for schema, words in (("missing", "has no event store"), ("", "lowercase"), ("My-Shop", "lowercase")):
            done = self.call("update", "m", "--event-store", f"{self.store}?schema={schema}", "--out", "next")
            self.assertEqual(done.returncode, 2, done.stderr)
            self.assertIn(words, done.stderr)
            self.assertNotIn(postgres.PASSWORD, done.stderr)
        self.assertEqual(self.query("SELECT 1 FROM pg_namespace WHERE nspname = 'missing'"), [])

    def test_a_merge_with_encryption_a_schema_and_a_tiny_cache(self):
        self.run_well("key", "new", "shop.key")
        key = ("--at-rest-key", "shop.key")
        self.store += "?schema=sealed"
        one, tiny = self.serve(*key), self.serve(*key, "--event-cache", "20kB")
        visitors = [f"clear-visitor-{k}" for k in range(100)]
        one.answer("/interactions", [{"user": user, "item": item, "key": f"clear-{item}"}
                                     for user in visitors for item in ("i1", "clear-item")])
        for _ in range(2):
            for user in visitors:
                self.assertEqual(history(tiny, user), ["clear-item", "i1"])
        self.assertGreater(metric(tiny, "event_cache_misses_total"), len(visitors))
        self.assertLessEqual(metric(tiny, "event_cache_bytes"), 20 * 1024)
        for visitor, user in zip(visitors, ("clear-ann", "clear-bob", "clear-eve"), strict=False):
            write(one, user, "i2")
            self.assertEqual(tiny.answer("/merge", {"visitor": visitor, "user": user})["moved"], 2)
        for table in self.tables("sealed"):
            self.assertNotIn("clear", str(self.query(f"SELECT * FROM sealed.{table}")))
        erase(one, visitors[0])
        erase(tiny, "clear-bob")
        for tag in "ab":
            for server in (one, tiny):
                self.assertEqual({history(server, user) for user in (*visitors[:3], "clear-ann", "clear-bob")},
                                 {"unknown_user"})
                self.assertEqual(history(server, "clear-eve"), ["clear-item", "i1", "i2"])
            self.update(*key, tag=tag)

    def test_a_missing_privilege_is_explained_and_failing_writes_are_signaled(self):
        self.query(f"CREATE ROLE clerk LOGIN PASSWORD '{postgres.PASSWORD}'")
        url = self.store.replace("shop:", "clerk:")

        def assert_explained(*words):
            done = self.call(*words)
            self.assertEqual(done.returncode, 2, done.stderr)
            self.assertIn("GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA", done.stderr)

        for address in (url, f"{url}?schema=absent"):
            assert_explained("serve", "m", "--event-store", address, "--listen", "127.0.0.1:0")
        self.serve().stop()
        self.query("GRANT USAGE ON SCHEMA public TO clerk")
        assert_explained("update", "m", "--event-store", url, "--out", "next")
        self.query("GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO clerk")
        server = self.serve(store=url)
        write(server, "ann", "i1")
        self.query("REVOKE INSERT ON concerto_events FROM clerk")
        for _ in range(2):
            self.assertEqual(server.ask("/interactions", {"user": "ann", "item": "i2"}).status, 503)
            for _ in range(2):
                self.assertEqual(history(server, "ann"), ["i1"])
                self.assertEqual((metric(server, "event_store_up"), server.answer("/readyz")["status"]), (0, "stale"))
        self.assertIn("GRANT", server.said())
        self.query("GRANT INSERT ON concerto_events TO clerk")
        write(server, "ann", "i3")
        self.assertEqual((metric(server, "event_store_up"), server.answer("/readyz")["status"]), (1, "ok"))

    def test_an_erasure_is_acknowledged_only_if_the_server_applies_it(self):
        self.serve().stop()
        self.query(f"CREATE ROLE eraser LOGIN PASSWORD '{postgres.PASSWORD}'; GRANT USAGE ON SCHEMA public TO eraser; "
                   "GRANT ALL ON ALL TABLES IN SCHEMA public TO eraser")
        server = self.serve(store=self.store.replace("shop:", "eraser:"))
        await_store(server)
        # The server can commit but not read what follows, as when the database fails just after the commit.
        self.query("REVOKE SELECT ON concerto_lost_writes FROM eraser")
        erased = server.ask("/users/u0", method="DELETE").status
        self.assertNotEqual((erased, server.ask("/recommend?user=u0").status), (200, 200))

    def test_reads_during_an_outage(self):
        server = self.serve()
        stored = Server(self, "m").answer("/recommend?user=u2")["items"]
        for user in ("u1", "u2", "u3"):
            token = write(server, user, "i1", "i2")
        erase(server, "u3")
        cached = server.answer("/recommend?user=u1&strong")["items"]
        self.database.kill()
        try:
            for _ in range(2):  # The server may learn of the outage only from the first of these reads.
                self.assertEqual(server.answer("/recommend?user=u2")["items"], stored)
                self.assertEqual(server.answer("/recommend?user=u1")["items"], cached)
                self.assertEqual(history(server, "u3", "eventual"), "unknown_user")
                for level in ("strong", "max_staleness=0", f"after={token}"):
                    self.assertEqual(history(server, "u2", level), "unavailable")
            self.assertEqual((metric(server, "event_store_up"), server.answer("/readyz")["status"]), (0, "stale"))
        finally:
            self.database.start()
        await_store(server)
        self.assertLessEqual({"i1", "i2"}, set(history(server, "u2", "eventual")))

    def restore_old_dump(self):
        self.restore((RELEASE / "postgres/dump.sql").read_text(encoding="utf-8"))

    def test_commands_read_a_dump_of_the_previous_release_as_it_is(self):
        self.copy_old_model("postgres")
        self.restore_old_dump()
        self.check_commands_on_old_store()

    def test_a_server_upgrades_a_dump_of_the_previous_release_also_while_it_runs(self):
        self.copy_old_model("postgres")
        self.restore_old_dump()
        server = self.serve(model="old")
        self.check_server_on_old_store(server)
        self.restore_old_dump()
        self.check_server_on_old_store(server)
        self.assertIn(LOSS, server.said())


if __name__ == "__main__":
    unittest.main()
