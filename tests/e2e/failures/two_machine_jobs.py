"""Runs a job on two machines, which are network namespaces."""
import pathlib
import re
import shutil
import subprocess
import sys
import unittest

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
class TwoMachineTest(LaunchingTest):
    def setUp(self):
        super().setUp()
        subprocess.run([PROGRAM, "synth", "--users", "300", "--items", "200", "--entries", "4000", "--out",
                        "synthetic"], cwd=self.scratch, check=True, capture_output=True, env=clean_environment())
