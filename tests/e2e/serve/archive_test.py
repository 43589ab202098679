#!/usr/bin/env python3
"""Archives, readers and moves of an event store: a command gets all events, or it is refused with a remedy."""
import contextlib
import os
import random
import re
import shutil
import sqlite3
import unittest

import postgres
from program import SOURCE, ProgramTest
from serving import Server

RECORDED = SOURCE / "tests/compatibility/releases/0.5.0/archived"
TRAIN = ("train", "log.csv", "--objective", "implicit", "--factors", 8, "--epochs", 4, "--threads", 1)
TABLES = ("store", "events", "erasures", "erasure_times", "writers", "commits", "lost_writes", "merges", "notes")

needs_postgres = unittest.skipUnless(postgres.PROGRAMS, "PostgreSQL is not installed")


class StoreTest(ProgramTest):
    """The users of the data begin with c, and all others come from events."""

    store, key = "events.db", ()

    def setUp(self):
        super().setUp()
        self.addCleanup(os.umask, os.umask(0o022))
        draw = random.Random(1)
        self.write("log.csv", "user,item\n" + "".join(f"c{user},p{user % 12 + 12 * draw.randrange(20)}\n"
                                                      for user in range(600) for _ in range(10)))

    def training(self, out="m", store=None):
        return (*TRAIN, "--event-store", store or self.store, "--out", out, *self.key)

    def updating(self, model="m", store=None):
        return ("update", model, "--event-store", store or self.store, "--out", model, *self.key)

    def pruning(self):
        return ("prune", self.store, "m", "--older-than", 0, *self.key)

    def serve(self, model="m", store=None):
        return Server(self, model, "--event-store", store or self.store, "--threads", 1, *self.key)

    def open_shop(self):
        self.run_well(*TRAIN, "--set", "output.keep_seen=true", "--out", "m", *self.key)
        self.server = self.serve()
        self.run_well(*self.training())

    def post(self, *users):
        self.server.answer("/interactions", [{"user": user, "item": item} for user in users for item in ("p1", "p13")])

    def archive(self, *users):
        """Records, learns and archives the events of these users, and returns the new file."""
        self.post(*users)
        self.run_well(*self.updating())
        self.run_well(*self.pruning(), "--archive", "archive")
        return max((self.scratch / "archive").iterdir())

    def users(self, model="m"):
        lines = self.run_well("recommend", model, "--users", "all", "--top", 1, *self.key).splitlines()
        return {line.split()[0] for line in lines if not line.startswith("c")}

    def retrained_users(self, *words):
        self.run_well(*self.training(), *words)
        return self.users()

    def refusal(self, words, *arguments):
        """Returns the error of a command that must leave the model m alone."""
        before = (self.scratch / "m/manifest.json").read_bytes()
        done = self.call(*arguments)
        self.assertIn(done.returncode, (1, 2), done.stderr)
        self.assertIn(words, done.stderr)
        self.assertEqual((self.scratch / "m/manifest.json").read_bytes(), before)
        return done.stderr

    def apply_remedy(self, error):
        self.run_well("store", *re.findall("`concerto store ([^`]*)`", error)[-1].split())

    def connect(self, name="events.db"):
        return contextlib.closing(sqlite3.connect(self.scratch / name, timeout=60, isolation_level=None))

    def query(self, sql, name="events.db"):
        with self.connect(name) as database:
            return database.execute(sql).fetchall()

    def archived_bytes(self, folder="archive"):
        return b"".join(path.read_bytes() for path in (self.scratch / folder).iterdir())


