#!/usr/bin/env python3
"""Launchers that get SIGTERM and are replaced, as a scheduler does it, with --leave-on-sigterm and --auto-resume."""
import socket
import unittest

from elastic_jobs import ElasticJobsTest
from etcd_process import Etcd, why_not
from launching import clean_environment
from long_runs import long_only

EPOCHS = 400
SETTINGS = (f"solver.epochs={EPOCHS}", "solver.kind=als", "solver.inner=cholesky", "output.checkpoints=out/snapshots",
            "cluster.dead_after_ms=60000", "--auto-resume")


class DrainTest(ElasticJobsTest):
    def start_node(self, node, *settings):
        options = ["--nnodes", 3, "--node-rank", node, "--rendezvous", self.rendezvous, "--job", self.scratch.name,
                   "--leave-on-sigterm", "--lost-after", 4, *self.options]
        return self.start_launcher(options, *SETTINGS, *settings, environment=self.environment)

    def start_all(self, *settings):
        return [self.start_node(node, *settings) for node in range(3)]

    def use_etcd(self, *options):
        if reason := why_not():
            print(reason)
            self.skipTest(reason)
        self.etcd = Etcd()
        self.addCleanup(self.etcd.remove)
        self.rendezvous, self.environment, self.options = self.etcd.address, None, options

    def use_first_launcher(self, *options):
        holder = self.enterContext(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        self.rendezvous, self.options = f"127.0.0.1:{holder.getsockname()[1]}", options
        self.environment = clean_environment(CONCERTO_JOIN_TOKEN=self.launch("--new-join-token").stdout.strip())

    def replace(self, launchers, node):
        launchers[node].process.terminate()
        self.assertIn("the job continues without this launcher", launchers[node].await_end(143))
        launchers[node] = self.start_node(node, "emulation.pace=200")
        launchers[node].await_line("training continues with 3 workers")

    def stop_and_retry(self, launchers, signalled):
        """The retry runs at full speed. Returns the report of the stopped run."""
        for node in signalled:
            launchers[node].process.terminate()
        for launcher in launchers:
            launcher.await_end(143)
        stopped = self.read_json("report.json")
        for launcher in self.start_all():
            launcher.await_end(0)
        report = self.read_json("report.json")
        self.assertEqual(report["snapshots"]["resumed_epoch"], len(stopped["epochs"]))
        self.assertEqual([epoch["epoch"] for epoch in report["epochs"]], list(range(1, EPOCHS + 1)))
        self.assertEqual(stopped["membership"]["ranks_lost"], 0)
        self.train(0, *SETTINGS, "output.model=out/alone", "output.checkpoints=")
        self.assertTrue(self.factors() == self.factors("out/alone"))
        return stopped

    @long_only
    def test_with_etcd_each_launcher_is_replaced_in_turn_and_then_all_at_once(self):
        self.use_etcd()
        launchers = self.start_all("emulation.pace=200")
        launchers[0].await_epoch()
        for node in range(3):
            self.replace(launchers, node)
        self.assertGreaterEqual(self.stop_and_retry(launchers, range(3))["membership"]["ranks_left"], 3)
        self.assertEqual(self.etcd.keys(), [])

    def test_without_etcd_the_first_launcher_is_replaced_by_resuming(self):
        self.use_first_launcher()
        launchers = self.start_all("emulation.pace=200")
        launchers[0].await_epoch()
        for node in (2, 1, 2):
            self.replace(launchers, node)
        self.assertEqual(self.stop_and_retry(launchers, [0])["membership"]["ranks_left"], 3)

    @long_only
    def test_without_etcd_all_are_stopped_at_once(self):
        self.use_first_launcher()
        launchers = self.start_all("emulation.pace=200")
        launchers[0].await_epoch()
        self.stop_and_retry(launchers, [2, 1, 0])

    @long_only
    def test_a_job_that_needs_the_worker_is_retried(self):
        self.use_first_launcher("--min-ranks", 3)
        launchers = self.start_all("emulation.pace=200")
        launchers[0].await_epoch()
        self.assertEqual(self.stop_and_retry(launchers, [1])["membership"]["ranks_left"], 0)


if __name__ == "__main__":
    unittest.main()
