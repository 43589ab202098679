#!/usr/bin/env python3
"""`train --follow` refuses inputs that shrink, and keeps removed and erased ids out of everything that it writes."""
import json
import os
import shutil
import unittest

from follow_test import ITEMS, REJECTED, SHOP, ShopTest
from launching import LAUNCHER, PROGRAM
from program import ProgramTest

DAY, START = 86400, 20_000 * 86400
TINY = ("--objective", "implicit", "--factors", 2, "--epochs", 1, "--threads", 1, "--out", "m")
# The user's own condition, which any candidate passes, does not turn the check of the inputs off.
LENIENT = ("--set", 'output.publish_if=["entries > 0"]', "--split", 0.1, "--split-by", "random")


def lines_of(days, users=100):
    """Returns a line for each user on each day."""
    return [(f"u{user}", f"i{(7 * user + day) % 150}", START + day * DAY + 600 * user)
            for day in days for user in range(users)]


class ShrinkingTest(ProgramTest):
    def table(self, name, header, rows):
        self.write(name, header + "\n" + "".join(",".join(map(str, row)) + "\n" for row in rows))

    def export(self, rows, name="log.csv"):
        self.table(name, "user,item,time" if len(rows[0]) == 3 else "user,item", rows)

    def night(self, *options, data="log.csv"):
        return self.call("train", data, *TINY, *LENIENT, "--follow", "once", *options)

    def passes(self, rows, *options, **how):
        self.export(rows)
        done = self.night(*options, **how)
        self.assertEqual(done.returncode, 0, done.stderr)

    def is_refused(self, rows, *options, key="data.train", **how):
        """Returns the file that the message says to create."""
        self.export(rows)
        before, consent = self.digests("m", leave_out=()), f"m.follow/{key}.accept"
        done = self.night(*options, **how)
        self.assertEqual(done.returncode, REJECTED, done.stderr)
        self.assertIn(f"create the empty file {consent}\n", done.stderr)
        self.assertEqual(self.digests("m", leave_out=()), before)
        return consent

    def test_small_losses_add_up_until_they_are_accepted(self):
        def untimed(users):
            return [row[:2] for row in lines_of(range(20), users)]

        for users in (100, 96, 92):
            self.passes(untimed(users))
        self.write(self.is_refused(untimed(88)), "")
        self.passes(untimed(88))
        self.passes(untimed(80))
        self.is_refused(untimed(78))

    def test_new_days_do_not_hide_a_loss(self):
        for night, users in enumerate((100, 96, 92)):
            self.passes(lines_of(range(20 + 2 * night), users))
        self.is_refused(lines_of(range(26), 86))

    def test_duplicates_do_not_hide_a_loss(self):
        self.passes(lines_of(range(20)))
        doubled = 2 * lines_of(range(20), users=50)
        self.write(self.is_refused(doubled), "")
        self.passes(doubled)

    def test_a_window_may_move_into_a_quiet_season(self):
        odd_dates = [("u1", "i1", START - 3000 * DAY), ("u2", "i2", START + 3000 * DAY)]
        year = lines_of(range(20)) + lines_of(range(20, 99), users=40)
        for start in (0, 5.5, 11, 18, 25):
            self.passes([row for row in year if start <= (row[2] - START) / DAY < start + 20] + odd_dates)

    def test_a_long_log_must_keep_its_newest_and_its_oldest_days(self):
        self.passes(lines_of(range(100)))
        self.is_refused(lines_of(range(97)))
        self.is_refused(lines_of(range(60, 101)))
        self.is_refused(lines_of([101]))
        self.passes(lines_of(range(1, 101)))

    def test_a_window_must_not_get_shorter_every_night(self):
        for night in range(3):
            self.passes(lines_of(range(2 * night, 40 + night)))
        self.is_refused(lines_of(range(12, 46)))

    def test_exports_without_a_shared_day_are_compared_as_a_whole(self):
        self.passes(lines_of(range(10)))
        self.passes(lines_of(range(20, 30)))
        self.is_refused(lines_of(range(40, 50), users=80))
        self.is_refused([row[:2] for row in lines_of(range(10), users=80)])
        self.passes([row[:2] for row in lines_of(range(10))])

    def test_every_input_is_checked(self):
        log = lines_of(range(20))
        files = {"item_features": ("item,kind", [(f"i{item}", f"k{item % 3}") for item in range(150)]),
                 "user_features": ("user,kind", [(f"u{user}", f"k{user % 3}") for user in range(100)]),
                 "validation": ("user,item,time", lines_of(range(20, 23)))}
        options = [word for key in files for word in ("--set", f"data.{key}={key}.csv")]
        for key, (header, rows) in files.items():
            self.table(f"{key}.csv", header, rows)
        self.passes(log, *options)
        for key, (header, rows) in files.items():
            with self.subTest(key):
                self.table(f"{key}.csv", header, rows[:len(rows) // 2])
                if key == "item_features":
                    self.is_refused(log, *options, "--retrain", "never", key=f"data.{key}")
                self.write(self.is_refused(log, *options, key=f"data.{key}"), "")
                self.passes(log, *options)

    def test_the_model_is_the_standard_until_a_log_is_recorded(self):
        self.passes(lines_of(range(20)))
        (self.scratch / "m.follow/data.train.sizes").unlink()  # Earlier releases wrote no such file.
        self.is_refused(lines_of(range(20), users=70))
        shutil.rmtree(self.scratch / "m.follow")
        self.is_refused(lines_of(range(20), users=70))
        self.write(self.is_refused(lines_of(range(20), users=70)), "")
        self.passes(lines_of(range(20), users=70))

    def test_a_log_that_is_incomplete_only_during_training_is_refused(self):
        self.passes(lines_of(range(20)))
        self.export(lines_of(range(10)), "half.csv")
        # The last argument would make the step compare the file with the tested one, which it does only at its start.
        self.write("swap.sh", 'shift; case "$*" in *step=test*) exec "$@";; esac\n'
                              'cp log.csv whole.csv; cp half.csv log.csv; "${@:1:$#-1}" && cp whole.csv log.csv\n')
        self.is_refused(lines_of(range(20)), "--retrain-with", "bash swap.sh")

    def test_prepared_data_and_jobs(self):
        job = ("--retrain-with", f"{LAUNCHER} --nproc-per-node 2")
        year = lines_of(range(20)) + lines_of(range(20, 40), users=40)
        for rows, check in ((year[:2000], self.passes), (year[1000:2400], self.passes),
                            (year[1000:2200], self.is_refused)):
            self.export(rows)
            self.run_well("prepare", "log.csv", "--implicit", "--keep-times", "--out", "p")
            check(rows, *job, data="p")


class RemovalTest(ShopTest):
    USER, ITEM = "zoe@example.org", "i5"

    def setUp(self):
        super().setUp()
        self.orders = [(self.USER if user == "u7" else user, *rest) for user, *rest in self.orders]
        self.export(self.orders)
        self.removal = ("update", "m", "--remove-users", self.USER, "--remove-items", self.ITEM, "--out", "m")

    def once(self, *options):
        self.run_well("train", *SHOP, "--follow", "once", "--set", "output.checkpoints=m.checkpoints", *options)

    def has_item(self, model="m"):
        return self.call("similar", model, "--items", self.ITEM).returncode == 0

    def files_with_user(self):
        return [str(path) for path in self.scratch.rglob("*") if path.is_file()
                and not path.name.startswith(("orders", "events.db", "remove"))
                and self.USER.encode() in path.read_bytes()]

    def check_removed(self):
        self.assertEqual(self.files_with_user(), [])
        self.assertEqual([self.has_item(model) for model in ("m", "m.follow/candidate")], [False, False])

    def test_removals_hold_in_every_step_until_an_update_ends_them(self):
        self.once()
        self.assertTrue(self.has_item() and self.files_with_user())
        self.run_well(*self.removal)
        self.start_servers()
        self.server.answer("/interactions", [{"user": user, "item": item, "type": "buy"} for user, item in (
            (self.USER, "i7"), ("u1", self.ITEM), ("visitor-1", "i1"))])
        self.export_catalog(ITEMS + 1)
        for options in (("--retrain", "never"), (), ()):
            self.once(*options)
            self.check_removed()
            self.plain.answer("/history?user=visitor-1&level=strong")
            self.plain.answer(f"/similar?item=i{ITEMS}")
        self.run_well("update", "m", self.write("back.csv", f"user,item,event\nu5,{self.ITEM},view\n"), "--out", "m")
        self.once()
        self.assertTrue(self.has_item())
        self.assertEqual(self.files_with_user(), [])

    def test_a_removal_during_a_job_holds(self):
        self.once()
        self.write("remove.sh", f'{LAUNCHER} --nproc-per-node 2 "$@" || exit\n'
                                f'case "$*" in *step=train*) {PROGRAM} {" ".join(self.removal)};; esac\n')
        self.once("--retrain-with", "sh remove.sh")
        self.check_removed()

    def test_a_numbered_user_who_is_only_in_the_test_set_leaves_the_candidate(self):
        rows = [(int(user[1:]), int(item[1:]), time) for user, item, time in lines_of(range(30))
                if user != "u7" or time > START + 28 * DAY]
        self.replace("numbers.csv", "user,item,time", rows)
        once = ("train", "numbers.csv", *TINY, *LENIENT[:2], "--follow", "once")
        self.run_well(*once)
        before = self.digests("m.follow/candidate")
        self.run_well("update", "m", "--remove-users", 7, "--out", "m")
        self.run_well(*once, "--retrain", "never")
        after = self.digests("m.follow/candidate")
        self.assertEqual({name.partition("_")[0] for name in before if before[name] != after[name]}, {"seen"})

    def test_an_erasure_reaches_the_candidate_and_the_leftovers(self):
        self.once()
        for leftover in ("candidate.partial", "retrained", "retrained.unpublished", ".concerto-data-1"):
            shutil.copytree(self.scratch / "m", self.scratch / "m.follow" / leftover)
        self.start_servers()
        self.server.answer(f"/users/{self.USER}", method="DELETE")
        self.once("--retrain", "never")
        self.assertEqual(self.files_with_user(), [])
        self.assertIn("ndcg@20", json.loads(self.run_well("inspect", "m.follow/candidate", "--json"))["metrics"])
        self.post("u1")
        self.server.answer("/interactions", {"user": self.USER, "item": "i7", "type": "buy"})
        self.once()
        self.assertEqual(self.plain.answer(f"/history?user={self.USER}&level=strong")["count"], 1)

    def test_a_retrained_version_lacks_a_user_who_was_erased_meanwhile(self):
        self.once("--keep-versions", 2)
        self.start_servers()
        self.write("hold.sh", 'shift; "$@" || exit; case "$*" in *step=train*) : > trained; cat go;; esac\n')
        os.mkfifo(self.scratch / "go")
        self.follow("--keep-versions", 2, "--retrain", "0.1s", "--retrain-with", "sh hold.sh")
        self.follower.wait_for((self.scratch / "trained").exists)
        self.server.answer(f"/users/{self.USER}", method="DELETE")
        before = self.versions()
        (self.scratch / "go").write_text("")
        (name,) = self.follower.wait_for(
            lambda: [name for name in self.versions() if name.startswith("train-") and name not in before])
        self.assertEqual(self.call("recommend", f"m@{name}", "--users", self.USER).returncode, 2)


if __name__ == "__main__":
    unittest.main()