class ArchiveTest(StoreTest):
    def setUp(self):
        super().setUp()
        self.open_shop()

    def assert_nothing_is_trained_or_pruned(self, words):
        self.post("late")
        self.run_well(*self.updating())
        stored = self.query("SELECT * FROM concerto_events")
        self.refusal(words, *self.pruning())
        self.assertEqual(self.query("SELECT * FROM concerto_events"), stored)
        return self.refusal(words, *self.training())

    def test_every_command_finds_the_archive_through_the_store(self):
        self.archive("ann")
        shutil.copytree(self.scratch / "m", self.scratch / "behind")
        self.post("ann", "bob")
        self.run_well(*self.updating())
        self.run_well(*self.pruning())
        self.assertEqual(self.query("SELECT * FROM concerto_events"), [])
        self.assertEqual(self.retrained_users(), {"ann", "bob"})
        self.run_well(*TRAIN, "--set", "output.keep_seen=true", "--out", "new")
        for model in ("behind", "new"):
            self.run_well(*self.updating(model))
            self.assertEqual(self.users(model), {"ann", "bob"})

    def test_a_model_within_an_archive_file_learns_each_event_once(self):
        self.post("ann")
        self.run_well(*self.updating())
        shutil.copytree(self.scratch / "m", self.scratch / "behind")
        self.archive("bob")
        self.assertIn("read 2 events", self.call(*self.updating("behind")).stderr)
        self.assertEqual(self.users("behind"), {"ann", "bob"})

    def test_a_damaged_file_is_refused(self):
        file = self.archive("ann", "bob")
        intact = file.read_bytes()
        lines = intact.splitlines(keepends=True)
        for damaged in (*(b"".join(lines[:count]) for count in range(len(lines))), intact.replace(b"bob", b"bod", 1),
                        intact.replace(b"\tposition", b""), intact[:-1]):
            with self.subTest(damaged):
                file.write_bytes(damaged)
                self.refusal("the archive is damaged", *self.training())
        self.assert_nothing_is_trained_or_pruned("the archive is damaged")
        file.write_bytes(intact)
        self.assertEqual(self.retrained_users(), {"ann", "bob", "late"})

    def test_missing_files_are_refused_until_they_are_forgotten(self):
        files = {user: self.archive(user) for user in ("ann", "bob", "eve", "joe")}
        shutil.copytree(self.scratch / "m", self.scratch / "behind")
        for user in ("bob", "ann", "joe"):
            files.pop(user).unlink()
            self.apply_remedy(self.assert_nothing_is_trained_or_pruned("the archive lacks the events"))
            self.assertEqual(self.retrained_users(), {*files, "late"})
        self.run_well(*self.pruning())
        shutil.rmtree(self.scratch / "archive")
        self.apply_remedy(self.assert_nothing_is_trained_or_pruned("the archive lacks the events"))
        self.assertEqual(self.retrained_users(), {"late"})
        self.refusal("events that this model lacks were pruned", *self.updating("behind"))

    def test_a_store_has_one_archive_which_can_be_moved(self):
        self.archive("ann")
        for words in ((*self.pruning(), "--archive", "other"), (*self.training(), "--set", "data.event_archive=other"),
                      ("store", "forget", self.store, "other")):
            self.refusal("the store's archive is", *words)
        (self.scratch / "archive").rename(self.scratch / "other")
        self.assertEqual(self.retrained_users("--set", "data.event_archive=other"), {"ann"})
        self.run_well(*self.pruning(), "--archive", "other")
        self.assertEqual(self.retrained_users(), {"ann"})

    @contextlib.contextmanager
    def losing(self):
        """Restores at the end of the block a backup from its beginning."""
        with self.connect() as live, self.connect("backup.db") as backup:
            live.backup(backup)
            yield
            self.server.stop()
            backup.backup(live)
        self.server = self.serve()

    def test_a_store_that_is_older_than_its_archive_is_refused(self):
        self.archive("bob")
        with self.losing():
            file = self.archive("ann")
        self.refusal("older than this archive file", *self.training())
        self.post("eve", "joe")  # The store uses the positions of the file again.
        self.assert_nothing_is_trained_or_pruned("older than this archive file")
        file.unlink()
        self.assertEqual(self.retrained_users(), {"bob", "eve", "joe", "late"})

    def test_a_file_whose_events_are_still_in_the_store_counts_once(self):
        self.archive("bob")
        self.post("eve")
        self.run_well(*self.updating())
        with self.losing():
            self.run_well(*self.pruning())
        self.assertIn("read 4 events", self.call(*self.training()).stderr)
        self.archive("joe")
        self.assertIn("read 6 events", self.call(*self.training()).stderr)

    def test_pruning_removes_erased_users_and_abandoned_files(self):
        file = self.archive("ann", "bob")
        shutil.copyfile(file, file.with_name(f".{file.name}.tmp-123"))
        self.server.answer("/users/ann", method="DELETE")
        self.run_well(*self.pruning())
        self.assertNotIn(b"ann", self.archived_bytes())
        self.assertEqual(self.retrained_users(), {"bob"})


