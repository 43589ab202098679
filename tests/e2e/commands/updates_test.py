#!/usr/bin/env python3
"""Updates continue the model's objective, removals leave no trace, and overlapping writers lose nothing."""
import contextlib
import fcntl
import itertools
import json
import os
import pathlib
import shutil
import signal
import struct
import subprocess
import time
import unittest

from catalogs import write_catalog
from elastic_jobs import fault_library
from long_runs import long_only
from program import PROGRAM, SECONDS, ProgramTest
from serving import Server

DAY, START = 86400, 1_700_000_000
USUAL = ("--objective", "implicit", "--factors", "16", "--threads", "1")


class ModelTest(ProgramTest):
    def setUp(self):
        super().setUp()
        write_catalog(self.scratch)
        self.clicks = (self.scratch / "train.csv").read_text().split()[1:]

    def data(self, name, rows, header="user,item"):
        self.write(name, "\n".join([header, *rows, ""]))
        return name

    def train(self, *words, data="train.csv", out="m"):
        self.run_well("train", data, *USUAL, *words, "--out", out)

    def scores(self, user, *words, model="m"):
        lines = self.run_well("recommend", model, "--users", user, "--top", 9999, *words).splitlines()
        return {item: float(score) for _, item, score in map(str.split, lines)}

    def knows(self, user, model="m"):
        return self.call("recommend", model, "--users", user).returncode == 0


