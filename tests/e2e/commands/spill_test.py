#!/usr/bin/env python3
"""Little memory: `prepare` goes through the disk and leaves nothing there, and refusals name what would fit."""
import pathlib
import random
import re
import resource
import signal
import subprocess
import time
import unittest

from long_runs import long_only
from program import PROGRAM, SECONDS, ProgramTest

THROUGH_DISK = "spilled to disk"
IS_SANITIZED = re.search(rb"__[at]san_init", pathlib.Path(PROGRAM).read_bytes()) is not None
unsanitized = unittest.skipIf(IS_SANITIZED, "SKIPPED: sanitizers have memory of their own")


def lines(count, seed, repeats=True):
    draw = random.Random(seed)
    pairs = (draw.choices if repeats else draw.sample)(range(3000 * 500), k=count)
    return "".join(f"u{pair // 500},{pair % 500},{draw.randrange(6)},{draw.randrange(10**9, 10**9 + 99)}\n"
                   for pair in pairs)


class SpillTest(ProgramTest):
    HEADER = "user,item,rating,timestamp\n"
    # Declared rows count against the way in memory, and so a small file is spilled under a limit with room to spare.
    PREPARE = ("prepare", "train.csv", "--threads", 2, "--items", 1_000_000 if IS_SANITIZED else 200_000)
    LIMIT = ("--memory-limit", 320_000_000 if IS_SANITIZED else 64_000_000)

    def expect_same(self, *options):
        whole = self.call(*self.PREPARE, "--out", "out", *options)
        expected = self.digests("out")
        before = self.names()
        spilled = self.call(*self.PREPARE, "--out", "out", *options, *self.LIMIT)
        self.assertEqual(spilled.returncode, 0, spilled.stderr)
        self.assertIn(THROUGH_DISK, spilled.stderr)
        self.assertNotIn(THROUGH_DISK, whole.stderr)
        self.assertEqual(self.digests("out"), expected)
        self.assertEqual(self.names(), before)
        self.assertEqual(spilled.stdout, whole.stdout)
        said = [sorted(line.split(" ", 1)[1] for line in run.stderr.splitlines()[1:]) for run in (spilled, whole)]
        self.assertEqual(*said)

    def test_bytes_and_words_are_those_of_memory(self):
        self.write("train.csv", self.HEADER + lines(20_000, 1))
        self.write("test.csv", self.HEADER + lines(5_000, 2))
        self.run_well(*self.PREPARE, "--test", "test.csv", "--out", "earlier")
        for options in (["--test", "test.csv"], ["--test", "earlier", "--implicit"],
                        ["--min-value", 2, "--split", 0.2, "--split-by", "last"],
                        ["--implicit", "--values", "weight", "--keep-times", "--split", 0.2, "--min-count", 35]):
            with self.subTest(options):
                self.expect_same(*options)

    def test_times_that_cannot_be_read_matter_only_where_pairs_repeat(self):
        odd = "v,1,1,NULL\nw,1,1,03/04/2021\n"
        self.write("train.csv", self.HEADER + lines(20_000, 1, False) + odd)
        self.expect_same()
        self.write("train.csv", self.HEADER + lines(20_000, 1, True) + odd)
        self.assertIn("03/04/2021 is ambiguous", self.call(*self.PREPARE, "--out", "refused").stderr)

    def test_a_full_disk_leaves_what_was_there(self):
        self.write("train.csv", self.HEADER + lines(20_000, 1))
        self.run_well(*self.PREPARE, "--out", "out", "--implicit")
        before = self.names(), self.digests("out")
        for room, words in ((10_000, "do not fit in memory.*free up space"), (500_000, "items.ids: cannot write")):
            def limit_files(room=room):
                signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
                resource.setrlimit(resource.RLIMIT_FSIZE, (room, room))

            finished = subprocess.run([PROGRAM, *map(str, self.PREPARE + self.LIMIT), "--out", "out"], cwd=self.scratch,
                                      text=True, capture_output=True, timeout=SECONDS, preexec_fn=limit_files)
            self.assertEqual(finished.returncode, 1, finished.stderr)
            self.assertRegex(finished.stderr, words)
            self.assertEqual((self.names(), self.digests("out")), before)

    def test_signals_leave_nothing(self):
        part = self.write("part", lines(20_000, 1) * 10)
        (self.scratch / "train.csv").mkdir()
        for number in range(500):  # far more than is read before a signal arrives
            (self.scratch / "train.csv" / f"part-{number:05}").hardlink_to(part)
        before = self.names()
        for number, status in ((signal.SIGINT, 130), (signal.SIGKILL, -signal.SIGKILL)):
            process = self.start(*self.PREPARE, *self.LIMIT, "--out", "out")
            self.assertIn(THROUGH_DISK, process.stderr.readline())
            process.send_signal(number)
            self.assertEqual(process.wait(SECONDS), status)
            self.assertEqual(self.names(), before)

    @unsanitized
    def test_text_of_twice_the_limit_that_is_named_stays_within_it(self):
        # The limit includes the libraries, so the text must be long enough for a system with large ones.
        self.write("train.csv", self.HEADER + lines(50_000, 1) * 96)
        self.expect_named_limit_holds(r"3\d\d\d")

    @unsanitized
    @long_only
    def test_ids_of_twice_the_limit_that_is_named_stay_within_it(self):
        rows = (f"u{user * 7919:0260},{user % 9},1,1\n" for user in range(400_000))
        self.write("train.csv", self.HEADER + "".join(rows))
        self.expect_named_limit_holds(r"4000\d\d")

    def expect_named_limit_holds(self, ids):
        command = ("prepare", "train.csv", "--threads", 2, "--duplicates", "keep", "--out", "out", "--memory-limit")
        refused = self.call(*command, 1000)
        self.assertEqual(refused.returncode, 2)
        limit = int(re.search(rf"about {ids} users and items.*--memory-limit to at least (\d+)", refused.stderr)[1])
        self.assertLess(2 * limit, (self.scratch / "train.csv").stat().st_size)
        self.expect_peak_within(self.start(*command, limit), limit)

    def expect_peak_within(self, process, limit):
        process.stderr.readline()
        peak = 0  # what wait4 tells has the memory of this process in it
        deadline = time.monotonic() + SECONDS
        while found := re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{process.pid}/status").read_text()):
            peak = int(found[1]) * 1024
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.01)
        self.assertEqual(process.wait(SECONDS), 0, process.stderr.read())
        self.assertTrue(0 < peak <= limit, peak)

    @unsanitized
    def test_many_declared_rows_that_fit_are_not_refused(self):
        self.write("train.csv", self.HEADER + lines(2_000, 1))
        self.run_well("prepare", "train.csv", "--items", 2_000_000, "--memory-limit", 150_000_000, "--out", "out")

    @unsanitized
    def test_training_names_the_rank_and_the_limit_that_fit(self):
        self.write("train.csv", self.HEADER + lines(2_000, 1))
        self.write("run.toml",
                   'data = {train = "train.csv", items = 100000}\nsolver.epochs = 1\noutput.model = "model"\n'
                   'model.objective = "explicit"\ncompute = {backend = "cpu", threads = 2}\n')

        def train(rank, limit):
            return self.call("train", "run.toml", "--set", f"model.rank={rank}",
                             "--set", f"compute.memory_limit_bytes={limit}")

        refused = train(96, 70_000_000)
        self.assertEqual(refused.returncode, 2)
        rank, limit = re.search(r"lower model.rank to (\d+) or raise \S+ to at least (\d+)", refused.stderr).groups()
        self.assertEqual(train(rank, 70_000_000).returncode, 0)
        self.assertEqual(train(96, limit).returncode, 0)

    @unsanitized
    def test_training_with_recency_stays_within_the_limit_that_is_named(self):
        rows = (f"{user},{(user + k * k) % 300},1,{10**9 + user + k}\n" for user in range(150_000) for k in range(3))
        self.write("train.csv", self.HEADER + "".join(rows))
        command = ("train", "train.csv", "--objective", "implicit", "--epochs", 1, "--threads", 1, "--out", "model",
                   "--set", "model.recency=1", "--set")
        refused = self.call(*command, "compute.memory_limit_bytes=80000000")
        limit = int(re.search(r"training 150000 users.* to at least (\d+)", refused.stderr)[1])
        self.expect_peak_within(self.start(*command, f"compute.memory_limit_bytes={limit}"), limit)


if __name__ == "__main__":
    unittest.main()