class OtherStoreTest(StoreTest):
    def setUp(self):
        super().setUp()
        self.open_shop()
        self.run_well(*TRAIN, "--set", "output.keep_seen=true", "--out", "other")
        self.serve("other", "other.db").stop()
        self.run_well(*self.training("other", "other.db"))

    def test_another_store_is_refused_until_it_adopts_the_first(self):
        self.archive("ann")
        commands = (self.updating(store="other.db"), self.training(store="other.db"),
                    (*self.training("new", "other.db"), "--set", "data.event_archive=archive"),
                    (*self.training(store="other.db"), "--follow", "1h"),
                    ("serve", "m", "--event-store", "other.db", "--listen", "127.0.0.1:0"))
        errors = [self.refusal("belongs to another event store", *words) for words in commands]
        self.apply_remedy(errors[0])
        self.serve(store="other.db").answer("/recommend?user=ann")
        for words in commands[:3]:
            self.run_well(*words)

    def test_a_server_does_not_load_a_model_of_another_store(self):
        version = self.server.answer("/model?strong")["version"]
        (self.scratch / "m").rename(self.scratch / "former")
        (self.scratch / "other").rename(self.scratch / "m")
        self.assertEqual(self.server.ask("/model?strong").status, 503)
        self.assertEqual(self.server.answer("/model")["version"], version)
        self.assertIn("belongs to another event store", self.server.said())

    def test_a_model_without_a_store_is_refused_one_whose_items_it_does_not_know(self):
        self.server.answer("/interactions", [{"user": "ann", "item": f"book{k}"} for k in range(9)])
        self.run_well(*TRAIN, "--out", "new")
        self.apply_remedy(self.refusal("knows no item", "serve", "new", "--event-store", self.store,
                                       "--listen", "127.0.0.1:0"))
        self.serve("new")

    def test_a_damaged_model_can_be_replaced(self):
        self.write("m/manifest.json", "{")
        self.run_well(*self.training())


class FollowerTest(StoreTest):
    def following(self, model="m"):
        return (*self.training(model), "--follow", "once", "--keep-events", "1h")

    def post(self, *users):
        super().post(*users)
        self.query("UPDATE concerto_events SET received = received - 7200")

    def setUp(self):
        super().setUp()
        self.run_well(*self.following())
        self.server = self.serve()

    def test_a_follower_does_not_retrain_without_the_store(self):
        before = self.digests("m")
        done = self.call("train", "log.csv", "--out", "m", "--follow", "once")
        self.assertEqual((done.returncode, self.digests("m")), (2, before))
        self.assertIn("--event-store: retraining would lose the model's events and erasures", done.stderr)

    def test_two_followers_share_the_archive_and_wait_for_each_other(self):
        self.run_well(*self.following("b"))
        for user, first, second in (("ann", "m", "b"), ("bob", "b", "m")):
            self.post(user)
            for model, stored in ((first, 2), (second, 0)):
                self.run_well(*self.following(model))
                self.assertEqual(len(self.query("SELECT * FROM concerto_events")), stored)
        self.run_well(*self.following("b"))
        self.assertEqual([self.users(model) for model in "mb"], [{"ann", "bob"}] * 2)
        self.assertFalse((self.scratch / "b.follow/events").exists())

        shutil.rmtree(self.scratch / "b")
        self.post("eve")
        self.run_well(*self.updating())
        self.apply_remedy(self.refusal("cannot be found", *self.pruning()))
        self.assertIn("pruned 2 events", self.run_well(*self.pruning()))
        self.refusal("does not follow the store", "store", "retire", self.store, "b")

    def test_the_next_update_removes_an_erased_user_from_the_archive(self):
        self.post("ann", "bob")
        self.run_well(*self.following())
        self.assertIn(b"ann", self.archived_bytes("m.follow/events"))
        self.server.answer("/users/ann", method="DELETE")
        self.run_well(*self.training(), "--follow", "once", "--retrain", "never")
        self.assertNotIn(b"ann", self.archived_bytes("m.follow/events"))
        self.assertEqual(self.retrained_users(), {"bob"})


class ModeTest(StoreTest):
    def modes(self, pattern):
        return {path.stat().st_mode & 0o777 for path in self.scratch.glob(pattern)}

    def test_a_store_and_its_archive_are_no_more_readable_than_the_model(self):
        for private, mode, expected in (("m", 0o700, 0o600), ("m/manifest.json", 0o640, 0o640), ("m", 0o755, 0o644)):
            with self.subTest(private=private, mode=mode):
                self.store = f"{mode}.db"
                for name in ("m", "archive"):
                    shutil.rmtree(self.scratch / name, ignore_errors=True)
                self.run_well(*TRAIN, "--set", "output.keep_seen=true", "--out", "m")
                (self.scratch / private).chmod(mode)
                self.server = self.serve()
                self.archive("ann")
                self.assertEqual(len(list(self.scratch.glob(f"{self.store}*"))), 3)
                self.server.stop()
                self.run_well("store", "move", self.store, f"{self.store}.moved")
                self.assertEqual(self.modes(f"{self.store}*") | self.modes("archive/*"), {expected})

    def test_the_store_of_a_follower_is_no_more_readable_than_the_data(self):
        (self.scratch / "log.csv").chmod(0o600)
        self.run_well(*self.training(), "--follow", "once", "--retrain", "never")
        self.server = self.serve()
        self.post("ann")
        self.assertEqual(self.modes("events.db*"), {0o600})


