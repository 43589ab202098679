#!/usr/bin/env python3
"""One launcher and the ranks that it loses, up to its limits; and launchers that join it."""
import unittest

from elastic_jobs import ElasticJobsTest

PACED = ("emulation.pace=10", "cluster.dead_after_ms=60000")


class RestartsTest(ElasticJobsTest):
    def test_restarts_then_fewer_ranks_then_the_end(self):
        job = self.start_job(3, *PACED, options=["--max-restarts", 1, "--min-ranks", 2])
        job.await_epoch()
        self.signal_rank(1)
        job.await_line("rank 1 has joined")
        self.signal_rank(2)
        job.await_line(r"rank 2 .*SIGKILL\); the job continues without it")
        self.signal_rank(1)
        said = job.await_end(137)
        self.assertIn("restarting it (restart 1 of 1)", said)
        self.assertRegex(said, r"error: rank 1 .*SIGKILL.*\(--max-restarts 1\).*\(--min-ranks 2\)")
        self.assert_gone(*self.await_files("pid.0.1", "pid.1.2"))
        self.assertFalse((self.scratch / "pid.2.2").exists())

    def test_a_life_on_its_way_in_is_started_again_and_ended_quietly(self):
        job = self.start_job(2, *PACED, script='[ -z "$CONCERTO_JOINS" ] || exec sleep 1000; exec "$@"')
        job.await_epoch()
        self.signal_rank(0)
        self.signal_rank("0.2")
        third = self.await_files("pid.0.3")
        job.await_line(r"\[rank 1\].*epoch \d+/")
        self.assertNotRegex(job.stop(), ": error: (?!interrupted by SIGTERM)")
        self.assert_gone(*third)
        self.assertEqual(self.read_json("report.json")["membership"]["ranks_lost"], 1)

    def test_ranks_that_are_killed_or_stopped_when_the_run_is_done_leave_it_its_status(self):
        script = '"$@"; [ $CONCERTO_RANK = 0 ] && kill -STOP $$; kill -KILL $$'
        said = self.start_job(2, "solver.epochs=2", 'output.publish_if=["rmse >= 100"]', script=script).await_end(3)
        self.assertIn("rank 0 is still suspended after the run has finished; killing it", said)
        self.assert_gone(*self.await_files("pid.0", "pid.1"))

    def test_a_crash_after_the_run_is_named(self):
        said = self.start_job(2, "solver.epochs=2", script='"$@"; kill -KILL $$').await_end(0)
        self.assertRegex(said, r"warning: rank 1 .*SIGKILL\) after the run had finished")

    def test_launchers_join_fail_alone_and_leave(self):
        job = self.start_job(2, *PACED, options=["--max-ranks", 3])
        job.await_epoch()
        by_name = ["--join", "--job", self.scratch.name]
        self.assertIn("--max-ranks 3", self.join(*PACED, ranks=2).await_end(2))
        self.assertRegex(self.start_launcher(by_name, script="exit 7").await_end(7), "error: .*rank 2 .*status 7")
        late = self.start_launcher(by_name, *PACED)
        job.await_line("rank 2 has joined")
        self.signal_rank(2)
        job.await_line("rank 2 has joined")
        self.control("leave", 2)
        self.assertIn("the job continues without this launcher", late.await_end(0))
        self.assertNotIn("the launcher of node", job.stop())

    def test_a_signal_takes_joined_ranks_out_unless_the_job_needs_them(self):
        job = self.start_job(2, *PACED, options=["--min-ranks", 2])
        job.await_epoch()
        late = self.join(*PACED, ranks=2)
        job.await_line("training continues with 4 workers")
        self.assertIn("the job continues without this launcher", late.stop(0))
        needed = self.join(*PACED)
        needed.await_line("training continues with 3 workers")
        self.control("leave", 1)
        self.assertRegex(needed.stop(), "rank 2 cannot leave, so the job stops: .*--min-ranks")
        self.assertIn("this stops the whole job", job.await_end(4))

    def test_the_limits_are_checked(self):
        for option, value in (("--min-ranks", 3), ("--min-ranks", 0), ("--max-ranks", 1), ("--max-restarts", -1)):
            finished = self.launch_shell(2, "true", option, value)
            self.assertEqual(finished.returncode, 2)
            self.assertRegex(finished.stderr, rf"\Aconcerto-launch: error: .*{option}: must be .*\n\Z")


if __name__ == "__main__":
    unittest.main()