class ObjectiveTest(ModelTest):
    def test_an_update_without_news_keeps_the_effect_of_features(self):
        self.train("--item-features", "items.csv", "--user-features", "users.csv", "--epochs", 30)
        before = self.scores("u0")
        self.run_well("update", "m", "train.csv", "--out", "m")
        after = self.scores("u0")
        self.assertLess(max(abs(after[item] - before[item]) for item in before), 0.02 * max(before.values()))

    def test_weights_age_as_in_a_retraining(self):
        header = "user,item,timestamp"
        old = [f"{row},{START - k % 9 * DAY}" for k, row in enumerate(self.clicks)]
        batches = [[f"u1,i2,{START + 3 * DAY}", f"{self.clicks[0]},{START + 2 * DAY}"],
                   [f"u1,i2,{START + DAY}", f"u2,i3,{START}"]]  # These arrive late.
        for values in ("ignore", "weight"):
            if values == "weight":
                header, old, batches = header + ",count", [f"{row},2" for row in old], [
                    [f"{row},3" for row in rows] for rows in batches]
            options = ("--set", "model.half_life=5 days", "--set", f"model.values={values}")
            self.train(*options, data=self.data("old.csv", old, header))
            for rows in batches:
                self.run_well("update", "m", self.data("new.csv", rows, header), "--out", "m")
            self.train(*options, data=self.data("all.csv", itertools.chain(old, *batches), header), out="again")
            weights = (struct.iter_unpack("<f", (self.scratch / model / "seen_trained_values.bin").read_bytes())
                       for model in ("m", "again"))
            self.assertLess(max(abs(a / b - 1) for (a,), (b,) in zip(*weights, strict=True)), 1e-5)
        done = self.call("update", "m", self.data("typo.csv", [f"{row},2099-01-01,1" for row in self.clicks], header),
                         "--out", "m")
        self.assertEqual(done.returncode, 2)
        self.assertIn("would forget all earlier interactions", done.stderr)

    def test_models_of_version_0_3_are_updated_with_a_warning(self):
        models = pathlib.Path(__file__).resolve().parents[2] / "compatibility/releases/0.3.0/models"
        for model, header, row, warning in (("features", "user,item", "0,5", "features"),
                                            ("half-life", "user,item,rating,timestamp", "1000,503,4,500", "time of")):
            done = self.call("update", models / model, self.data("new.csv", [row], header), "--out", model)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertRegex(done.stderr, f"warning: .*{warning}")

    def test_a_later_file_has_the_date_order_of_the_training(self):
        days = [f"{1 + k % 30:02}/04/2025" for k in range(299)] + ["02/05/2025"]
        rows = [f"u{k % 20},i{k % 23},{date}" for k, date in enumerate(days)]
        self.run_well("train", self.data("log.csv", rows, "user,item,date"), "--factors", 4, "--set",
                      "model.trend=2d", "--out", "m")
        for name, date in ("iso", "2025-04-05"), ("same", "05/04/2025"):
            self.run_well("update", "m", self.data("late.csv", [f"u1,new,{date}"], "user,item,date"), "--out", name)
        self.assertEqual(self.digests("same"), self.digests("iso"))

    def test_many_ids_without_their_zeros_are_refused(self):
        rows = [f"{k % 20:05},i{k % 23}" for k in range(200)]
        self.run_well("train", self.data("log.csv", rows), "--factors", 4, "--out", "m")
        done = self.call("update", "m", self.data("new.csv", ["11,i1", "12,i1", "13,i1", "77,i1"]), "--out", "n")
        self.assertEqual(done.returncode, 2, done.stderr)
        self.assertIn('such as "11" from "00011"', done.stderr)
        self.run_well("update", "m", self.data("new.csv", ["11,i1", "00012,i1"]), "--out", "n")

    def entries(self, model):
        return json.loads(self.run_well("inspect", model, "--json"))["trained"]["entries"]

    def test_a_mark_for_not_rated_may_first_appear_in_an_update(self):
        header = "user,item,rating"
        rows = [f"u{k % 20},i{k % 23},{1 + k % 5}" for k in range(200)]
        self.run_well("train", self.data("log.csv", rows, header), "--factors", 4, "--out", "m")
        new = [f"new,i{k},{value}" for k, value in enumerate((-1, -1, 1, 2, 3, 4, 5))]
        self.run_well("update", "m", self.data("new.csv", new, header), "--out", "m")
        self.assertEqual(self.entries("m"), 205)

    def test_a_repeated_export_brings_no_removed_id_back(self):
        header = "user,item,date"
        rows = [f"u{k % 20},i{k % 23},2025-04-{1 + k // 10:02}" for k in range(200)]
        self.run_well("train", self.data("log.csv", rows, header), "--factors", 4, "--out", "m")
        self.run_well("update", "m", "--remove-users", "u1", "--out", "m")
        self.run_well("update", "m", self.data("grown.csv", [*rows, "new,i1,2025-04-21"], header), "--out", "m")
        self.assertFalse(self.knows("u1"))
        self.run_well("update", "m", self.data("later.csv", ["u1,i1,2025-04-22"], header), "--out", "m")
        self.assertTrue(self.knows("u1"))

    def test_a_model_without_its_lines_needs_the_history_for_a_repeated_export(self):
        header = "user,item,quantity,date"
        rows = [f"u{k % 20},i{k % 23},2,2025-04-{1 + k // 10:02}" for k in range(200)]
        self.run_well("train", self.data("log.csv", rows, header), "--factors", 4, "--columns", "time=none",
                      "--objective", "implicit", "--set", "model.values=weight", "--out", "m")
        update = ("update", "m", "log.csv", "--columns", "time=date", "--out", "n")
        self.assertIn("would count them twice", self.call(*update).stderr)
        self.run_well(*update, "--history", "log.csv")
        self.assertEqual(json.loads(self.run_well("inspect", "n", "--json"))["highest_value"], 2)

    def test_a_short_history_is_refused(self):
        rows = [f"u{k % 20},i{k % 23}" for k in range(200)]
        self.run_well("train", self.data("log.csv", rows), "--factors", 4, "--set=output.keep_seen=false", "--out", "m")
        update = ("update", "m", self.data("new.csv", ["new,i1"]), "--out", "n", "--history")
        done = self.call(*update, self.data("most.csv", rows[1:]))
        self.assertEqual(done.returncode, 2, done.stderr)
        self.assertIn("199 usable interactions, but the model was trained on 200", done.stderr)
        self.run_well(*update, "log.csv")

    def test_the_server_takes_times_and_reports_the_age_of_the_training(self):
        header = "user,item,timestamp"
        self.data("old.csv", [f"{row},{START}" for row in self.clicks], header)
        subprocess.run([PROGRAM, "train", "old.csv", *USUAL, "--set", "model.half_life=5 days", "--out", "m"],
                       check=True, cwd=self.scratch, capture_output=True,
                       env=os.environ | {"SOURCE_DATE_EPOCH": str(START)})
        self.run_well("update", "m", self.data("new.csv", ["x,i1,2023-11-10", "x,i2,2023-11-20"], header), "--out", "m")
        server = Server(self, "m")
        history = [{"item": "i1", "time": "2023-11-10"}, {"item": "i2", "time": "2023-11-20"}]
        best = server.answer("/recommend", {"history": history})["items"][0]
        self.assertAlmostEqual(best["score"], max(self.scores("x").values()), delta=1e-4)
        age = server.ask("/metrics").body.split("\nconcerto_model_age_seconds ")[1].split()[0]
        self.assertGreater(float(age), 365 * DAY)

    def test_a_filtered_item_stays_seen_when_it_returns(self):
        self.data("rare.csv", [*self.clicks, "u0,i480", "stranger,i480"])
        self.train("--set", "data.min_count=3", data="rare.csv")
        self.run_well("update", "m", self.data("first.csv", ["stranger,i0"]), "--out", "m")
        self.run_well("update", "m", self.data("new.csv", ["u12,i480"]), "--out", "m")
        self.assertEqual(["i480" in self.scores(user) for user in ("u0", "stranger", "u24")], [False, False, True])
        for words in (("--set", "data.min_count=3"), ("--set", "data.validation=one.csv")):
            self.data("one.csv", ["u0,i480", "u1,i2"])
            self.train(*words, "--item-features", "items.csv", data="rare.csv" if "min" in words[1] else "train.csv")
            self.assertEqual(["i480" in self.scores(user) for user in ("u0", "u24")], [False, "min" not in words[1]])

    def test_min_count_leaves_held_out_lines_alone(self):
        lines = [f"u{user},i{(user + day) % 12},{1_700_000_000 + day * DAY}" for user in range(30) for day in range(5)]
        lines += [f"u{user},late,{1_700_000_000 + 9 * DAY}" for user in range(10)]
        self.write("timed.csv", "\n".join(["user,item,timestamp", *lines, ""]))
        self.write("new.csv", f"user,item,timestamp\nu20,late,{1_700_000_000 + 10 * DAY}\nghost,fresh,\n")
        self.run_well("train", "timed.csv", "--objective", "implicit", "--split", "2d", "--set", "data.min_count=3",
                      "--out", "m")
        self.run_well("update", "m", "new.csv", "--out", "m")
        self.assertEqual((self.scratch / "m/seen_trained_items.bin").stat().st_size, 4 * 151)
        self.assertNotIn("does not know", self.call("update", "m", "--remove-users", "ghost", "--out", "m").stderr)

    def test_updated_pairs_are_not_test_data(self):
        split = ("--split", 0.2, "--set", "model.rank=64")
        self.train(*split, data=self.data("old.csv", self.clicks[::2]))
        self.run_well("update", "m", self.data("new.csv", self.clicks[1::2]), "--out", "m")
        warm = (self.scratch / "warm.csv").read_text().split()[1:]
        found = []
        for test in ("warm.csv", self.data("mixed.csv", warm + self.clicks[1::2])):
            self.run_well("evaluate", "m", "--data", test, "--report", "report.json")
            found.append(json.loads((self.scratch / "report.json").read_text())["final"]["metrics"])
        self.assertEqual(*found)
        gated = ("train", "train.csv", *USUAL, *split, "--out", "m", "--set")
        self.assertEqual(self.call(*gated, "output.publish_if=recall@20 >= 2 * previous").returncode, 3)
        self.run_well(*gated, "output.publish_if=recall@20 >= 0.9 * previous")
        self.run_well("update", "m", "train.csv", "--out", "m")
        done = self.call(*gated, "output.publish_if=recall@20 >= 0.9 * previous")
        self.assertEqual(done.returncode, 0)
        self.assertIn("is not measured, because it was updated with most of the test set", done.stderr)
        self.assertIn("the better popularity baseline takes the place of the previous model", done.stderr)

    def test_a_history_is_split_as_in_training(self):
        self.data("new.csv", ["u1,i2", "x,i3"])
        for by in ("random", "user"):
            split = ("--split", 0.2, "--split-by", by, "--split-seed", 4, "--set", "data.validation=0.2")
            self.train(*split, out="stored")
            self.train(*split, "--set", "output.keep_seen=false")
            self.run_well("update", "stored", "new.csv", "--out", "stored")
            self.run_well("update", "m", "new.csv", "--history", "train.csv", "--out", "m")
            self.assertEqual(self.digests("m"), self.digests("stored"))

    def test_new_counts_are_not_outliers_among_faded_ones(self):
        header = "user,item,count,timestamp"
        self.data("old.csv", [f"{row},{1 + k % 5},{START}" for k, row in enumerate(self.clicks)], header)
        self.train("--set", "model.alpha=1", "--set", "model.half_life=1 day", "--set", "data.outliers=error",
                   data="old.csv")
        for count, status in ((5, 0), (4, 0), (10**6, 2)):
            self.data("new.csv", [f"u{count},i2,{count},{START + 6 * DAY}"], header)
            self.assertEqual(self.call("update", "m", "new.csv", "--out", "m").returncode, status)

    def test_prepared_data_gives_the_same_result_or_is_rejected(self):
        self.data("twice.csv", [f"{row},2,{START + day * DAY}" for row in self.clicks for day in (0, 3)],
                  "user,item,count,timestamp")
        aged = ("--set", "model.alpha=1", "--set", "model.half_life=1 day")
        self.train(*aged, data="twice.csv", out="again")
        for rule in ("sum", "keep"):
            self.run_well("prepare", "twice.csv", "--implicit", "--keep-times", "--duplicates", rule, "--out", "p")
            self.train(*aged, data="p")
            self.assertEqual(self.digests("m"), self.digests("again"))
        self.run_well("prepare", "twice.csv", "--implicit", "--split", 0.2, "--out", "p")
        self.assertIn("would be lost", self.call("update", "m", "p", "--out", "m").stderr)


