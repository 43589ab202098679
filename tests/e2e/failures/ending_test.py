#!/usr/bin/env python3
"""A rank is lost while the model and the report are written: the run ends as if it had not been.

With CONCERTO_EVERY_CALL=1 it is lost at every call that changes the disk, else after each rename.
"""
import contextlib
import fcntl
import os
import re
import shutil
import signal
import unittest

from elastic_jobs import ElasticJobsTest

IS_LONG = bool(os.environ.get("CONCERTO_EVERY_CALL"))
SHORT = ("solver.epochs=2", "compute.deterministic=true", "output.report=out/report.json")
BETTER = 'output.publish_if=["rmse < previous"]'  # which no model is than itself


class EndingTest(ElasticJobsTest):
    def setUp(self):
        super().setUp()
        self.out = self.scratch / "out"
        self.train(0, "solver.epochs=1", "model.regularization=100", "output.model=old")

    def start_faulty(self, faults, *settings):
        """One rank more than have a fault, which is "KIND N" by rank."""
        shutil.rmtree(self.out)
        shutil.copytree(self.scratch / "old", self.out / "model")
        script = self.with_faults({rank: f"{fault} out/" for rank, fault in faults.items()}) + 'exec "$@"'
        return self.start_job(len(faults) + 1, *SHORT, *settings, options=("--max-restarts", 0, "--min-ranks", 1),
                              script=script)

    def outcome(self):
        """All names below out/, the bytes of all that tell no time, and the report's verdict."""
        files = {str(path.relative_to(self.out)): path.is_file() and path.suffix != ".json" and hash(path.read_bytes())
                 for path in self.out.rglob("*")}
        final = self.read_json("out/report.json")["final"]
        return files, {key: final.get(key) for key in ("published", "model", "conditions", "previous", "reasons")}

    def trace(self, *settings, status=0):
        """The first member's calls in an undisturbed run, and what comes of it."""
        err = self.start_faulty({0: "trace 1"}, *settings).await_end(status)
        return re.findall(r"disk fault: (.*)", err), self.outcome()

    @staticmethod
    def renames(calls):
        return [n for n, call in enumerate(calls, 1) if call.startswith("rename") and "token" not in call]

    def check(self, job, expected, status=0, lost=1):
        job.await_end(status)
        self.assertEqual(self.outcome(), expected, job.digest())
        self.assertEqual(self.read_json("out/report.json")["membership"]["ranks_lost"], lost, job.digest())

    def kill_the_first_everywhere(self, *settings):
        calls, expected = self.trace(*settings)
        renames = self.renames(calls)
        self.assertGreaterEqual(len(renames), 2)
        points = {renames[0], *(n + 1 for n in renames)}
        for n, call in enumerate(calls, 1):
            if IS_LONG or n in points:
                with self.subTest(n=n, call=call):
                    self.check(self.start_faulty({0: f"kill {n}"}, *settings), expected)

    def test_a_plain_model(self):
        self.kill_the_first_everywhere(BETTER)

    def test_a_version(self):
        self.kill_the_first_everywhere(BETTER, "output.tag=new")

    def test_a_refused_version_and_other_losses_than_one_of_the_first(self):
        settings = ('output.publish_if=["rmse >= 100"]', "output.tag=new")
        calls, expected = self.trace(*settings, status=3)
        self.check(self.start_faulty({0: f"kill {len(calls)}"}, *settings), expected, status=3)
        self.check(self.start_faulty({1: "kill 1"}, *settings), expected, status=3)
        self.check(self.start_faulty({0: "kill 3", 1: "kill 2"}, *settings), expected, status=3, lost=2)

    def test_what_another_run_is_writing_stays(self):
        calls, _ = self.trace()
        staged = self.out / ".model.tmp-1"
        job = self.start_faulty({0: f"stop {self.renames(calls)[0]}"}, "cluster.dead_after_ms=50000")
        job.await_line("disk fault")
        with staged.open("w") as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            self.signal_rank(0)
            job.await_end(0)
        self.assertEqual(self.outputs(), [staged.name, "model", "report.json"])

    def test_a_frozen_first_member_keeps_nobody_waiting(self):
        settings = (BETTER, "output.tag=new")
        calls, expected = self.trace(*settings)
        for n in self.renames(calls):
            if IS_LONG or "incoming" in calls[n - 1]:
                with self.subTest(call=calls[n - 1]):
                    job = self.start_faulty({0: f"stop {n}"}, *settings)
                    job.await_line("the model is written")
                    job.await_line("rank 0 is lost", since=0)
                    with contextlib.suppress(ProcessLookupError):  # its launcher may have ended it
                        self.signal_rank(0, signal.SIGCONT)
                    self.check(job, expected)


if __name__ == "__main__":
    unittest.main()
