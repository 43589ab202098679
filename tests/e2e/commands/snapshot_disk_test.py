#!/usr/bin/env python3
"""Snapshots on a disk that fails, under a process that is killed at each call, and `concerto checkpoint`."""
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest

from long_runs import long_only
from program import PROGRAM, SECONDS, SOURCE, ProgramTest

sys.path.insert(0, str(SOURCE / "bench/end_to_end"))

from damage_trials import FIRST, SECOND, SNAPSHOTS, THIRD, Scene, compile_faults


class SnapshotDiskTest(ProgramTest):
    @classmethod
    def setUpClass(cls):
        if not shutil.which("g++"):
            print("SKIPPED: no g++ for the library that makes a disk fail")
            raise unittest.SkipTest("no g++")
        scratch = tempfile.TemporaryDirectory(prefix="concerto_e2e_")
        cls.addClassCleanup(scratch.cleanup)
        folder = pathlib.Path(scratch.name)
        cls.scene = Scene(pathlib.Path(PROGRAM), compile_faults(folder), folder, ranks=1)
        cls.calls = cls.scene.calls(SNAPSHOTS)
        cls.points = range(1, len(cls.calls) + 1)

    def setUp(self):
        self.scene.reset()
        self.scratch = self.scene.work

    def answer(self, command, *name):
        return json.loads(self.run_well("checkpoint", command, SNAPSHOTS, *name, "--json"))

    def refused(self, words, *arguments):
        finished = self.call(*arguments)
        self.assertEqual(finished.returncode, 2, finished.stderr)
        self.assertIn(words, finished.stderr.splitlines()[-1])

    def test_everything_is_durable_before_what_rests_on_it(self):
        steps = [re.sub(r" \d+$", " TURN", re.sub(r" .*/", " ", call)) for call in self.calls]
        steps = steps[:next(n for n, step in enumerate(steps) if ".finished" in step)]
        self.assertEqual([step for step in steps if step.startswith(("fsync", "rename"))],
                         ["fsync part-0.bin", "rename draft-0", "fsync manifest.bin", "fsync TURN", "rename TURN",
                          f"fsync {SNAPSHOTS}", f"rename {FIRST}", f"fsync {SNAPSHOTS}"])

    def test_a_kill_at_every_call(self):
        self.assertEqual({self.scene.kill(SNAPSHOTS, call) for call in self.points},
                         {"the snapshot before", "the new snapshot"})

    def test_a_full_or_failing_disk_costs_a_snapshot_and_not_the_run(self):
        for error, points in (("enospc", self.points[1::2]), ("eio", self.points[2::2])):
            self.assertEqual({self.scene.fail(error, call) for call in points},
                             {"a warning, and the snapshot before", "the new snapshot"})

    def test_a_disk_that_is_full_at_the_start_ends_the_run(self):
        finished = self.scene.call("train ../run.toml --resume", f"enospc 1 {SNAPSHOTS}")
        self.assertEqual(finished.returncode, 1, finished.stderr)
        self.assertIn(f"{SNAPSHOTS}: cannot write: No space left on device", finished.stderr)

    def test_one_of_two_writers_fails_once(self):
        shutil.rmtree(self.scratch / SNAPSHOTS)
        finished = self.scene.run_well("train ../run.toml", "eio 1 part-1.bin", ranks=2)
        self.assertIn("rank 1 could not write its part", finished.stdout + finished.stderr)
        self.assertEqual([(one["name"], one["parts"]) for one in self.answer("verify")["snapshots"]],
                         [("000002-epoch-3", 2), ("000001-epoch-2", 2)])

    def test_a_snapshot_that_cannot_be_read_gives_way(self):
        self.assertIn("cannot read: Input/output error", self.scene.resume(FIRST, f"unreadable 1 {SECOND}").stderr)

    @long_only
    def test_the_script_of_damage(self):
        subprocess.run([sys.executable, SOURCE / "bench/damage", "--tries", "24", "--out", "result.json", "--programs",
                        pathlib.Path(PROGRAM).parent], cwd=self.scratch, check=True, timeout=SECONDS)
        result = json.loads((self.scratch / "result.json").read_text())
        self.assertEqual((sum(result["outcomes"].values()), result["wrong"]), (24, []))

    def test_list_show_and_verify(self):
        self.assertRegex(self.run_well("checkpoint", "list", SNAPSHOTS), f"{SECOND} .* used by --resume\n{FIRST} ")
        self.assertRegex(self.run_well("checkpoint", "show", SNAPSHOTS), r"(?s)epoch +2\n.*model.rank +5\n")
        shown = self.answer("show", 1)
        self.assertEqual((shown["name"], shown["epoch"], shown["config"]["model"]["rank"]), (FIRST, 1, 5))
        self.assertEqual(shown["bytes"], sum(4 * table["rows"] * table["width"] for table in shown["tables"]))
        part = self.scratch / SNAPSHOTS / SECOND / "part-0.bin"
        part.write_bytes(part.read_bytes()[::-1])
        finished = self.call("checkpoint", "verify", SNAPSHOTS)
        self.assertEqual(finished.returncode, 2)
        self.assertRegex(finished.stdout, f"{SECOND} +corrupt: .*part-0.bin: rows 0 to .*\n{FIRST} +intact\n")
        os.truncate(part, 3)
        self.assertEqual(self.answer("list")["resume"], FIRST)
        self.refused("has 3 bytes instead of", "checkpoint", "show", SNAPSHOTS, SECOND)
        self.refused(f"no checkpoint named 9 (available: {SECOND}, {FIRST})", "checkpoint", "rollback", SNAPSHOTS, 9)
        self.refused("not a directory", "checkpoint", "list", "absent")
        self.refused("is a single checkpoint", "checkpoint", "verify", f"{SNAPSHOTS}/{FIRST}")
        self.refused("contains no checkpoints", "checkpoint", "verify", ".")

    def test_a_rollback_has_happened_or_has_not(self):
        self.run_well("train", "../run.toml", "--resume", "--set", "output.checkpoint_keep=3")
        for call, taken in enumerate((THIRD, THIRD, THIRD, FIRST), 1):
            shutil.copytree(self.scratch / SNAPSHOTS, self.scratch / f"copy.{call}")
            killed = self.scene.call(f"checkpoint rollback copy.{call} 1", f"kill {call} copy.")
            self.assertEqual(killed.returncode, -signal.SIGKILL)
            self.assertEqual(json.loads(self.run_well("checkpoint", "verify", f"copy.{call}", "--json"))["resume"],
                             taken)
        self.assertEqual(self.answer("rollback", 1), {"resume": FIRST, "set_aside": [SECOND, THIRD]})
        self.scene.resume(FIRST)
        self.assertEqual([one["name"] for one in self.answer("list")["snapshots"] if one["set_aside"]], [THIRD, SECOND])

    def test_the_folder_of_a_running_job_is_only_read(self):
        train = ("train", "../run.toml", "--set", "output.checkpoints=live", "--set", "solver.epochs=1000000",
                 "--set", "output.checkpoint_keep=1000000")
        running = self.start(*train)
        self.assertTrue(any(f"{FIRST} is written" in line for line in running.stderr))
        running.send_signal(signal.SIGSTOP)
        self.refused("a running job is writing checkpoints", "checkpoint", "rollback", "live", 1)
        self.refused("another run is writing checkpoints", *train, "--resume")
        self.run_well("checkpoint", "verify", "live", 1)


if __name__ == "__main__":
    unittest.main()
