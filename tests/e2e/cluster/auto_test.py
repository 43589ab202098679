"""replication.control = "auto": what it decides is said and reported, and an operator has the last word."""
import json
import re
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import long_only

ONE_SLOW = ["replication.control=auto", "emulation.pace=50", "emulation.slow_ranks=1", "emulation.slow_factor=6"]
AUTO = "replication.control=auto"
ENDLESS = ("solver.epochs=1000000", "solver.tolerance=0", "emulation.pace=10")
IMPLICIT = """
data = {train = "clicks"}
model = {objective = "implicit", rank = 8}
compute = {backend = "cpu", threads = 1}
output = {model = "out/model", report = "report.json"}
"""


class Auto(ElasticJobsTest):
    def test_it_leaves_a_slow_rank_behind_unless_an_operator_holds_the_dial(self):
        job = self.start_job(2, *ONE_SLOW)
        job.await_line(r"level is eventual.* from sweep \d+: .*should take")
        self.control("level", "bounded")
        job.await_line(r"level is bounded.* from sweep")
        job.await_epoch()
        self.control("level", "auto")
        job.await_line(r"level is eventual.* from sweep \d+: .*should take")
        said = job.stop()

        replication = self.read_json("report.json")["replication"]
        self.assertEqual((replication["control"], replication["level"]), ("auto", "bounded"))
        changes = replication["changes"]
        self.assertEqual(changes[0]["by"], "auto")
        self.assertIn(changes[0]["reason"], said)
        self.assertIn("epoch_seconds_after", changes[0]["effect"])
        held = [change["by"] for change in changes].index("operator")
        self.assertEqual(changes[held + 1]["to"], changes[held]["to"], "the next change gives the dial back")


