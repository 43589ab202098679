#!/usr/bin/env python3
"""Thirty nights of the script in docs/nightly.md, some of them bad: every morning the model and the lists are right, or
those of the day before, and a bad night has a status and a line."""
import contextlib
import json
import os
import pathlib
import random
import re
import resource
import signal
import subprocess
import unittest

from program import PROGRAM, SOURCE, ProgramTest

GROUPS = 4
ITEMS = 30  # of a group
ALWAYS = {"nightly.sh", "nightly.toml", "nightly.lock", "nightly.log", "orders.csv", "report.json", "lists.tsv",
          "shop.model"}


def block(language):
    """The first code block of docs/nightly.md in this language."""
    return re.search(rf"```{language}\n(.*?)```", (SOURCE / "docs/nightly.md").read_text(), re.DOTALL).group(1)


def trainer_of(script):
    """The process that trains for this one, once it does."""
    for child in pathlib.Path(f"/proc/{script}/task/{script}/children").read_text().split():
        with contextlib.suppress(OSError):  # others come and go
            if b"train" in pathlib.Path(f"/proc/{child}/cmdline").read_bytes().split(b"\0"):
                return int(child)
    return None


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
        # The test part is small, so figures vary more than those of a real shop. Nonsense has a recall of 0.2.
        self.config = block("toml").replace("0.95 * previous", "0.8 * previous").replace("> 0.05", "> 0.4")
        self.assertIn('"recall@20 >= 0.8 * previous", "recall@20 > 0.4"]', self.config)
        self.write("nightly.toml", self.config)
        self.write("nightly.sh", block("sh")).chmod(0o755)

    def start_night(self, **how):
        folder = str(pathlib.Path(PROGRAM).resolve().parent)
        environment = {**os.environ, "PATH": f"{folder}:{os.environ['PATH']}"}
        return subprocess.Popen([self.scratch / "nightly.sh"], env=environment, text=True, stdin=subprocess.DEVNULL,
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE, **how)

    def night(self, **how):
        """Exit status of the script, and what cron would mail."""
        process = self.start_night(**how)
        out, err = process.communicate(timeout=120)
        self.assertEqual(out, "")
        return process.returncode, err

    def ended_night(self, number):
        """A night whose training is ended by a signal."""
        self.write("nightly.toml", self.config + "solver.epochs = 1000000\n")
        script = self.scratch / "nightly.sh"
        good = script.read_text()
        script.write_text(good.replace("train nightly.toml --quiet", "train nightly.toml"))  # which tells of epochs
        log = self.scratch / "nightly.log"
        before = log.stat().st_size
        process = self.start_night()
        trainer = None
        while process.poll() is None and trainer is None:
            trainer = trainer_of(process.pid)
        while "epoch 2/" not in log.read_text()[before:]:
            self.assertIsNone(process.poll(), log.read_text()[before:])
        os.kill(trainer, number)
        _, err = process.communicate(timeout=120)
        script.write_text(good)
        self.write("nightly.toml", self.config)
        return process.returncode, err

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
        report = json.loads((self.scratch / "report.json").read_text())
        self.assertEqual(model["trained"], report["trained"])
        self.assertEqual(report["data"]["train_entries"] + report["data"]["test_entries"], len(self.shop.orders))
        self.assertTrue(report["final"]["published"])

    def broken_file(self):
        self.write("orders.csv", self.shop.table()[:9000] + '\nu7,"g1-\n' + "u1\n" * 50)
        return self.night()

    def wrong_exclude(self):
        self.write("other.csv", "user,item\n" + "".join(f"u{k % 90},x{k}\n" for k in range(900)))
        script = self.scratch / "nightly.sh"
        good = script.read_text()
        script.write_text(good.replace("--exclude orders.csv", "--exclude other.csv"))
        ended = self.night()
        script.write_text(good)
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
        self.assertEqual(self.night(), (0, ""), (self.scratch / "nightly.log").read_text()[-2000:])
        final = json.loads((self.scratch / "report.json").read_text())["final"]
        self.assertLess(final["metrics"]["recall@20"], 0.8 * final["previous"]["recall@20"])
        self.assertGreater(final["conditions"][1]["value"], 0.8 * final["previous"]["recall@20"])

    def test_thirty_nights(self):
        bad_nights = {  # night: what happens, status, what the line says, whether the model is new
            5: (self.broken_file, 2, "orders.csv", False),
            10: (self.wrong_exclude, 2, "other.csv", True),
            14: (self.killed, 137, "Killed", False),
            18: (self.full_disk, 1, "shop.model", False),
            20: (self.half_an_export, 3, "entries >= 0.9 * previous is not satisfied", False),
            22: (self.nonsense, 3, "recall@20", False),
            24: (self.other_ids, 3, "knows no user in the test set", False),
            26: (lambda: self.ended_night(signal.SIGTERM), 4, "shop.model.partial", False),
        }
        for night in range(1, 31):
            self.shop.next_day()
            self.write("orders.csv", self.shop.table())
            if night not in bad_nights:
                status, mail = self.night()
                with self.subTest(night=night):
                    self.assertEqual((status, mail), (0, ""), (self.scratch / "nightly.log").read_text()[-2000:])
                    self.check_lists()
                    self.check_model()
                    self.assertEqual({path.name for path in self.scratch.iterdir()}, ALWAYS)
                continue
            happens, expected, words, is_model_new = bad_nights[night]
            model, lists = self.standing()
            status, mail = happens()
            with self.subTest(night=night):
                self.assertEqual(status, expected, mail)
                self.assertRegex(mail, rf"\Anightly: status {expected}: .*{re.escape(words)}.*\n\Z")
                self.assertEqual(self.standing()[1], lists)
                self.assertEqual(self.standing()[0] != model, is_model_new)


if __name__ == "__main__":
    unittest.main()
