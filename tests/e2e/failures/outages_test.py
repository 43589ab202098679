#!/usr/bin/env python3
"""A job on two machines, which are network namespaces, behind a firewall and with a store that goes away."""
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import unittest

from etcd_process import why_not as why_no_etcd
from launching import LAUNCHER, PROGRAM, SECONDS, LaunchingTest, clean_environment

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from two_machines import TwoMachines, obstacle

# Limits that no test may wait for are ten minutes.
CONFIG = """
data.train = "synthetic/train.txt"
model.rank = 4
solver = { kind = "als", epochs = 2 }
compute = { backend = "cpu", threads = 1 }
cluster = { network_interface = "link0", meet_limit_ms = 600000, operation_limit_ms = 600000 }
output.model = "model"
"""
ENDLESS = ("solver.epochs=1000000", "cluster.heartbeat_ms=200", "cluster.dead_after_ms=3000", "emulation.pace=50")
WHY_NOT = obstacle() or ("" if shutil.which("nft") else "a firewall needs the program nft (nftables)")


class Job:
    """Two launchers on two machines of their own, with what they say in files."""

    def __init__(self, test):
        self.test = test
        self.machines = TwoMachines()
        test.addCleanup(self.machines.close)
        self.folder = test.scratch / self.machines.names[0]
        self.folder.mkdir()
        (self.folder / "synthetic").symlink_to(test.scratch / "synthetic")
        (self.folder / "run.toml").write_text(CONFIG)
        self.meeting = ["--rendezvous", f"{self.machines.addresses[0]}:29400", "--join-file", "join"]
        self.launchers = []

    def spawn(self, machine, log, *command):
        with open(self.folder / log, "w") as out:
            process = subprocess.Popen([*self.machines.within(machine), *map(str, command)], cwd=self.folder,
                                       stdin=subprocess.DEVNULL, stdout=out, stderr=out, env=clean_environment())
        self.test.addCleanup(self.test.end, process)
        return process

    def start(self, *settings, ranks=1):
        train = [PROGRAM, "train", "run.toml", *(word for setting in settings for word in ("--set", setting))]
        self.launchers = [
            self.spawn(machine, f"{machine}.log", LAUNCHER, "--nnodes", 2, "--node-rank", machine, *self.meeting,
                       "--nproc-per-node", ranks, "--grace", 600, "--", *train) for machine in (0, 1)]
        return self

    def start_etcd(self):
        """On machine 0, with what it held before."""
        url = f"http://{self.machines.addresses[0]}:2379"
        self.meeting = ["--rendezvous", url.replace("http", "etcd"), "--job", "night", "--trusted-fabric"]
        etcd = self.spawn(0, "etcd.log", "etcd", "--data-dir", "etcd", "--listen-client-urls", url,
                          "--advertise-client-urls", url, "--heartbeat-interval", 50, "--election-timeout", 250)
        self.await_words("etcd", "ready to serve client requests")
        return etcd

    def said(self, who):
        return (self.folder / f"{who}.log").read_text()

    def await_words(self, who, pattern):
        def is_said():
            is_over = any(launcher.poll() is not None for launcher in self.launchers)
            found = re.search(pattern, self.said(who))
            if is_over and not found:
                self.test.fail(self.said(0)[-2000:] + self.said(1)[-2000:])
            return found
        self.test.await_that(is_said, pattern)

    def expect_end(self, status, pattern=""):
        for machine, launcher in enumerate(self.launchers):
            self.test.assertEqual(launcher.wait(SECONDS), status, self.said(machine)[-3000:])
            if pattern:
                self.test.assertRegex(self.said(machine)[-3000:], pattern)


@unittest.skipIf(WHY_NOT, f"SKIPPED: {WHY_NOT}")
class OutagesTest(LaunchingTest):
    def setUp(self):
        super().setUp()
        subprocess.run([PROGRAM, "synth", "--users", "300", "--items", "200", "--entries", "4000", "--out",
                        "synthetic"], cwd=self.scratch, check=True, capture_output=True, env=clean_environment())

    def behind_firewall(self, ports):
        job = Job(self)
        job.machines.open_only(ports)
        job.meeting += ["--lost-after", 600]
        return job

    def test_ranks_need_no_more_ports_than_the_manual_says(self):
        for setting, each in (("cluster.collectives=gloo", 2), ("cluster.collectives=channel", 1),
                              ("replication.level=eventual", 3)):
            with self.subTest(setting):
                ports = f"29400-{29400 + 2 * each}"  # and the launcher's
                self.behind_firewall(ports).start(setting, f"cluster.ports={ports}", ranks=2).expect_end(0)

    def test_too_few_ports(self):
        Job(self).start("cluster.ports=29401-29401").expect_end(
            1, "cluster.ports: no free port in the range 29401-29401")

    def test_a_port_that_cannot_be_reached_is_named_with_its_machine(self):
        ranged = "cluster.ports=29400-29499"
        cases = (("29400", [], r"\d+: no answer; if there is a firewall, .* cluster.ports"),
                 ("29400, 29499", [ranged], r"29498: no answer; all ports in cluster.ports \(29400-29499\)"),
                 ("29400", [ranged, "cluster.collectives=channel"], "29499: no answer; all ports in"),
                 ("29400, 29499", [ranged, "cluster.collectives=channel", "replication.level=bounded"],
                  "29498 within .*; all ports in"))
        jobs = [(self.behind_firewall(ports).start(*settings), rest) for ports, settings, rest in cases]
        for job, rest in jobs:
            job.expect_end(1, rf"rank 1 on \S+ could not connect to rank 0 on \S+ at 198\.18\.77\.1:{rest}")

    def test_a_rank_whose_store_is_gone_does_not_wait_to_be_killed(self):
        job = Job(self).start(*ENDLESS)
        job.await_words(0, "epoch 3/")
        job.machines.cut()
        job.launchers[1].terminate()
        self.assertNotEqual(job.launchers[1].wait(SECONDS), 0)
        self.assertIn("the rendezvous store was lost", job.said(1))

    @unittest.skipIf(why_no_etcd(), why_no_etcd())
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
        job.expect_end(0)
        self.assertNotRegex(job.said(0) + job.said(1), "is dead|store was lost|is gone|is lost|lost the |disappeared")
        self.assertTrue((job.folder / "model" / "manifest.json").exists(), job.said(0)[-3000:])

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
