#!/usr/bin/env python3
"""Each kind of collectives is built anew after a loss and for the restarted rank; the factors are those of a run that
lost nobody. NCCL and CUDA's runtime are the tests' own (tests/support/fake_nccl)."""
import os
import unittest

from elastic_jobs import ElasticJobsTest
from launching import clean_environment

EXACT = "solver.inner=cholesky"


class RebuildingTest(ElasticJobsTest):
    def survive_kills(self, collectives, options=(), environment=None):
        job = self.start_launcher(["--nproc-per-node", 3, *options], EXACT, "emulation.pace=20",
                                  f"cluster.collectives={collectives}", "cluster.dead_after_ms=60000",
                                  environment=environment)
        job.await_epoch()
        for victim in (1, 0):
            self.signal_rank(victim)
            job.await_line(rf"\[rank {victim}\].*opening data")
            job.await_line(rf"\[rank {victim}\].*training continues with 3 workers")
            job.await_epoch()
        job.stop()
        report = self.read_json("report.json")
        self.assertEqual(report["replication"]["collectives"], collectives)
        self.assertEqual([(one["change"], one["rank"]) for one in report["membership"]["changes"]],
                         [("lost", 1), ("joined", 1), ("lost", 0), ("joined", 0)])
        epochs = self.read_json("out/model.partial/manifest.json")["trained"]["epochs"]
        self.train(0, EXACT, f"solver.epochs={epochs}", "output.model=alone")
        self.assertTrue(self.factors("out/model.partial") == self.factors("alone"))

    def test_channels(self):
        self.survive_kills("channel")

    def test_nccl(self):
        (self.scratch / "libnccl.so.2").symlink_to(os.environ["CONCERTO_FAKE_NCCL"])
        (self.scratch / "libcudart.so.13").symlink_to(os.environ["CONCERTO_FAKE_CUDART"])
        self.survive_kills("nccl", ["--devices", "0,1,2"],
                           clean_environment(LD_LIBRARY_PATH=str(self.scratch), FAKE_NCCL_PROCESSES="1"))


if __name__ == "__main__":
    unittest.main()
