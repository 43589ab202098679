#!/usr/bin/env python3
"""Jobs that send 8-bit changes, and the advice with which a waiting job ends."""
import contextlib
import os
import pathlib
import re
import signal
import socket
import subprocess
import time
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM, SECONDS, children_of
from long_runs import long_only, variants
from mock_gpus import PRECONDITIONED, REPLICATED, SOFTMAX, SimulatedJobs, is_rank

CONFIG = """
data = {train = "text/train.txt"}
model = {objective = "implicit", rank = 64}
solver = {epochs = 8}
compute = {backend = "cpu", threads = 1}
replication = {digest_every = 1}
output = {model = "out/model", report = "report.json"}
"""
INT8 = "replication.precision=int8"
ADVICE = r"set (replication\.\w+ = \S+)"


class PrecisionTest(ElasticJobsTest):
    def setUp(self):
        super().setUp()
        (self.scratch / "run.toml").write_text(CONFIG)

    def measure(self, workers, *settings):
        """Returns the loss and the facts about the replication."""
        self.assertNotIn("no effect", self.train(workers, *settings))
        report = self.read_json("report.json")
        return report["final"]["loss"], report["replication"]

    def model(self):
        return [(self.scratch / f"out/model/{side}_factors.bin").read_bytes() for side in ("user", "item")]

    def test_strong_sends_a_quarter_of_the_bytes_for_the_same_loss(self):
        (self.scratch / "items.csv").write_text("id,kind\n" + "".join(f"{k},k{k % 5}\n" for k in range(260)))
        for settings in variants((), ("model.loss=softmax",), long=[
                ("solver.kind=subspace", "solver.slice=16"), ("model.nonnegative=true",),
                ("model.objective=explicit", "solver.kind=als"), ("data.item_features=items.csv",)]):
            with self.subTest(settings=settings):
                exact_loss, exact = self.measure(2, *REPLICATED, *settings)
                loss, rounded = self.measure(2, *REPLICATED, INT8, *settings)
                self.assertAlmostEqual(loss / exact_loss, 1, delta=0.02 if "model.loss=softmax" in settings else 0.005)
                for sent, before in zip(rounded["bytes_sent"], exact["bytes_sent"], strict=True):
                    self.assertLess(sent, 0.3 * before)
                    self.assertAlmostEqual(sent / rounded["least_bytes_per_epoch"], 1, delta=0.25)

    def test_other_levels_send_fewer_bytes_for_a_similar_loss(self):
        exact_loss, exact = self.measure(2, *REPLICATED, "solver.epochs=20")
        for setting in ("level=bounded", "level=eventual", "placement=leased"):
            with self.subTest(setting=setting):
                loss, rounded = self.measure(2, *REPLICATED, INT8, f"replication.{setting}", "solver.epochs=20")
                self.assertAlmostEqual(loss / exact_loss, 1, delta=0.05)
                self.assertLess(sum(rounded["bytes_sent"]), 0.75 * sum(exact["bytes_sent"]))

    def test_a_resumed_job_gives_the_same_model_on_other_workers(self):
        settings = (*REPLICATED, INT8, "output.checkpoints=checkpoints", "output.checkpoint_every=5")
        self.train(2, *settings)
        expected = self.model()
        self.assertIn("5 of 8 epochs", self.train(3, *settings, "--resume"))
        self.assertEqual(self.model(), expected)

    def test_replicas_agree_in_a_refit_and_after_a_warm_start(self):
        log = self.train(2, INT8, "data.validation=0.1", "solver.stop_after=2", "solver.refit=true")
        self.assertIn("refitting", log)
        self.train(2, INT8, "model.warm_start=out/model")

    def test_replicas_agree_after_a_failure_a_join_and_a_rollback(self):
        exact_loss, _ = self.measure(2, "solver.epochs=30")
        for level in variants("strong", long=["bounded", "eventual"]):
            with self.subTest(level=level):
                settings = (INT8, f"replication.level={level}", "solver.epochs=1000000", f"output.checkpoints={level}",
                            "output.checkpoint_every=20", "output.checkpoint_keep=1000")
                job = self.start_job(3, *settings, options=("--min-ranks", 2, "--max-restarts", 0))
                while not (checkpoints := sorted((self.scratch / level).glob("0*-epoch-*[0-9]"))):
                    job.await_epoch()
                self.signal_rank(1)
                job.await_line("rank 1 .*lost")
                joiner = self.join(*settings)
                job.await_line("joined")
                for _ in range(5):
                    job.await_epoch()
                self.control("rollback", checkpoints[0].name)
                job.await_line("rolled back")
                for _ in range(5):
                    job.await_epoch()
                job.process.send_signal(signal.SIGINT)
                job.await_end(4)
                joiner.await_end(4)
                self.assertAlmostEqual(self.read_json("report.json")["final"]["loss"] / exact_loss, 1, delta=0.05)

    def test_mirrors_get_changes_and_an_idle_setting_is_reported(self):
        self.call(PROGRAM, "synth", "--users", 6000, "--items", 6000, "--entries", 30000, "--out", "sparse")
        data = "data.train=sparse/train.txt"
        exact_loss, exact = self.measure(3, data)
        loss, rounded = self.measure(3, data, INT8)
        self.assertEqual(rounded["layout"], "partitioned")
        self.assertAlmostEqual(loss / exact_loss, 1, delta=0.005)
        self.assertLess(rounded["bytes_sent"][-1], 0.4 * exact["bytes_sent"][-1])
        warning = "replication.precision has no effect"
        self.call(PROGRAM, "synth", "--users", 40000, "--items", 40, "--entries", 200000, "--out", "tall")
        self.assertEqual(self.train(2, INT8, "data.train=tall/train.txt").count(warning), 1)
        self.assertEqual(self.train(2, INT8, "model.objective=explicit").count(warning), 1)

    @long_only
    def test_a_job_behind_a_slow_worker_names_auto(self):
        self.call(PROGRAM, "synth", "--users", 3000, "--items", 3000, "--entries", 60000, "--out", "large")
        paced = ("data.train=large/train.txt", "emulation.pace=60", "emulation.slow_factor=3")
        self.assertNotRegex(self.train(4, *paced), ADVICE)
        for level in ("strong", "bounded", "eventual"):
            with self.subTest(level=level):
                log = self.train(4, *paced, "emulation.slow_ranks=1", f"replication.level={level}")
                self.assertEqual(re.findall(ADVICE, log), ['replication.control = "auto"'])
                self.assertIn("rank 3 was slow", log)

    def reserve_ports(self, count):
        """Holds consecutive ports until the test ends, and returns the first."""
        for first in range(20000 + os.getpid() % 10000, 50000, count):
            with contextlib.suppress(OSError), contextlib.ExitStack() as taken:
                for port in range(first, first + count):
                    holder = taken.enter_context(socket.socket())
                    holder.bind(("127.0.0.1", port))
                    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                self.addCleanup(taken.pop_all().close)
                return first
        self.fail("no free ports")

    def thin_link(self):
        """Returns the settings that connect two workers through a relay of 2 Mbit/s."""
        port = self.reserve_ports(4)
        reached_at = port + 2
        routes = [f"127.0.0.1:{reached_at + k}=127.0.0.1:{port + k}" for k in range(2)]
        relay = subprocess.Popen([pathlib.Path(PROGRAM).with_name("relay"), *routes], stdin=subprocess.PIPE,
                                 stdout=subprocess.PIPE, text=True)
        self.addCleanup(relay.communicate, timeout=SECONDS)
        print("both rate_mbit=2", file=relay.stdin, flush=True)
        self.assertIn("ok\n", relay.stdout)
        return ("cluster.collectives=channel", f"cluster.channel_port={port}",
                f"cluster.channel_reached_at=127.0.0.1:{reached_at}")

    @long_only
    def test_a_job_on_a_thin_link_names_int8(self):
        settings = (*self.thin_link(), "solver.epochs=20")
        for level in ("strong", "bounded", "eventual"):
            with self.subTest(level=level):
                log = self.train(2, *settings, f"replication.level={level}")
                self.assertEqual(re.findall(ADVICE, log), ['replication.precision = "int8"'])
        self.assertNotRegex(self.train(2, *settings, INT8, "model.rank=128"), ADVICE)


