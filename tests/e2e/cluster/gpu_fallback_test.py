#!/usr/bin/env python3
"""Jobs whose workers compute on emulated GPUs, and in which NCCL cannot connect or one GPU is faulty."""
import json
import os
import pathlib
import unittest

from launching import GLOO, LaunchingTest
from mock_gpus import mock_environment

EMULATED = os.environ.get("CONCERTO_EMULATED", "")
CONFIG = """
[data]
train = "ratings.txt"

[model]
rank = 8

[solver]
epochs = 2

[compute]
threads = 1

[output]
model = "model"
report = "report.json"
"""
# Runs the program with a GPU that cannot launch kernels on rank 1.
FAULTY_RANK = ("sh", "-c", '[ "$CONCERTO_RANK" = 1 ] && export SIMT_FAULT=no-kernel-image; exec "$@"', "sh")


@unittest.skipUnless(pathlib.Path(EMULATED).is_file(), "this build has no program with the GPU emulator")
class GpuFallbackTest(LaunchingTest):
    def setUp(self):
        super().setUp()
        self.environment = mock_environment(self.scratch / "lib")
        (self.scratch / "run.toml").write_text(CONFIG)
        (self.scratch / "ratings.txt").write_text("".join(
            f"{user} {item} {1 + user * item % 5}\n" for user in range(200) for item in range(30) if (user + item) % 3))

    def train(self, *settings, wrapper=(), **variables):
        environment = self.environment | variables
        options = [word for setting in settings for word in ("--set", setting)]
        return self.launch("--nproc-per-node", 3, "--devices", "0,1,2", "--max-restarts", 0, "--", *wrapper, EMULATED,
                           "train", "run.toml", *options, environment=environment)

    def result(self, finished):
        """Returns the transport and the files of the model, except for the manifest."""
        self.assertEqual(finished.returncode, 0, finished.stderr)
        files = {path.name: path.read_bytes() for path in (self.scratch / "model").iterdir()}
        del files["manifest.json"]
        return json.loads((self.scratch / "report.json").read_text())["replication"]["collectives"], files

    def test_auto_falls_back_to_gloo_and_trains_the_same_model(self):
        transport, expected = self.result(self.train())
        self.assertEqual(transport, "nccl")
        finished = self.train(FAKE_NCCL_REFUSED_RANK="1")
        self.assertEqual(self.result(finished), (GLOO, expected))
        self.assertRegex(finished.stderr, r"warning: .*NCCL could not connect the workers, so they use TCP.*"
                                          r"rank 1: .*ncclGetLastError: the fake refused this rank")
        self.assertIn(f"communicating over {GLOO} (not NCCL: it could not connect)", finished.stderr)
        fails_in_first_transfer = self.train(FAKE_NCCL_BROKEN_RANK="2")
        self.assertEqual(self.result(fails_in_first_transfer), (GLOO, expected))

    def test_nccl_by_name_fails_with_the_cause_and_the_remedy(self):
        finished = self.train("cluster.collectives=nccl", FAKE_NCCL_REFUSED_RANK="1")
        self.assertEqual(finished.returncode, 1, finished.stderr)
        self.assertRegex(finished.stderr, r'rank 1: .*ncclGetLastError: .*set cluster.collectives = "gloo"')

    def test_a_worker_on_the_cpu_is_named_with_its_reason(self):
        named = r"rank 1 on \S+ runs on the CPU \(not on the GPU: it failed its self-check\), but other workers"
        finished = self.train(wrapper=FAULTY_RANK)
        self.assertEqual(self.result(finished)[0], GLOO)
        self.assertRegex(finished.stderr, "warning: .*" + named)
        self.assertRegex(finished.stderr, r"no kernel image.*compute capability 9.0, driver for CUDA \S+ runtime ")
        finished = self.train("compute.deterministic=true", wrapper=FAULTY_RANK)
        self.assertEqual(finished.returncode, 2, finished.stderr)
        self.assertRegex(finished.stderr, "compute.deterministic: " + named)

    def test_a_relaxed_job_does_not_claim_to_use_nccl(self):
        finished = self.train("replication.level=eventual")
        self.assertEqual(finished.returncode, 0, finished.stderr)
        self.assertIn("communicating over TCP (not NCCL: ", finished.stderr)


if __name__ == "__main__":
    unittest.main()