class RemovalTest(ModelTest):
    def train_on_indices(self, *words):
        rows = [row.replace("u", "").replace("i", "") for row in self.clicks]
        self.train(*words, data=self.data("numbers.csv", rows))

    def test_ambiguous_lists_remove_nobody(self):
        self.train_on_indices()
        removal = ("update", "m", "--remove-users-file", "ids.csv", "--out", "m")
        for text in ("item\n10\n20\n", "0\n20\n30\n", '"","x"\n"1",10\n"2",99999\n', "ticket,who\n1,99999\n2,20\n"):
            self.write("ids.csv", text)
            self.assertEqual(self.call(*removal).returncode, 2, text)
        self.run_well(*removal, "--columns", "user=2")
        self.assertEqual([self.knows(users) for users in ("0,1,2,10,30", 20)], [True, False])

    def test_an_id_with_other_zeros_or_case_is_refused_unless_it_is_another(self):
        self.train(data=self.data("all.csv", [*self.clicks, "00042,i1", "7,i1", "007,i2"]))
        for option, given, known in (("--remove-users", "42", "00042"), ("--remove-items", "I1", "i1")):
            self.assertRegex(self.call("update", "m", option, given, "--out", "m").stderr, f'error: .*"{known}"')
        for users in ("7", "7", "42,00042"):
            self.run_well("update", "m", "--remove-users", users, "--out", "m")
        self.assertEqual([self.knows(user) for user in ("7", "007", "00042")], [False, True, False])

    def test_a_history_does_not_bring_removed_ids_back(self):
        self.train_on_indices("--set", "output.keep_seen=false")
        self.run_well("update", "m", "--remove-users", 3, "--remove-items", 5, "--out", "m")
        self.run_well("update", "m", self.data("new.csv", ["0,6"]), "--history", "numbers.csv", "--out", "m")
        self.assertFalse(self.knows(3))
        self.assertNotIn("5", self.scores(7, "--include-seen"))

    def test_no_file_keeps_a_removed_id(self):
        more = ["gone-user,i1", "gone-user,i2", *(f"u{user},gone-item" for user in range(20)), "gone-too,gone-rare"]
        self.train("--set", "data.min_count=2", "--item-features", "items.csv", "--user-features", "users.csv",
                   data=self.data("all.csv", self.clicks + more))
        before = self.scores("u99")
        self.write("erase.txt", "gone-user\ngone-too\nu1203\n")
        done = self.call("update", "m", "--remove-users-file", "erase.txt",
                         "--remove-items", "gone-item,gone-rare,never", "--out", "m")
        self.assertIn('does not know 1 of the 3 items to remove, such as "never"', done.stderr)
        self.assertEqual([file.name for file in (self.scratch / "m").iterdir() if b"gone-" in file.read_bytes()], [])
        del before["gone-item"]
        self.assertEqual(self.scores("u99"), before)
        self.assertEqual([self.knows(user) for user in ("u1203", "u1204")], [False, True])
        self.assertEqual((self.scratch / "m/seen_trained_items.bin").stat().st_size, 4 * len(self.clicks))
        self.run_well("update", "m", self.data("back.csv", ["gone-user,i3"]), "--out", "m")
        self.assertIn("i1", self.scores("gone-user"))

    def test_indices_keep_their_rows(self):
        self.train_on_indices()
        before = self.scores(7)
        self.run_well("update", "m", "--remove-users", 3, "--remove-items", 5, "--out", "m")
        self.assertFalse(self.knows(3))
        self.assertEqual(self.scores(7), {item: score for item, score in before.items() if item != "5"})
        self.assertEqual(json.loads((self.scratch / "m/manifest.json").read_text())["users"], 1200)

    def test_a_model_cannot_become_empty(self):
        self.train()
        before = self.digests("m", ())
        for words in (("--remove-users-file", "train.csv"), ()):
            self.assertEqual(self.call("update", "m", *words, "--out", "m").returncode, 2)
        self.assertEqual(self.digests("m", ()), before)