class EarlierFormatTest(StoreTest):
    """The archive has the users ann, bob and one who was erased later. The store has the user eve."""

    def setUp(self):
        super().setUp()
        shutil.copytree(RECORDED / "archive", self.scratch / "archive")
        with self.connect() as database:
            database.executescript((RECORDED / "store.sql").read_text(encoding="ascii"))

    def test_files_without_a_checksum_are_read_and_get_one(self):
        self.assertEqual(self.retrained_users("--set", "data.event_archive=archive"), {"ann", "bob", "eve"})
        self.run_well(*self.pruning(), "--archive", "archive")
        self.assertEqual(self.retrained_users(), {"ann", "bob", "eve"})
        self.assertNotIn(b"erased", self.archived_bytes())
        file = sorted((self.scratch / "archive").iterdir())[1]
        file.write_bytes(b"".join(file.read_bytes().splitlines(keepends=True)[:2]))
        self.refusal("the archive is damaged", *self.training())

    def test_a_follower_records_the_archive_that_it_had(self):
        (self.scratch / "m.follow").mkdir()
        (self.scratch / "archive").rename(self.scratch / "m.follow/events")
        self.run_well(*self.training(), "--follow", "once", "--retrain", "never")
        self.assertEqual(self.retrained_users(), {"ann", "bob", "eve"})

    def test_the_store_can_be_moved(self):
        self.run_well("store", "move", self.store, "moved.db")
        self.store = "moved.db"
        self.assertEqual(self.retrained_users("--set", "data.event_archive=archive"), {"ann", "bob", "eve"})


class MoveTest(StoreTest):
    def fill(self):
        self.open_shop()
        self.archive("ann", "erased", "visitor")
        self.server.answer("/interactions", [{"user": "bob", "item": f"p{k}", "key": f"k{k}", "value": 0.1 * (k + 1)}
                                             for k in range(200)])
        self.server.answer("/model?strong")
        self.server.answer("/merge", {"visitor": "visitor", "user": "member"})
        for user in ("erased", "c1"):
            self.server.answer(f"/users/{user}", method="DELETE")

    def rows(self, name):
        return {table: set(self.query(f"SELECT * FROM concerto_{table}", name)) for table in TABLES}

    def move(self, target):
        """Moves the store away from under its server, and checks that the new one goes on where it ended."""
        self.run_well("store", "move", self.store, target)
        self.assertEqual(self.server.ask("/interactions", {"user": "lost", "item": "p1"}).status, 503)
        self.server.process.kill()
        error = self.refusal("the event store was moved to", *self.updating())
        self.assertNotIn(postgres.PASSWORD, error)
        self.refusal("moved elsewhere", "store", "move", self.store, "fork.db")
        self.refusal("not empty", "store", "move", self.store, target, *self.key)
        self.store = target
        self.server = self.serve()
        self.assertEqual(self.server.ask("/recommend?user=c1").status, 404)

    def check_goes_on(self):
        repeated = {"user": "bob", "item": "p1", "key": "k1"}
        self.assertEqual(self.server.answer("/interactions", repeated)["duplicates"], 1)
        self.archive("eve")
        self.assertEqual(self.users(), {"ann", "bob", "eve", "member"})
        self.assertEqual(self.retrained_users(), {"ann", "bob", "eve", "member"})

    def test_a_move_between_files(self):
        self.fill()
        before = self.rows("events.db")
        self.move("moved.db")
        self.assertEqual(self.rows("moved.db"), before)
        self.check_goes_on()

    @needs_postgres
    def test_an_encrypted_store_moves_to_postgresql_and_back(self):
        self.run_well("key", "new", "shop.key")
        self.key = ("--at-rest-key", "shop.key")
        database = self.enterContext(postgres.Postgres("fsync=off"))
        self.fill()
        before = self.rows("events.db")
        for target in (database.url, f"{database.url}?schema=tea", "back.db"):
            self.move(target)
        self.assertEqual(self.rows("back.db"), before)
        self.assertEqual((self.scratch / "back.db").stat().st_mode & 0o777, 0o600)
        self.move(f"{database.url}?schema=last")
        self.check_goes_on()

    def test_a_failed_move_changes_nothing_and_can_be_repeated(self):
        self.fill()
        self.run_well(*TRAIN, "--out", "other")
        self.serve("other", "moved.db").stop()
        self.query("CREATE TRIGGER fails BEFORE INSERT ON concerto_merges BEGIN SELECT RAISE(FAIL, 'full'); END",
                   "moved.db")
        before = self.rows("events.db"), self.rows("moved.db")
        self.refusal("full", "store", "move", self.store, "moved.db")
        self.assertEqual((self.rows("events.db"), self.rows("moved.db")), before)
        self.query("DROP TRIGGER fails", "moved.db")
        self.run_well("store", "move", self.store, "moved.db")
        (self.scratch / "moved.db").unlink()  # As if the move had ended between its two commits.
        self.run_well("store", "move", self.store, "moved.db")
        self.assertEqual(self.rows("moved.db"), before[0])


if __name__ == "__main__":
    unittest.main()
