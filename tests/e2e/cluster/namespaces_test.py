#!/usr/bin/env python3
"""A job on two machines, which are network namespaces: one model, a cut wire that ends the run on both in time, encryption
by default, and what doctor says of the two."""
import json
import pathlib
import subprocess
import sys
import unittest

from launching import GLOO, LAUNCHER, PROGRAM, LaunchingTest, clean_environment
from mock_gpus import EMULATED, mock_environment

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from two_machines import TwoMachines, obstacle  # noqa: E402

CONFIG = """
[data]
train = "synthetic/train.txt"

[model]
rank = 12

[solver]
kind = "als"
inner = "cholesky"
epochs = {epochs}

[compute]
backend = "cpu"
threads = 1

[cluster]
network_interface = "{interface}"
heartbeat_ms = 500
dead_after_ms = 3000

[output]
model = "model"
"""
WHY_NOT = obstacle()


@unittest.skipIf(WHY_NOT, f"SKIPPED: {WHY_NOT}")
class TwoMachinesTest(LaunchingTest):
    def setUp(self):
        super().setUp()
        self.environment = clean_environment()
        self.machines = TwoMachines()
        self.addCleanup(self.machines.close)
        self.run_program("synth", "--users", 900, "--items", 400, "--entries", 20000, "--rank", 4, "--out", "synthetic")

    def configure(self, epochs):
        (self.scratch / "run.toml").write_text(CONFIG.format(epochs=epochs, interface=TwoMachines.INTERFACE))

    def run_program(self, *arguments):
        finished = subprocess.run([PROGRAM, *map(str, arguments)], cwd=self.scratch, text=True, capture_output=True,
                                  timeout=60, env=clean_environment())
        self.assertEqual(finished.returncode, 0, finished.stderr)

    def on_both(self, *command):
        """(status, output, errors) of the launcher of each machine."""
        processes = [self.start_on(machine, *command) for machine in (0, 1)]
        finished = []
        for process in processes:
            out, err = process.communicate(timeout=100)
            finished.append((process.returncode, out, err))
        return finished

    def start_on(self, machine, *command, options=()):
        return self.spawn(machine, "--nnodes", "2", "--node-rank", str(machine), "--rendezvous",
                          f"{self.machines.addresses[0]}:4711", "--join-file", "join", "--nproc-per-node", "1",
                          *options, "--", *(command or (PROGRAM, "train", "run.toml")))

    def spawn(self, machine, *words):
        process = subprocess.Popen([*self.machines.within(machine), LAUNCHER, *words], cwd=self.scratch, text=True,
                                   stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                   env=self.environment)
        self.addCleanup(self.end, process)
        return process

    def read_until(self, process, words):
        seen = [""]
        while words not in seen[-1]:
            seen.append(process.stderr.readline())
            self.assertTrue(seen[-1], seen[-20:])

    def test_two_machines_write_the_model_of_one_process(self):
        self.configure(epochs=3)
        self.run_program("train", "run.toml", "--set", "output.model=alone")
        processes = [self.start_on(machine) for machine in (0, 1)]
        for process in processes:
            _, err = process.communicate(timeout=100)
            self.assertEqual(process.returncode, 0, err)
        written = {path.name: path.read_bytes() for path in (self.scratch / "model").glob("*.bin")}
        self.assertEqual(written, {path.name: path.read_bytes() for path in (self.scratch / "alone").glob("*.bin")})
        self.assertGreaterEqual(len(written), 4)

    def test_only_a_trusted_network_carries_unencrypted_traffic(self):
        self.configure(epochs=1)
        wanted = (PROGRAM, "train", "run.toml", "--set", "output.report=report")
        for setting, remedy in (("cluster.collectives=gloo", 'cluster.collectives = "channel"'),
                                ("security.plain_channel=true", "security.plain_channel = false")):
            for status, _, err in self.on_both(*wanted, "--set", setting):
                self.assertEqual(status, 2, err)
                self.assertIn(f"unencrypted between machines; set {remedy} to use TLS, or security.trusted_fabric", err)
        factors = []
        for options, expected in (((), ("channel", 2, True, [])),
                                  (("--set", "security.trusted_fabric=true"),
                                   (GLOO, 2, False, ["198.18.77.1 - 198.18.77.2"]))):
            for status, _, err in self.on_both(*wanted, *options):
                self.assertEqual(status, 0, err)
            replication = json.loads((self.scratch / "report").read_text())["replication"]
            self.assertEqual((replication["collectives"], replication["ranks"], replication["encrypted"],
                              replication["links_in_the_clear"]), expected)
            factors.append({path.name: path.read_bytes() for path in (self.scratch / "model").glob("*.bin")})
        self.assertEqual(*factors)

    @unittest.skipUnless(pathlib.Path(EMULATED).is_file(), "this build has no program with the GPU emulator")
    def test_gpus_on_two_machines_choose_between_nccl_and_encryption(self):
        self.configure(epochs=1)
        # The mock NCCL cannot connect two namespaces, so it fails at once, and a job that tries it falls back.
        self.environment = mock_environment(self.scratch / "lib") | {"FAKE_NCCL_REFUSED_RANK": "1"}
        on_gpus = ("run.toml", "--set", "compute.backend=cuda", "--set", "output.report=report")
        choice = r'nccl would .*\s+.*cluster.collectives = "channel" .* security.trusted_fabric = true'
        for status, _, err in self.on_both(EMULATED, "train", *on_gpus):
            self.assertEqual(status, 2, err)
            self.assertRegex(err, choice)
            self.assertNotIn("interactions", err)
        (status, page, _), _ = self.on_both(EMULATED, "doctor", *on_gpus)
        self.assertEqual(status, 1, page)
        self.assertRegex(page, choice)
        for setting, transport, is_encrypted in (
                ("cluster.collectives=channel", "channel", True),
                ("security.trusted_fabric=true", f"{GLOO} (not NCCL: it could not connect)", False)):
            for status, _, err in self.on_both(EMULATED, "train", *on_gpus, "--set", setting):
                self.assertEqual(status, 0, err)
                self.assertIn(f"communicating over {transport}\n", err)
            report = json.loads((self.scratch / "report").read_text())
            self.assertEqual(report["replication"]["encrypted"], is_encrypted)

    def test_a_job_on_one_machine_encrypts_once_another_machine_joins(self):
        self.configure(epochs=1000000)
        token = subprocess.run([LAUNCHER, "--new-join-token"], text=True, capture_output=True, check=True).stdout
        self.environment["CONCERTO_JOIN_TOKEN"] = token.strip()
        job = ("--job", "night", "--rendezvous", f"{self.machines.addresses[0]}:4711")
        train = ("--", PROGRAM, "train", "run.toml", "--set", "output.report=report")
        first = self.spawn(0, *job, "--nproc-per-node", "2", "--max-ranks", "3", *train)
        self.read_until(first, f"communicating over {GLOO}")
        self.spawn(1, *job, "--join", "--nproc-per-node", "1", *train)
        self.read_until(first, "training continues with 3 workers")
        first.terminate()
        _, err = first.communicate(timeout=100)
        replication = json.loads((self.scratch / "report").read_text())["replication"]
        self.assertEqual((replication["ranks"], replication["collectives"], replication["encrypted"]),
                         (3, "channel", True), err)

    def test_ranks_whose_name_leads_nowhere_go_the_way_to_the_store(self):
        # Both have this machine's name, which leads somewhere, but not to the link.
        self.configure(epochs=1)
        for status, _, err in self.on_both(PROGRAM, "train", "run.toml", "--set", "cluster.network_interface="):
            self.assertEqual(status, 0, err)

    def test_doctor_tells_of_both(self):
        self.configure(epochs=1)
        (status, page, _), (other, rest, _) = self.on_both(PROGRAM, "doctor", "run.toml")
        self.assertEqual((status, other, rest), (0, 0, ""), page)
        self.assertIn("2 workers on 2 machines\n", page)
        self.assertRegex(page, r"ok       interfaces    link0 has address 198\.18\.77\.1\n")
        self.assertRegex(page, r"ok       links         1 measured; the slowest is between ranks 0 and 1: ")
        self.assertRegex(page, r"ok       encryption    traffic between machines is encrypted\n")
        (status, page, _), _ = self.on_both(PROGRAM, "doctor", "run.toml", "--set", "security.trusted_fabric=true")
        self.assertEqual(status, 0, page)
        self.assertRegex(page, r"ok       links         1 measured; ")
        self.assertRegex(page, r"ok       encryption    security.trusted_fabric allows unencrypted traffic")
        (status, page, _), _ = self.on_both(PROGRAM, "doctor", "run.toml", "--set", "cluster.network_interface=")
        self.assertEqual(status, 0, page)
        self.assertRegex(page, r"ok       links         1 measured; ")

    def test_a_cut_wire_ends_the_run_on_both(self):
        self.configure(epochs=1000000)
        processes = [self.start_on(machine, options=("--max-restarts", "0")) for machine in (0, 1)]
        self.read_until(processes[0], "epoch 3/")
        self.machines.cut()
        for process in processes:
            _, err = process.communicate(timeout=100)
            self.assertNotEqual(process.returncode, 0, err)
            self.assertRegex(err, r"rank [01] is dead|node [01]|the rendezvous store was lost|heartbeat")
        self.assertTrue((self.scratch / "model.partial" / "manifest.json").exists())


if __name__ == "__main__":
    unittest.main()
