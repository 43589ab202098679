#!/usr/bin/env python3
"""Encryption at rest: the results of plain files, nothing readable on the disk, and never a fall back."""
import random
import re
import shutil
import subprocess
import unittest

from launching import LAUNCHER, PROGRAM, SECONDS, LaunchingTest, clean_environment
from spill_test import IS_SANITIZED, THROUGH_DISK

CONFIG = """
data = {train = "data", test = "data"}
model = {defaults = "fixed", rank = 6, regularization = 0.05, biases = true}
solver = {epochs = 4, inner = "cholesky"}
compute = {backend = "cpu", threads = 1, deterministic = true}
output = {model = "model", checkpoints = "snaps", checkpoint_every = 1, checkpoint_keep = 10}
"""
KEY = ("--at-rest-key", "key")
PREPARE = ("prepare", "ratings.csv", "--split", 0.1, "--threads", 2)
PLAIN = ("data.train=plain-data", "data.test=plain-data", "output.model=plain", "output.checkpoints=plain-snaps")
FOLDERS = ("data", "model", "snaps")
HEADER_BYTES = 1536


class AtRestTest(LaunchingTest):
    def setUp(self):
        super().setUp()
        draw = random.Random(1)
        lines = (f"customer{pair // 300},{pair % 300},{draw.randrange(6)}\n"
                 for pair in draw.sample(range(1500 * 300), 20_000))
        (self.scratch / "ratings.csv").write_text("user,item,rating\n" + "".join(lines))
        (self.scratch / "run.toml").write_text(CONFIG)
        self.key = self.new_key("key")
        self.call(*PREPARE, "--out", "data", *KEY)

    def call(self, *words, status=0, ranks=0, **variables):
        launcher = [LAUNCHER, "--nproc-per-node", ranks, "--max-restarts", 0, "--"] if ranks else []
        finished = subprocess.run(list(map(str, [*launcher, PROGRAM, *words])), cwd=self.scratch, text=True,
                                  stdin=subprocess.DEVNULL, capture_output=True, timeout=SECONDS,
                                  env=clean_environment(**variables))
        self.assertEqual(finished.returncode, status, f"{words}\n{finished.stderr}")
        return finished

    def train(self, *settings, **how):
        """A setting is "table.key=value", or an option."""
        words = [word for one in settings for word in (["--set", one] if "=" in one else [one])]
        return self.call("train", "run.toml", *words, **how).stderr

    def train_plain(self, *settings):
        self.call(*PREPARE, "--out", "plain-data")
        self.train(*PLAIN, *settings)

    def new_key(self, name):
        return re.search(r"contains the key (\w+)\. .* cannot be recovered", self.call("key", "new", name).stdout)[1]

    def files(self, *folders):
        """Path -> bytes."""
        return {str(path.relative_to(self.scratch)): path.read_bytes() for folder in folders or (".",)
                for path in (self.scratch / folder).rglob("*")
                if path.is_file() and path.name not in (".lock", ".finished")}

    def factors(self, model, *key):
        shutil.rmtree(self.scratch / "exported", ignore_errors=True)
        self.call("export", model, "--output-format", "npy", "--out", "exported", *key)
        found = {name: content for name, content in self.files("exported").items() if name.endswith(".npy")}
        self.assertGreaterEqual(len(found), 2)
        return found

    def assert_encrypted(self, *folders, key=None):
        for folder in folders:
            files = {name: content for name, content in self.files(folder).items() if "current_version" not in name}
            self.assertEqual(self.call("key", "show", folder).stdout,
                             f"{folder}: {len(files)} files encrypted under the key {key or self.key}\n")
            for name, content in files.items():
                for plain in (b"customer", b"regularization", (self.scratch / "key").read_bytes().strip()):
                    self.assertFalse(plain in content, name)

    def test_a_key_is_private_and_never_overwritten(self):
        path = self.scratch / "key"
        text = path.read_text()
        self.assertEqual(path.stat().st_mode & 0o777, 0o600)
        self.assertEqual(self.call("key", "show", "key").stdout, f"key: contains the key {self.key}\n")
        self.assertNotEqual(self.new_key("other"), self.key)
        self.call("key", "new", "key", status=2)
        self.assertEqual(path.read_text(), text)
        path.chmod(0o644)
        self.assertIn("600", self.call("inspect", "data", *KEY, status=2).stderr)

    def test_results_are_those_of_plain_files_and_nothing_is_readable(self):
        self.train_plain()
        self.train("security.at_rest_key=key")
        self.assert_encrypted(*FOLDERS)
        self.assertTrue(b"customer" in b"".join(self.files("plain").values()))
        self.assertIn("NOT encrypted", self.call("key", "show", "plain").stdout)
        self.assertTrue(self.factors("model", *KEY) == self.factors("plain"))
        self.assertIn("NOT encrypted", self.call("export", "model", "--output-format", "text", "--out", "text",
                                                 *KEY).stderr)
        for command in ("recommend {} --users all --top 3 --exclude {}", "evaluate {} --data {} --metrics rmse",
                        "similar {} --items 1"):
            self.assertEqual(self.call(*command.format("model", "data").split(), *KEY).stdout,
                             self.call(*command.format("plain", "plain-data").split()).stdout)
        self.call("checkpoint", "verify", "snaps", *KEY)

    def test_a_key_comes_from_a_file_a_command_or_the_environment(self):
        self.train(CONCERTO_AT_REST_KEY="command:echo >> asked; cat key")
        self.assertEqual((self.scratch / "asked").read_text(), "\n")
        self.assert_encrypted("model", "snaps")
        for said in (self.call("inspect", "model", "--at-rest-key", "command:cat key"),
                     self.call("inspect", "model", CONCERTO_AT_REST_KEY="key")):
            self.assertIn(f"with the key {self.key}", said.stdout)

    def test_mistakes_with_a_key_write_nothing_plain_and_do_not_tell_it(self):
        secret = (self.scratch / "key").read_text().strip()
        self.assertIn("is empty", self.call(*PREPARE, "--out", "more", "--at-rest-key", "", status=2).stderr)
        self.assertIn("is empty", self.call(*PREPARE, "--out", "more", status=2, CONCERTO_AT_REST_KEY="").stderr)
        self.assertNotIn(secret, self.train("--at-rest-key", secret, status=2))
        self.train("--at-rest-key", f"command:echo {secret}", "output.report=report.json")
        self.assertNotIn(secret, (self.scratch / "report.json").read_text())
        self.call(*PREPARE, "--out", "plain-data")
        self.assertRegex(self.train(*KEY, *PLAIN), "plain-data contains .* NOT encrypted")
        self.new_key("other")
        self.assertIn("key change", self.train("--at-rest-key", "other", *PLAIN[:2], "output.checkpoints=new",
                                               status=2))

    def test_data_that_went_through_the_disk_is_encrypted(self):
        items, limit = (1_000_000, 320_000_000) if IS_SANITIZED else (200_000, 64_000_000)
        self.call(*PREPARE, "--items", items, "--out", "whole")
        self.assertIn(THROUGH_DISK,
                      self.call(*PREPARE, "--items", items, "--out", "spilled", "--memory-limit", limit, *KEY).stderr)
        self.assert_encrypted("spilled")
        for data, key in (("spilled", KEY), ("whole", ())):
            self.train(f"data.train={data}", f"data.test={data}", f"output.model=of-{data}", "solver.epochs=1",
                       f"output.checkpoints=snaps-{data}", *key)
        self.assertTrue(self.factors("of-spilled", *KEY) == self.factors("of-whole"))

    def test_ranks_read_their_part_and_resume_from_the_snapshots_of_others(self):
        self.train_plain("solver.epochs=6")
        self.train("security.at_rest_key=key", "solver.epochs=2", ranks=3)
        self.assertTrue(list(self.scratch.glob("snaps/*/part-2.bin")))
        self.assertIn("resuming from", self.train("--resume", ranks=2, CONCERTO_AT_REST_KEY="key"))
        self.assert_encrypted(*FOLDERS)
        self.assertIn("resuming from", self.train("--resume", "solver.epochs=6", *KEY))
        self.assertTrue(self.factors("model", *KEY) == self.factors("plain"))

    def test_versions_are_encrypted_and_get_no_plain_one(self):
        self.train_plain()
        self.train("output.tag=a", *KEY)
        self.train("output.tag=b", "output.checkpoints=more", "model.warm_start=model@a", *KEY)
        self.assert_encrypted("model")
        self.assertRegex(self.call("versions", "model", *KEY).stdout, r"(?s)\ba\b.*\bb\b")
        self.assertTrue(self.factors("model@a", *KEY) == self.factors("plain"))
        self.assertIn("the new files would not be",
                      self.train(*PLAIN, "output.checkpoints=none", "output.model=model", "output.tag=c", status=2))
        self.assert_encrypted("model")

    def test_a_missing_or_wrong_key_is_one_error_that_says_a_lost_key_is_final(self):
        self.train(*KEY)
        self.new_key("other")
        before = self.files()
        for command in ("inspect model", "inspect data", "recommend model --users all", "checkpoint verify snaps",
                        "evaluate model --data ratings.csv", "export model --output-format npy --out exported",
                        "train run.toml --set output.model=new --set output.checkpoints=new-snaps",
                        "key change model --to other"):
            for key in ((), ("--at-rest-key", "other")):
                with self.subTest(command=command, key=key):
                    err = self.call(*command.split(), *key, status=2).stderr
                    self.assertEqual(err.count("error"), 1, err)
                    self.assertRegex(err, f"encrypted with key {self.key}.*cannot be recovered without this key")
        self.assertTrue(self.files() == before)

    def test_nothing_falls_back_to_plain_files(self):
        self.train_plain()
        self.train(*KEY)
        before = self.files()
        self.assertIn("the new files would not be", self.call(*PREPARE, "--out", "data", status=2).stderr)
        for ranks in (0, 2):
            self.assertIn("the new files would not be",
                          self.train(*PLAIN, "output.checkpoints=none", "output.model=model", status=2, ranks=ranks))
            self.assertIn("is encrypted",
                          self.train(*PLAIN, "output.checkpoints=snaps", "--resume", status=2, ranks=ranks))
        self.train(*PLAIN, "output.checkpoints=snaps", status=2)
        self.assertIn("unencrypted factors", self.train("output.factor_log=blocks", *KEY, status=2, ranks=2))
        for source, problem in (("command:cat key; exit 3", "status 3"), ("command:true", "not a valid key"),
                                ("absent", "absent")):
            self.assertIn(problem, self.call(*PREPARE, "--out", "new", "--at-rest-key", source, status=2).stderr)
            self.assertIn(problem, self.train(*PLAIN, "output.model=new", "output.checkpoints=none", status=2,
                                              CONCERTO_AT_REST_KEY=source))
        self.assertTrue(self.files() == before)

    def test_an_altered_byte_or_a_plain_file_among_the_others_is_found(self):
        self.train_plain()
        self.train(*KEY)
        path = self.scratch / "model/item_factors.bin"
        altered = bytearray(path.read_bytes())
        altered[-100] ^= 1
        for content in (altered, (self.scratch / "plain/item_factors.bin").read_bytes()):
            path.write_bytes(content)
            self.assertRegex(self.call("recommend", "model", "--users", "all", *KEY, status=2).stderr,
                             "item_factors.bin: .*was modified")

    def test_a_change_of_the_key_writes_headers_only(self):
        self.train(*KEY)
        factors, before, other = self.factors("model", *KEY), self.files(*FOLDERS), self.new_key("other")
        for _ in range(2):
            self.call("key", "change", *FOLDERS, "--to", "other", *KEY)
        self.assert_encrypted(*FOLDERS, key=other)
        for name, content in self.files(*FOLDERS).items():
            self.assertTrue(content[HEADER_BYTES:] == before[name][HEADER_BYTES:], name)
        self.call("inspect", "model", *KEY, status=2)
        self.assertTrue(self.factors("model", "--at-rest-key", "other") == factors)
        self.assertIn("resuming from", self.train("--resume", "solver.epochs=5", "security.at_rest_key=other"))


if __name__ == "__main__":
    unittest.main()
