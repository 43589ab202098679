#!/usr/bin/env python3
"""A job on two machines whose store goes away."""
import signal
import subprocess
import unittest

from etcd_process import why_not as why_no_etcd
from launching import SECONDS
from long_runs import long_only
from two_machine_jobs import Job, TwoMachineTest

ENDLESS = ("solver.epochs=1000000", "cluster.heartbeat_ms=200", "cluster.dead_after_ms=3000", "emulation.pace=50")


class OutagesTest(TwoMachineTest):
    def test_a_rank_whose_store_is_gone_does_not_wait_to_be_killed(self):
        job = Job(self).start(*ENDLESS)
        job.await_words(0, "epoch 3/")
        job.machines.cut()
        job.launchers[1].terminate()
        self.assertNotEqual(job.launchers[1].wait(SECONDS), 0)
        self.assertIn("the rendezvous store was lost", job.said(1))

    @unittest.skipIf(why_no_etcd(), why_no_etcd())
    @long_only
    def test_a_run_outlasts_a_restart_of_etcd(self):
        job = Job(self)
        etcd = job.start_etcd()
        job.start(*ENDLESS, "security.trusted_fabric=true").await_words(0, "epoch 3/")
        etcd.terminate()
        self.assertRaises(subprocess.TimeoutExpired, job.launchers[0].wait, 4)  # longer than a rank may be silent
        self.end(etcd)
        job.start_etcd()
        self.assertRaises(subprocess.TimeoutExpired, job.launchers[0].wait, 11)  # launchers withhold blame for 10 s
        job.launchers[0].send_signal(signal.SIGTERM)
        job.expect_end(4)
        self.assertNotRegex(job.said(0) + job.said(1), "is dead|store was lost|is gone|is lost|lost the |disappeared")
        self.assertTrue((job.folder / "model.partial" / "manifest.json").exists(), job.said(0)[-3000:])

    @unittest.skipIf(why_no_etcd(), why_no_etcd())
    def test_an_etcd_that_stays_away_is_named_and_no_rank(self):
        job = Job(self)
        etcd = job.start_etcd()
        job.start(*ENDLESS, "security.trusted_fabric=true", "cluster.store_silence_ms=4000").await_words(0, "epoch 3/")
        etcd.kill()
        job.expect_end(1, r"etcd at \S+ has not responded for .*; increase cluster.store_silence_ms")
        self.assertNotIn("is dead", job.said(0) + job.said(1))


if __name__ == "__main__":
    unittest.main()
