#!/usr/bin/env python3
"""Jobs with cluster.collectives = "nccl", and what is said where NCCL cannot be used. The program loads the tests' own
NCCL and CUDA runtime (tests/support/fake_nccl) as it loads the real ones."""
import os
import signal
import unittest

from launching import GLOO, children_of
from mock_gpus import EMULATED, SimulatedJobs, is_rank

NCCL = "cluster.collectives=nccl"


class NcclTest(SimulatedJobs):
    def setUp(self):
        super().setUp()
        self.make_data()

    def test_transfers_have_a_stream_of_the_highest_priority(self):
        self.train(2, NCCL, "solver.epochs=1")
        self.assertEqual(self.read("report.json")["replication"]["collectives"], "nccl")
        for rank in range(2):
            counts = self.read(f"{rank}.json")  # The simulated GPU counts the streams of the communicator.
            self.assertGreater(counts["urgent_streams"], 0)
            self.assertNotIn("ordinary_streams", counts)

    def test_workers_on_cpus_use_gloo_and_reject_nccl(self):
        finished = self.attempt(2, "compute.backend=cpu")
        self.assertEqual(finished.returncode, 0, finished.stderr)
        self.assertRegex(finished.stderr, f"communicating over {GLOO}")
        finished = self.attempt(2, "compute.backend=cpu", NCCL)
        self.assertNotEqual(finished.returncode, 0, finished.stderr)
        self.assertRegex(finished.stderr, r'cluster.collectives = "nccl": rank 0 on \S+: the worker does not use a '
                                          r'GPU; set it to "auto"')

    def test_ranks_that_share_a_device_say_so(self):
        finished = self.launch("--nproc-per-node", 2, "--devices", "none", "--", EMULATED, "train", "run.toml", "--set",
                               NCCL, environment=self.environment)
        self.assertEqual(finished.returncode, 2, finished.stderr)
        self.assertRegex(finished.stderr, r'cluster.collectives = "nccl": ranks 0 and 1 on \S+ share the GPU at '
                                          r"0000:00:00.0, but NCCL requires a separate GPU for each worker")

    def test_where_nccl_cannot_be_used_is_said_with_the_reason(self):
        library = self.scratch / "lib" / "libnccl.so.2"
        library.unlink()
        library.symlink_to(os.environ["CONCERTO_FAKE_CUDART"])  # one that is no NCCL
        finished = self.attempt(2, NCCL)
        self.assertNotEqual(finished.returncode, 0, finished.stderr)
        self.assertRegex(finished.stderr,
                         r'cluster.collectives = "nccl": rank 0 on \S+: libnccl.so.2 does not export ncclGetVersion')
        self.assertFalse((self.scratch / "model").exists())

    def test_a_killed_rank_ends_the_run_and_is_named(self):
        arguments, environment = self.job(2, (NCCL, "solver.epochs=1000000"), "late", ("--max-restarts", 0))
        process = self.start(*arguments, environment=environment)
        seen = []
        while not any("epoch 3/" in line for line in seen):
            seen.append(process.stderr.readline())
            self.assertTrue(seen[-1], seen)
        (victim,) = [child for guard in children_of(process.pid) for child in [guard, *children_of(guard)]
                     if is_rank(child, 1)]
        os.kill(victim, signal.SIGKILL)
        _, err = process.communicate(timeout=60)
        self.assertEqual(process.returncode, 128 + 9)
        self.assertIn(f"rank 1 (process {victim}) ended with signal 9", err)
        self.assertTrue((self.scratch / "model.partial" / "manifest.json").exists())


if __name__ == "__main__":
    unittest.main()
