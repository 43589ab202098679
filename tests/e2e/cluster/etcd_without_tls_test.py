#!/usr/bin/env python3
"""An etcd without TLS on another machine, which is a network namespace: the error says that, and its remedy works."""
import pathlib
import subprocess
import sys
import unittest

from etcd_process import why_not
from launching import LAUNCHER, PROGRAM, SECONDS, LaunchingTest, clean_environment

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from two_machines import TwoMachines, obstacle

WHY_NOT = why_not().removeprefix("SKIPPED: ") or obstacle()
CONFIG = """
data.train = "synthetic/train.txt"
model.rank = 4
solver.epochs = 1
compute.backend = "cpu"
cluster.dead_after_ms = 30000
output.model = "model"
"""


@unittest.skipIf(WHY_NOT, f"SKIPPED: {WHY_NOT}")
class EtcdWithoutTlsTest(LaunchingTest):
    def setUp(self):
        super().setUp()
        self.machines = TwoMachines()
        self.addCleanup(self.machines.close)
        self.address = f"{self.machines.addresses[0]}:2379"
        url, peer = f"http://{self.address}", "http://127.0.0.1:2380"
        log = self.scratch / "etcd.log"
        with open(log, "wb") as out:
            etcd = subprocess.Popen(
                [*self.machines.within(0), "etcd", "--data-dir", self.scratch / "etcd", "--listen-client-urls", url,
                 "--advertise-client-urls", url, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                 "--initial-cluster", f"default={peer}"], stdin=subprocess.DEVNULL, stdout=out, stderr=out)
        self.addCleanup(self.end, etcd)
        self.await_that(lambda: "ready to serve client requests" in log.read_text(), "etcd")

    def on_the_other(self, *command):
        return subprocess.run([*self.machines.within(1), *command], cwd=self.scratch, text=True, capture_output=True,
                              stdin=subprocess.DEVNULL, timeout=SECONDS, env=clean_environment(), check=False)

    def test_launcher_and_ranks_say_so_and_how_to_allow_it(self):
        self.on_the_other(PROGRAM, "synth", "--users", "200", "--items", "150", "--entries", "3000", "--out",
                          "synthetic").check_returncode()
        (self.scratch / "run.toml").write_text(CONFIG)
        launch = [LAUNCHER, "--nproc-per-node", "2", "--job", "night", "--rendezvous", f"etcd://{self.address}"]
        train = ["--", PROGRAM, "train", "run.toml"]
        for options, remedy in (([], "--trusted-fabric"), (["--trusted-fabric"], "security.trusted_fabric = true")):
            refused = self.on_the_other(*launch, *options, *train)
            self.assertNotEqual(refused.returncode, 0)
            self.assertIn(f"etcd at {self.address} has no TLS", refused.stderr)
            self.assertIn(remedy, refused.stderr)
            self.assertNotIn("SSL", refused.stderr)
        allowed = self.on_the_other(*launch, "--trusted-fabric", *train, "--set", "security.trusted_fabric=true")
        self.assertEqual(allowed.returncode, 0, allowed.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
