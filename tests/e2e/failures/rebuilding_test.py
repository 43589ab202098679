#!/usr/bin/env python3
"""Each kind of collectives is built anew after a loss and for the restarted rank; the factors are those of a run that
lost nobody. NCCL and CUDA's runtime are the tests' own (tests/support/fake_nccl)."""
import pathlib
import unittest

from elastic_jobs import ElasticJobsTest
from mock_gpus import EMULATED, mock_environment

EXACT = ("solver.inner=cholesky", "replication.collective=factors")


class RebuildingTest(ElasticJobsTest):
    def survive_kills(self, collectives, options=(), settings=("emulation.pace=20",), **how):
        job = self.start_launcher(["--nproc-per-node", 3, *options], *EXACT, *settings,
                                  f"cluster.collectives={collectives}", "cluster.dead_after_ms=60000", **how)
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
        self.start_launcher([], *EXACT, *settings, "emulation.pace=0", f"solver.epochs={epochs}", "output.model=alone",
                            **how).await_end(0)
        self.assertTrue(self.factors("out/model.partial") == self.factors("alone"))

    def test_channels(self):
        self.survive_kills("channel")

    @unittest.skipUnless(pathlib.Path(EMULATED).is_file(), "this build has no program with the GPU emulator")
    def test_nccl(self):
        self.call(EMULATED, "synth", "--users", 100, "--items", 60, "--entries", 1000, "--rank", 3, "--out", "few")
        self.call(EMULATED, "prepare", "few/train.txt", "--test", "few/test.txt", "--out", "data")
        self.survive_kills("nccl", ["--devices", "0,1,2"], ("compute.backend=cuda", "compute.deterministic=true"),
                           script=f'shift; exec {EMULATED} "$@"', environment=mock_environment(self.scratch / "lib"))


if __name__ == "__main__":
    unittest.main()