class OverlapTest(ModelTest):
    def update_of(self, user, model, source=None):
        tag = ("--tag", user) if model == "versioned" else ()
        return "update", source or model, self.data(f"{user}.csv", [f"{user},i1"]), "--out", model, *tag

    def setUp(self):
        super().setUp()
        self.train("--item-features", "items.csv", out="plain")
        self.train("--item-features", "items.csv", "--set", "output.tag=first", out="versioned")

    @contextlib.contextmanager
    def holding_back(self, model, writers):
        """Keeps the lock of a model until so many writers have read it and have staged their results."""
        folder, name = (self.scratch, ".plain.turn") if model == "plain" else (self.scratch / model, ".turn")
        with open(folder / name, "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield
            self.await_staged(folder, writers)

    def await_staged(self, folder, writers):
        deadline = time.monotonic() + SECONDS
        while len(list(folder.glob(".*.tmp-*/manifest.json"))) < writers:
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.005)

    def test_overlapping_commands_all_take_effect(self):
        self.write("more.csv", "item,title,genre,price,tags\nadded,New,g1,3,t1\n")
        for model in ("plain", "versioned"):
            tags = [("--tag", name) if model == "versioned" else () for name in ("add", "remove")]
            commands = [*(self.update_of(user, model) for user in "abc"),
                        ("add", model, "--item-features", "more.csv", *tags[0]),
                        ("update", model, "--remove-users", "u5", "--out", model, *tags[1])]
            with self.holding_back(model, len(commands)):
                processes = [self.start(*command) for command in commands]
            said = [process.communicate(timeout=SECONDS)[1] for process in processes]
            self.assertEqual([process.returncode for process in processes], [0] * 5, said)
            self.assertEqual(sum("starting again" in text for text in said), 4)
            self.assertEqual([self.knows(user, model) for user in ("a,b,c", "u5")], [True, False])
            self.assertIn("added", self.scores("u1", model=model))

    def test_an_update_does_not_put_the_model_from_before_a_training_back(self):
        self.train(data=self.data("later.csv", [*self.clicks, "trained,i1"]), out="retrained")
        with open(self.scratch / ".plain.turn", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            process = self.start(*self.update_of("a", "plain"))
            self.await_staged(self.scratch, 1)
            shutil.rmtree(self.scratch / "plain")
            (self.scratch / "retrained").rename(self.scratch / "plain")
        self.assertEqual(process.wait(SECONDS), 0)
        self.assertTrue(self.knows("a,trained", "plain"))

    def test_those_that_cannot_start_again_fail(self):
        warm = ("train", "train.csv", *USUAL, "--set", "model.warm_start=plain", "--out", "plain", "--set")
        for model, commands in (("versioned", [self.update_of(user, "versioned", "versioned@first") for user in "ab"]),
                                ("plain", [(*warm, f"solver.epochs={epochs}") for epochs in (1, 2)])):
            with self.holding_back(model, 2):
                processes = [self.start(*command) for command in commands]
            said = "".join(process.communicate(timeout=SECONDS)[1] for process in processes)
            self.assertEqual(sorted(process.returncode for process in processes), [0, 1], said)
            self.assertIn("was replaced after it was read", said)
        self.assertTrue(self.knows("u1", "plain.unpublished"))

    def test_a_resumed_warm_start_does_not_undo_an_update(self):
        warm = ("train", "train.csv", *USUAL, "--epochs", 10**6, "--out", "plain", "--set", "model.warm_start=plain",
                "--set", "output.checkpoints=checkpoints")

        def interrupt(*words):
            process, said = self.start(*warm, *words), ""
            for line in process.stderr:
                said += line
                if "/1000000 " in line:
                    break
            process.send_signal(signal.SIGINT)
            said += process.communicate(timeout=SECONDS)[1]
            self.assertEqual(process.returncode, 4, said)
            return said

        self.run_well(*self.update_of("a", "plain"))
        interrupt()
        interrupt("--resume")
        self.run_well(*self.update_of("b", "plain"))
        done = self.call(*warm, "--resume")
        self.assertEqual(done.returncode, 1)
        self.assertIn("resuming would undo that", done.stderr)
        self.assertIn("the model that it started from has been updated", interrupt("--auto-resume"))

    def test_going_back_to_an_earlier_version_gets_a_warning(self):
        said = [self.call(*self.update_of(user, "versioned", "versioned@first")).stderr for user in "ab"]
        self.assertEqual(["is not the current version" in text for text in said], [False, True])

    @long_only
    def test_a_killed_update_loses_no_other(self):
        if not shutil.which("g++"):
            print("SKIPPED: no g++ for the library that kills at a call")
            self.skipTest("no g++")
        for model in ("plain", "versioned"):
            for call in itertools.count(1):
                other = self.start(*self.update_of(f"other{call}", model))
                faulty = os.environ | {"LD_PRELOAD": str(fault_library()), "DISK_FAULT": f"kill {call} {model}",
                                       "ASAN_OPTIONS": "verify_asan_link_order=0"}
                status = subprocess.run([PROGRAM, *self.update_of(f"victim{call}", model)], cwd=self.scratch,
                                        env=faulty, capture_output=True, timeout=SECONDS, check=False).returncode
                self.assertEqual(other.wait(SECONDS), 0)
                if status == 0:
                    break
                self.assertEqual(status, -9)
            self.assertGreater(call, 5)
            self.assertTrue(self.knows(",".join([f"victim{call}", *(f"other{k + 1}" for k in range(call))]), model))


if __name__ == "__main__":
    unittest.main()
