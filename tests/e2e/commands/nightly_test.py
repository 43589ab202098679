#!/usr/bin/env python3
"""Thirty nights of the cron recipe in docs/nightly.md, some of them bad: every morning the model and the lists are
right, or those of the day before, and a bad night has a status and a message."""
import json
import os
import pathlib
import random
import resource
import signal
import subprocess
import time
import unittest

from launching import children_of, is_alive
from program import PROGRAM, ProgramTest

GROUPS = 4
ITEMS = 30  # of a group
ALWAYS = {"nightly.sh", "nightly.toml", "orders.csv", "report.json", "lists.tsv", "shop.model", "shop.model.follow"}
SCRIPT = """concerto train nightly.toml --follow once --quiet --report report.json > /dev/null &&
  concerto recommend shop.model --users-file orders.csv --exclude orders.csv --fallback popular \\
    --top 20 --out lists.tsv --quiet --strict
"""
# The test set is small, so metrics vary more than those of a real shop. Nonsense has a recall of 0.2.
CONFIG = """data.train = "orders.csv"
data.split.test = 0.1
model.objective = "implicit"
output.model = "shop.model"
output.publish_if = ["entries >= 0.9 * previous", "recall@20 >= 0.8 * previous", "recall@20 > 0.4"]
"""


class Shop:
    """Users buy what is of their group, now and then something else. Orders come, are cancelled, and change places."""

    def __init__(self):
        self.draw = random.Random(8)
        self.users = 150
        self.orders = set()
        while len(self.orders) < 1800:
            self.order()

    def order(self):
        user = self.draw.randrange(self.users)
        group = user % GROUPS if self.draw.random() < 0.95 else self.draw.randrange(GROUPS)
        self.orders.add((f"u{user}", f"g{group}-{self.draw.randrange(ITEMS)}"))

    def next_day(self):
        self.users += 2
        for _ in range(120):
            self.order()
        for order in self.draw.sample(sorted(self.orders), 20):
            self.orders.remove(order)

    def table(self):
        lines = [f"{user},{item}\n" for user, item in sorted(self.orders)]
        self.draw.shuffle(lines)
        return "user,item\n" + "".join(lines)

    def nonsense(self):
        """As many orders, of which none has to do with any other."""
        return "user,item\n" + "".join(f"u{self.draw.randrange(self.users)},g{self.draw.randrange(GROUPS)}-"
                                       f"{self.draw.randrange(ITEMS)}\n" for _ in self.orders)


class NightlyTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.shop = Shop()
        self.write("nightly.toml", CONFIG)
        self.write("nightly.sh", SCRIPT)

    def start_night(self, **how):
        folder = str(pathlib.Path(PROGRAM).resolve().parent)
        environment = {**os.environ, "PATH": f"{folder}:{os.environ['PATH']}"}
        return subprocess.Popen(["sh", "nightly.sh"], cwd=self.scratch, env=environment, text=True,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **how)

    def night(self, **how):
        """Exit status of the script, and what cron would mail."""
        process = self.start_night(**how)
        mail, _ = process.communicate(timeout=120)
        return process.returncode, mail

    def ended_night(self, number, of_step=False):
        """A night in which a signal ends the command, or only its step that trains."""
        self.write("nightly.toml", CONFIG + "solver.epochs = 1000000\n")
        self.write("nightly.sh", SCRIPT.replace("once --quiet", "once"))  # which tells of epochs
        with self.start_night() as process:
            self.assertTrue(any("epoch 2/" in line for line in process.stdout))
            (follower,) = children_of(process.pid)
            (step,) = children_of(follower)
            os.kill(step if of_step else follower, number)
            mail = "".join(line for line in process.stdout if " epoch " not in line)
        while is_alive(step):  # It has closed its output.
            time.sleep(0.01)
        self.write("nightly.sh", SCRIPT)
        self.write("nightly.toml", CONFIG)
        return process.returncode, mail

    def report(self, name):
        return json.loads((self.scratch / name).read_text())

    def standing(self):
        """What other programs read."""
        return self.digests("shop.model", leave_out=()), (self.scratch / "lists.tsv").read_bytes()

    def check_lists(self):
        lists = {}
        for line in (self.scratch / "lists.tsv").read_text().splitlines():
            user, item, _ = line.split("\t")
            self.assertNotIn((user, item), self.shop.orders)
            lists.setdefault(user, []).append(item)
        own = sum(item.startswith(f"g{int(user[1:]) % GROUPS}-") for user, items in lists.items() for item in items[:5])
        self.assertGreater(own, 0.85 * sum(len(items[:5]) for items in lists.values()))
        self.assertEqual(set(lists), {user for user, _ in self.shop.orders})

    def check_model(self):
        model = json.loads(self.run_well("inspect", "shop.model", "--json"))
        report, candidate = self.report("report.json"), self.report("shop.model.follow/candidate.json")
        self.assertEqual(model["trained"], report["trained"])
        self.assertEqual(report["data"]["train_entries"], len(self.shop.orders))
        self.assertEqual(candidate["data"]["train_entries"] + candidate["data"]["test_entries"], len(self.shop.orders))
        self.assertTrue(report["final"]["published"] and candidate["final"]["published"])

    def broken_file(self):
        self.write("orders.csv", self.shop.table()[:9000] + '\nu7,"g1-\n' + "u1\n" * 50)
        return self.night()

    def wrong_exclude(self):
        self.write("other.csv", "user,item\n" + "".join(f"u{k % 90},x{k}\n" for k in range(900)))
        self.write("nightly.sh", SCRIPT.replace("--exclude orders.csv", "--exclude other.csv"))
        ended = self.night()
        self.write("nightly.sh", SCRIPT)
        (self.scratch / "other.csv").unlink()
        return ended

    def full_disk(self):
        def few_bytes():
            signal.signal(signal.SIGXFSZ, signal.SIG_IGN)  # so that writing fails, as it does on a full disk
            resource.setrlimit(resource.RLIMIT_FSIZE, (30000, 30000))
        return self.night(preexec_fn=few_bytes, restore_signals=False)

    def killed(self):
        ended = self.ended_night(signal.SIGKILL)
        half = self.scratch / ".shop.model.tmp-4711"  # as if it had been writing
        half.mkdir()
        (half / "user_factors.bin").write_bytes(b"half")
        return ended

    def nonsense(self):
        self.write("orders.csv", self.shop.nonsense())
        return self.night()

    def half_an_export(self):
        lines = self.shop.table().splitlines(keepends=True)
        self.write("orders.csv", lines[0] + "".join(sorted(lines[1:])[:len(lines) // 2]))
        return self.night()

    def other_ids(self):
        self.write("orders.csv", self.shop.table().replace("u", "K-").replace("K-ser", "user"))
        return self.night()

    def test_new_customers_of_no_taste_do_not_count_against_the_model(self):
        self.write("orders.csv", self.shop.table())
        self.assertEqual(self.night(), (0, ""))
        for user in range(150):
            self.shop.orders |= {(f"new{user}", f"g{item // ITEMS}-{item % ITEMS}")
                                 for item in self.shop.draw.sample(range(GROUPS * ITEMS), 12)}
        self.write("orders.csv", self.shop.table())
        self.assertEqual(self.night(), (0, ""))
        final = self.report("shop.model.follow/candidate.json")["final"]
        self.assertLess(final["metrics"]["recall@20"], 0.8 * final["previous"]["recall@20"])
        self.assertGreater(final["conditions"][1]["value"], 0.8 * final["previous"]["recall@20"])

    def test_thirty_nights(self):
        bad_nights = {  # night: what happens, status, what the mail says, whether the model is new
            5: (self.broken_file, 2, "orders.csv", False),
            10: (self.wrong_exclude, 2, "other.csv", True),
            14: (self.killed, 137, "Killed", False),
            16: (lambda: self.ended_night(signal.SIGKILL, of_step=True), 137, "the step test has failed", False),
            18: (self.full_disk, 1, "shop.model", False),
            20: (self.half_an_export, 3, "orders.csv: the input has shrunk", False),
            22: (self.nonsense, 3, "recall@20", False),
            24: (self.other_ids, 3, "knows no user in the test set", False),
            26: (lambda: self.ended_night(signal.SIGTERM), 4, "the model stays as it is", False),
        }
        for night in range(1, 31):
            self.shop.next_day()
            self.write("orders.csv", self.shop.table())
            if night not in bad_nights:
                status, mail = self.night()
                with self.subTest(night=night):
                    self.assertEqual((status, mail), (0, ""))
                    self.check_lists()
                    self.check_model()
                    self.assertEqual({path.name for path in self.scratch.iterdir()}, ALWAYS)
                    self.assertEqual({path.name for path in (self.scratch / "shop.model.follow").iterdir()},
                                     {"candidate", "candidate.json", "data.train.sizes", "lock", "state.json"})
                continue
            happens, expected, words, is_model_new = bad_nights[night]
            model, lists = self.standing()
            status, mail = happens()
            with self.subTest(night=night):
                self.assertEqual(status, expected, mail)
                self.assertIn(words, mail)
                self.assertEqual(self.standing()[1], lists)
                self.assertEqual(self.standing()[0] != model, is_model_new)


if __name__ == "__main__":
    unittest.main()
