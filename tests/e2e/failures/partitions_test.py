#!/usr/bin/env python3
"""A run on two machines, which are network namespaces, whose wire is cut: the side with the store goes on, the other is
fenced off, and there is one model."""
import base64
import json
import pathlib
import shutil
import subprocess
import sys
import unittest

from elastic_jobs import ElasticJobsTest, Launcher
from etcd_process import why_not as why_no_etcd
from launching import LAUNCHER, clean_environment
from long_runs import long_only
from training_jobs import train_command

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from two_machines import TwoMachines, obstacle

WHY_NOT = obstacle() or ("" if shutil.which("nft") else "dropping packets needs the program nft (nftables)")
EXACT = ("solver.inner=cholesky", "replication.collective=factors")
# Limits that no test may wait for are ten minutes.
SETTINGS = (*EXACT, f"cluster.network_interface={TwoMachines.INTERFACE}", "emulation.pace=20",
            "cluster.meet_limit_ms=600000", "cluster.operation_limit_ms=600000", "cluster.store_silence_ms=600000")
LIST_KEYS = """
import http.client, sys
etcd = http.client.HTTPConnection(sys.argv[1], 2379)
etcd.request("POST", "/v3/kv/range", '{"key": "AA==", "range_end": "AA==", "keys_only": true}')
print(etcd.getresponse().read().decode())
"""


@unittest.skipIf(WHY_NOT, f"SKIPPED: {WHY_NOT}")
class PartitionsTest(ElasticJobsTest):
    def setUp(self):
        super().setUp()
        self.machines = TwoMachines()
        self.addCleanup(self.machines.close)
        self.meeting = ["--rendezvous", f"{self.machines.addresses[0]}:29400", "--join-file", "join"]

    def start_on(self, machine, *command):
        process = subprocess.Popen([*self.machines.within(machine), *map(str, command)], cwd=self.scratch, text=True,
                                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                                   env=clean_environment())
        self.addCleanup(self.end, process)
        return Launcher(process)

    def start_etcd(self):
        url = f"http://{self.machines.addresses[0]}:2379"
        self.meeting = ["--rendezvous", url.replace("http", "etcd"), "--job", "night", "--trusted-fabric"]
        etcd = self.start_on(0, "etcd", "--data-dir", "etcd", "--listen-client-urls", url,
                             "--advertise-client-urls", url, "--heartbeat-interval", 50, "--election-timeout", 250)
        etcd.await_line("ready to serve client requests")

    def keys_of_etcd(self):
        answer = self.call(*self.machines.within(0), sys.executable, "-c", LIST_KEYS, self.machines.addresses[0])
        return [base64.b64decode(entry["key"]).decode() for entry in json.loads(answer.stdout)["kvs"]]

    def start_both(self, ranks, *settings):
        """The launcher beside the store and the other, once they train."""
        near, far = (self.start_on(machine, LAUNCHER, "--nnodes", 2, "--node-rank", machine, *self.meeting,
                                   "--nproc-per-node", ranks, "--grace", 600, "--max-restarts", 0, "--min-ranks", 1,
                                   "--", *train_command(*SETTINGS, *settings)) for machine in (0, 1))
        near.await_line("epoch 2/")
        return near, far

    def expect_one_model(self, near, lost):
        near.await_epoch()
        self.assertNotIn("model", self.outputs())
        near.stop()
        self.assertEqual(self.outputs(), ["model.partial"])
        changes = self.read_json("report.json")["membership"]["changes"]
        self.assertEqual(sorted(one["rank"] for one in changes if one["change"] == "lost"), lost)

    def expect_undisturbed_factors(self):
        epochs = self.read_json("out/model.partial/manifest.json")["trained"]["epochs"]
        self.train(0, *EXACT, f"solver.epochs={epochs}", "output.model=alone")
        self.assertTrue(self.factors("out/model.partial") == self.factors("alone"))

    @unittest.skipIf(why_no_etcd(), why_no_etcd())
    def test_a_machine_that_is_cut_off_is_fenced_when_the_wire_heals(self):
        self.start_etcd()
        near, far = self.start_both(2, "security.trusted_fabric=true")
        self.machines.drop_arrivals(0, 1)
        near.await_line("training continues with 2 workers")
        far.await_line("rank 2 is pausing")
        near.await_line("the launcher of node 1 .* is lost", since=0)
        self.machines.heal()
        said = far.await_end(1)
        self.assertIn("the job has continued without it", said)
        self.assertNotIn("training continues", said)
        self.assertEqual(self.outputs(), [])
        self.assertEqual(sum("ranks/0/collectives/" in key for key in self.keys_of_etcd()), 1, "old ones are erased")
        self.expect_one_model(near, lost=[2, 3])
        self.expect_undisturbed_factors()

    @long_only
    def test_a_machine_that_is_not_heard_ends_by_itself(self):
        near, far = self.start_both(1, "replication.level=bounded", "cluster.collectives=channel")
        self.machines.drop_arrivals(0)
        near.await_line("training continues with 1 worker")
        far.await_end(1)
        self.expect_one_model(near, lost=[1])

    @long_only
    def test_a_machine_that_hears_nothing_is_left_behind(self):
        near, far = self.start_both(2, "replication.level=eventual", "replication.replicas=all")
        self.machines.drop_arrivals(1)
        near.await_line("training continues with 2 workers")
        far.await_end(1)
        self.expect_one_model(near, lost=[2, 3])

    def cut_between_ranks(self, ports, *settings):
        """Both ranks still reach the store, so no launcher misses either."""
        near, far = self.start_both(1, f"cluster.ports={ports}", *settings)
        while near.await_epoch() < 30:  # training does not wait for the channels of heartbeats
            pass
        self.machines.drop_arrivals(0, 1, ports=ports)
        return near, far

    def test_a_cut_between_two_ranks_costs_the_higher(self):
        near, far = self.cut_between_ranks("30000-30099")
        near.await_line("rank 1 is lost: .*no heartbeat")
        far.await_line("rank 1 was evicted")
        self.expect_one_model(near, lost=[1])
        self.expect_undisturbed_factors()

    @long_only
    def test_without_a_port_for_heartbeats_it_ends_the_job_with_its_last_epoch(self):
        near, far = self.cut_between_ranks("30000-30001", "replication.level=bounded", "cluster.dead_after_ms=4000",
                                           "cluster.stalled_after_ms=15000")
        near.await_line("are reconnecting: .* has carried nothing")
        said = near.await_end(1) + far.await_end(1)
        self.assertIn("all ports in cluster.ports (30000-30001) must be open", said)
        self.assertIn("was saved to out/model.partial", said)


if __name__ == "__main__":
    unittest.main()
