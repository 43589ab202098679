"""replication.control = "auto": the job is relaxed and has leases, and an operator has the last word."""
import json
import re
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import long_only

ONE_SLOW = ["replication.control=auto", "emulation.pace=50", "emulation.slow_ranks=1", "emulation.slow_factor=6"]
AUTO = "replication.control=auto"
ENDLESS = ("solver.epochs=1000000", "solver.tolerance=0", "emulation.pace=10", "evaluate.every=1")
IMPLICIT = """
data = {train = "clicks"}
model = {objective = "implicit", rank = 8}
compute = {backend = "cpu", threads = 1}
output = {model = "out/model", report = "report.json"}
"""


class Auto(ElasticJobsTest):
    def test_it_relieves_a_slow_rank_and_follows_an_operator(self):
        job = self.start_job(2, *ONE_SLOW)
        job.await_line("the job uses level eventual with leases")
        job.await_line("leases: rank 1 took")
        self.control("level", "bounded")
        job.await_line(r"level is bounded.* from sweep")
        job.await_epoch()
        self.control("level", "auto")
        job.await_line(r"level is eventual from sweep")
        job.await_epoch()
        said = job.stop()

        replication = self.read_json("report.json")["replication"]
        self.assertEqual((replication["control"], replication["level"]), ("auto", "eventual"))
        self.assertLess(replication["leases"]["shares"][1], 0.5)
        held, given_back = replication["changes"]
        self.assertEqual((held["by"], held["from"], given_back["to"]), ("operator", "eventual", "eventual"))
        self.assertIn(held["reason"], said)
        self.assertIn("epoch_seconds_after", held["effect"])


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

    def bound_and_stop(self, job):
        """The job must continue from the factors that it had, in the same layout."""
        first = self.set_level(job, "bounded")
        self.assertEqual(self.status(), ("bounded", "leased", True))
        job.stop()
        self.assertEqual(self.reported("level", "final_level", "layout"), ("eventual", "bounded", "partitioned"))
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

    def test_it_has_the_layout_and_the_loss_of_the_default_job(self):
        self.use_shape(3000, 100)
        self.train(2)
        expected = self.read_json("report.json")["final"]["loss"]
        self.assertIn("uses level eventual with leases", self.train(2, AUTO, "replication.window_kib=64"))
        self.assertEqual(self.reported("level", "placement", "partitioned_side"), ("eventual", "leased", "users"))
        self.assertAlmostEqual(self.read_json("report.json")["final"]["loss"], expected, delta=2e-3 * expected)

    def test_a_job_is_eventual_unless_a_bound_is_set(self):
        self.use_shape(600, 500)
        for setting, level in (("level=strong", "eventual"), ("level=bounded", "bounded"), ("max_lag=1", "bounded")):
            self.train(2, AUTO, "solver.epochs=3", f"replication.{setting}")
            self.assertEqual(self.reported("level", "placement"), (level, "leased"))

    def test_a_replicated_job_returns_to_its_level(self):
        self.use_shape(600, 500)
        job = self.start_training("replication.layout=replicated")
        self.set_level(job, "strong")
        self.set_level(job, "auto")
        self.assertEqual(self.status(), ("eventual", "leased", False))
        job.stop()

    def test_a_partitioned_job_moves_blocks_and_follows_an_operator(self):
        self.use_shape(3000, 100)
        job = self.start_training("emulation.slow_ranks=1", "emulation.slow_factor=6")
        job.await_line("leases: rank 2 took", since=0)
        self.set_level(job, "strong")
        self.assertEqual(self.status(), ("strong", "leased", True))
        self.assertEqual(self.control("level", "strong").stdout, "level is already strong\n")
        self.set_level(job, "auto")
        self.assertEqual(self.status(), ("eventual", "leased", False))
        self.bound_and_stop(job)

    def test_partitioned_items_and_the_best_epoch_are_carried_over(self):
        self.use_shape(100, 3000)
        job = self.start_training("data.validation=pairs/test.txt", "solver.stop_after=100000")
        job.await_line("the factors are partitioned", since=0)
        job.await_line("epoch 20/")
        self.bound_and_stop(job)

    def test_softmax_changes_its_level(self):
        self.use_shape(600, 500, 10000)
        job = self.start_job(2, AUTO, "model.loss=softmax", "solver.epochs=10000", "evaluate.every=1")
        job.await_line("the factors are partitioned")
        job.await_line("epoch 5/")
        self.bound_and_stop(job)

    @long_only
    def test_the_level_outlives_a_lost_worker_and_a_rollback(self):
        self.use_shape(3000, 100)
        job = self.start_training("output.checkpoints=snaps", "output.checkpoint_every=2",
                                  "output.checkpoint_keep=1000",
                                  options=("--max-restarts", 1, "--min-ranks", 1))
        snapshot = job.await_line(r"checkpoint (\S+) is written", since=0)[1]
        self.control("rollback", snapshot)
        self.control("level", "bounded")
        self.signal_rank(0)
        job.await_line("rank 0 has joined")
        self.set_level(job, "auto")
        self.control("rollback", snapshot)
        job.await_line("rolled back", since=job.seen)
        job.await_epoch()
        job.stop()
        self.assertEqual(self.reported("final_level", "layout", "ranks"), ("eventual", "partitioned", 3))
        job = self.start_job(2, AUTO, *ENDLESS, "output.checkpoints=snaps", "output.model=resumed", "--resume")
        job.await_epoch()
        job.stop()
        self.assertEqual(self.reported("level", "layout"), ("eventual", "partitioned"))

    @unittest.skipIf("asan" in str(PROGRAM) or "tsan" in str(PROGRAM), "sanitizers take memory of their own")
    @long_only
    def test_the_level_stays_strong_if_the_mirrors_do_not_fit(self):
        self.use_shape(100000, 100000, 400000)
        tight = ("model.rank=256", "solver.inner=cg", "solver.cg_steps=1", "compute.memory_limit_bytes=230000000")
        self.assertIn("strong", self.train(3, "replication.level=eventual", *tight, status=2))
        job = self.start_job(3, AUTO, "solver.epochs=1000000", *tight)
        job.await_line(r"fetches in \d+ rounds")
        job.await_epoch()
        self.assertIn("do not fit in memory", self.control("level", "eventual", status=2).stderr)
        job.stop()
        self.assertEqual(self.reported("final_level", "layout", "changes"), ("strong", "partitioned", []))


if __name__ == "__main__":
    unittest.main()