class ImplicitAuto(ElasticJobsTest):
    def use_shape(self, users, items, entries=30000):
        self.call(PROGRAM, "synth", "--users", users, "--items", items, "--entries", entries, "--out", "pairs")
        for name in ("train", "test"):
            path = self.scratch / f"pairs/{name}.txt"
            path.write_text(re.sub(r"(?m)^(\d+)\W(\d+).*", r"\1 \2", path.read_text()))
        (self.scratch / "run.toml").write_text(IMPLICIT.replace("clicks", "pairs/train.txt"))

    def reported(self, *fields):
        replication = self.read_json("report.json")["replication"]
        return tuple(replication[field] for field in fields)

    def status(self):
        replication = json.loads(self.control("status", "--json").stdout)["replication"]
        return replication["level"], replication["placement"], replication["set_by_operator"]

    def set_level(self, job, level):
        """Returns the first epoch at that level, once the job has passed it."""
        first = int(re.search(r"from sweep (\d+)", self.control("level", level).stdout)[1])
        while job.await_epoch() <= first + 1:
            pass
        return first

    def relax_and_stop(self, job):
        """The job must continue from the factors that it had."""
        first = self.set_level(job, "bounded")
        self.assertEqual(self.status(), ("bounded", "leased", True))
        self.assertIn("the job changes to the replicated layout", job.stop())
        self.assertEqual(self.reported("level", "final_level", "layout"), ("strong", "bounded", "replicated"))
        report = self.read_json("report.json")
        self.assertEqual(report["replication"]["changes"][-1]["sweep"], first)
        epochs = report["epochs"]
        self.assertEqual([one["epoch"] for one in epochs], list(range(1, len(epochs) + 1)))
        self.assertLess(epochs[first - 1]["loss"], 1.01 * epochs[first - 2]["loss"])
        return report

    def start_training(self, *settings, options=()):
        job = self.start_job(3, AUTO, *ENDLESS, *settings, options=options)
        job.await_line("epoch 5/")
        return job

    def test_it_trains_as_the_default_job_if_that_is_partitioned(self):
        self.use_shape(3000, 100)
        self.train(2)
        expected = self.read_json("report.json")["final"]["loss"]
        self.assertIn("uses level strong with leases", self.train(2, AUTO, "replication.window_kib=64"))
        self.assertEqual(self.reported("level", "placement", "partitioned_side"), ("strong", "leased", "users"))
        self.assertAlmostEqual(self.read_json("report.json")["final"]["loss"], expected, delta=1e-4 * expected)

    def test_a_relaxed_job_names_auto_if_strong_would_partition(self):
        self.use_shape(3000, 100)
        advice = r'stay replicated at level eventual.*replication.control = "auto"'
        self.assertEqual(len(re.findall(advice, self.train(2, "replication.level=eventual"))), 1)
        self.assertNotRegex(self.train(2, "replication.level=eventual", "replication.layout=replicated"), advice)

    def test_a_replicated_job_is_eventual_unless_a_bound_is_set(self):
        self.use_shape(600, 500)
        for setting, level in (("level=strong", "eventual"), ("level=bounded", "bounded"), ("max_lag=1", "bounded")):
            said = self.train(2, AUTO, "solver.epochs=3", f"replication.{setting}")
            self.assertNotIn("stay replicated", said)
            self.assertEqual(self.reported("level", "placement", "layout"), (level, "leased", "replicated"))

    def test_a_replicated_job_returns_to_its_level(self):
        self.use_shape(600, 500)
        job = self.start_training()
        self.set_level(job, "strong")
        self.set_level(job, "auto")
        self.assertEqual(self.status(), ("eventual", "leased", False))
        job.stop()

    def test_a_partitioned_job_moves_blocks_and_follows_an_operator(self):
        self.use_shape(3000, 100)
        job = self.start_training("emulation.slow_ranks=1", "emulation.slow_factor=6")
        job.await_line("leases: rank 2 took", since=0)
        self.set_level(job, "strong")
        job.await_line(r"; 0 of \d+ blocks were moved", since=0)
        self.assertEqual(self.status(), ("strong", "leased", True))
        self.assertEqual(self.control("level", "strong").stdout, "level is already strong\n")
        self.set_level(job, "auto")
        self.assertEqual(self.status(), ("strong", "leased", False))
        self.relax_and_stop(job)

    def test_partitioned_items_and_the_best_epoch_are_carried_over(self):
        self.use_shape(100, 3000)
        job = self.start_training("data.validation=pairs/test.txt", "solver.stop_after=100000")
        job.await_line("the factors are partitioned", since=0)
        job.await_line("epoch 20/")
        self.relax_and_stop(job)

    def test_softmax_changes_its_layout(self):
        self.use_shape(600, 500, 10000)
        job = self.start_job(2, AUTO, "model.loss=softmax", "solver.epochs=1000000", "replication.layout=partitioned")
        job.await_line("the factors are partitioned")
        job.await_line("epoch 5/")
        self.relax_and_stop(job)

    @long_only
    def test_the_new_layout_outlives_a_lost_worker_and_a_rollback(self):
        self.use_shape(3000, 100)
        job = self.start_training("output.checkpoints=snaps", "output.checkpoint_every=2",
                                  "output.checkpoint_keep=1000",
                                  options=("--max-restarts", 1, "--min-ranks", 1))
        snapshot = job.await_line(r"snapshot (\S+) is written", since=0)[1]
        self.control("rollback", snapshot)
        self.control("level", "bounded")
        self.signal_rank(0)
        job.await_line("rank 0 has joined")
        self.set_level(job, "auto")
        self.control("rollback", snapshot)
        job.await_line("rolled back", since=job.seen)
        job.await_epoch()
        job.stop()
        self.assertEqual(self.reported("final_level", "layout", "ranks"), ("eventual", "replicated", 3))
        job = self.start_job(2, AUTO, *ENDLESS, "output.checkpoints=snaps", "output.model=resumed", "--resume")
        job.await_epoch()
        job.stop()
        self.assertEqual(self.reported("level", "layout"), ("strong", "partitioned"))

    @unittest.skipIf("asan" in str(PROGRAM) or "tsan" in str(PROGRAM), "sanitizers take memory of their own")
    @long_only
    def test_the_level_stays_strong_if_replicas_do_not_fit(self):
        self.use_shape(80000, 50, 240000)
        job = self.start_job(2, AUTO, "solver.epochs=1000000", "model.rank=256", "solver.inner=cg",
                             "solver.cg_steps=1", "compute.memory_limit_bytes=200000000")
        job.await_epoch()
        self.assertIn("does not fit in the memory", self.control("level", "eventual", status=2).stderr)
        job.stop()
        self.assertEqual(self.reported("final_level", "layout", "changes"), ("strong", "partitioned", []))


if __name__ == "__main__":
    unittest.main()
