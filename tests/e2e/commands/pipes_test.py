#!/usr/bin/env python3
"""Every input of a command can be standard input or a pipe."""
import gzip
import os
import random
import struct
import subprocess
import threading
import unittest

from program import HAS_ARROW, PROGRAM, SECONDS, ProgramTest

SETTINGS = ("--objective", "implicit", "--factors", 4, "--threads", 1)


class PipesTest(ProgramTest):
    def setUp(self):
        super().setUp()
        draw = random.Random(1)
        pairs = "".join(f"{user},{item}\n" for user in range(60) for item in draw.sample(range(30), 8))
        self.write("log.csv", "user,item\n" + pairs)
        self.write("test.csv", "user,item\n" + "".join(f"{user},{user % 30}\n" for user in range(60)))
        self.write("catalog.csv", "item,kind\n" + "".join(f"{item},k{item % 3}\n" for item in range(32)))
        self.write("ids.txt", "3\n4\n5\n")
        self.run_well("train", "log.csv", *SETTINGS, "--out", "model")

    def piped(self, content, *arguments):
        finished = subprocess.run([PROGRAM, *map(str, arguments)], cwd=self.scratch, input=content,
                                  capture_output=True, timeout=SECONDS, check=False)
        self.assertEqual(finished.returncode, 0, finished.stderr)
        return finished.stdout.decode()

    def lists(self, model):
        return self.run_well("recommend", model, "--users", "all", "--include-seen")

    def expect_same_model(self, name, *arguments, content=None):
        """The command writes the same model if it reads the file `name` from standard input."""
        self.run_well(*arguments, "--out", "from_file")
        self.piped(content or (self.scratch / name).read_bytes(),
                   *("-" if word == name else word for word in arguments), "--out", "from_pipe")
        self.assertEqual(self.lists("from_pipe"), self.lists("from_file"))

    def test_a_follower_refuses_pipes(self):
        os.mkfifo(self.scratch / "fifo")
        for inputs in (("fifo",), ("log.csv", "--item-features", "fifo")):
            finished = self.call("train", *inputs, *SETTINGS, "--out", "followed", "--follow", "once")
            self.assertEqual(finished.returncode, 2)
            self.assertIn("pass a file instead of a pipe", finished.stderr)

    def test_a_pipe_is_copied_only_to_the_temporary_folder(self):
        finished = subprocess.run([PROGRAM, "inspect", "-"], cwd=self.scratch, input="1,2\n", capture_output=True,
                                  text=True, timeout=SECONDS, check=False, env={**os.environ, "TMPDIR": "absent"})
        self.assertIn("TMPDIR", finished.stderr)
        self.assertNotEqual(finished.returncode, 0)

    def test_inputs_of_training_and_updates(self):
        train = ("train", "log.csv", *SETTINGS, "--test", "test.csv", "--item-features", "catalog.csv")
        for name in ("log.csv", "test.csv", "catalog.csv"):
            with self.subTest(name):
                self.expect_same_model(name, *train)
        self.expect_same_model("log.csv", *train, content=gzip.compress((self.scratch / "log.csv").read_bytes()))
        for name in ("test.csv", "log.csv"):
            self.expect_same_model(name, "update", "model", "test.csv", "--history", "log.csv")

    def test_a_matrix_of_features(self):
        header = "{'descr': '<f4', 'fortran_order': False, 'shape': (30, 2), }".ljust(117) + "\n"
        (self.scratch / "items.npy").write_bytes(b"\x93NUMPY\1\0" + struct.pack("<H", len(header)) + header.encode() +
                                                 struct.pack("<60f", *range(60)))
        self.expect_same_model("items.npy", "train", "log.csv", *SETTINGS, "--item-features", "items.npy")

    def test_inputs_of_queries(self):
        everyone = ("recommend", "model", "--users", "all", "--include-seen")
        for name, words in (("ids.txt", ("recommend", "model", "--include-seen", "--users-file")),
                            ("ids.txt", (*everyone, "--items-file")),
                            ("catalog.csv", (*everyone, "--where", "kind=k1", "--catalog")),
                            ("test.csv", ("recommend", "model", "--history")),
                            ("log.csv", ("recommend", "model", "--users", "all", "--exclude")),
                            ("log.csv", ("inspect", "--json"))):
            with self.subTest(words):
                self.assertEqual(self.piped((self.scratch / name).read_bytes(), *words, "-"),
                                 self.run_well(*words, name))

    def test_one_pipe_serves_several_inputs_under_any_name(self):
        self.assertEqual(self.piped((self.scratch / "log.csv").read_bytes(), "recommend", "model", "--users-file", "-",
                                    "--exclude", "/dev/stdin"),
                         self.run_well("recommend", "model", "--users-file", "log.csv", "--exclude", "log.csv"))

    def test_a_named_pipe(self):
        os.mkfifo(self.scratch / "pipe")
        threading.Thread(target=self.write, args=("pipe", (self.scratch / "log.csv").read_text()), daemon=True).start()
        self.run_well("train", "pipe", *SETTINGS, "--set", "output.keep_seen=false", "--out", "from_pipe")
        self.assertEqual(self.lists("from_pipe"), self.lists("model"))
        self.assertIn("pass a file", self.call("explain", "from_pipe", "--user", 1, "--item", 2).stderr)

    @unittest.skipUnless(HAS_ARROW, "needs Parquet")
    def test_imported_factors(self):
        self.run_well("export", "model", "--out", "factors.parquet")
        self.expect_same_model("factors.parquet", "import", "factors.parquet")

    def test_a_worker_refuses_a_pipe(self):
        os.mkfifo(self.scratch / "pipe")
        finished = subprocess.run([PROGRAM, "inspect", "pipe"], cwd=self.scratch, text=True, capture_output=True,
                                  env=os.environ | {"CONCERTO_RANK": "0"}, timeout=SECONDS, check=False)
        self.assertIn("only commands outside jobs read pipes", finished.stderr)

    def test_errors_name_the_line_of_the_pipe(self):
        finished = subprocess.run([PROGRAM, "inspect", "-"], input="user,item\n1,2\n3,4\n5\n6,7\n", text=True,
                                  capture_output=True, timeout=SECONDS, check=False)
        self.assertIn("-:4: expected 2 fields", finished.stderr)


if __name__ == "__main__":
    unittest.main()