class GpuPrecisionTest(SimulatedJobs):
    @long_only
    def test_gpus_reach_the_loss_of_exact_rows(self):
        self.make_data()
        # With more negatives than rows, the softmax loss has no sampling noise.
        for settings in (PRECONDITIONED, ("model.biases=true",), (*SOFTMAX, "solver.negatives=1024")):
            with self.subTest(settings=settings):
                settings = (*settings, *REPLICATED)
                self.assertAlmostEqual(self.train(2, *settings, INT8)[1] / self.train(2, *settings)[1], 1,
                                       delta=0.01)

    @long_only
    def test_gpus_that_miss_deadlines_reach_the_loss_of_strong(self):
        self.make_data()
        # With side features, only a replicated job leaves a silent worker behind.
        features = (*self.make_features(), *REPLICATED)
        for precision, more in (("int16", ()), ("int8", ()), ("int16", features), ("int8", features)):
            with self.subTest(precision=precision, more=more):
                # The job must still be training when the signal arrives.
                usual = (*PRECONDITIONED, *more, "solver.epochs=20", "compute.threads=1")
                expected = self.train(2, *usual)[1]
                settings = (*usual, "replication.level=eventual", f"replication.precision={precision}",
                            "cluster.dead_after_ms=600000")
                arguments, environment = self.job(2, settings, "late", ())
                job = self.start(*arguments, environment=environment)
                self.await_words(job, "epoch 1/")
                (launcher,) = children_of(job.pid)
                (paused,) = [worker for worker in children_of(launcher) if is_rank(worker, 1)]
                os.kill(paused, signal.SIGSTOP)
                time.sleep(3)
                os.kill(paused, signal.SIGCONT)
                said = job.communicate(timeout=SECONDS)[1]
                self.assertEqual(job.returncode, 0, said)
                self.assertAlmostEqual(self.read("report.json")["final"]["loss"] / expected, 1, delta=0.02)
                self.assertGreater(self.read("report.json")["replication"]["lag"]["max"], 0)


if __name__ == "__main__":
    unittest.main()
