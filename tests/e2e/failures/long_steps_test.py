"""Loading and evaluating run under heartbeats: a lost worker is replaced there, and a slow one is not."""
import re
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import long_only

CONFIG = """
data = {train = "large/train.txt", test = "large/test.txt"}
model = {rank = 16, objective = "implicit"}
solver = {epochs = 3}
compute = {backend = "cpu", threads = 1}
output = {model = "out/model", report = "report.json"}
"""
# Blocks move only if that saves a tenth of a second, so the slow worker must be slow on the fastest machine too.
SLOW = ("emulation.pace=10", "emulation.slow_ranks=1", "emulation.slow_factor=30", "replication.placement=leased")
SHORT_LIMITS = ("cluster.heartbeat_ms=100", "cluster.stalled_after_ms=1000", "cluster.operation_limit_ms=1000")


class LongStepsTest(ElasticJobsTest):
    def setUp(self):
        super().setUp()
        (self.scratch / "run.toml").write_text(CONFIG)
        self.call(PROGRAM, "synth", "--users", 12000, "--items", 500, "--entries", 200000, "--implicit",
                  "--zipf", 0.3, "--rank", 4, "--out", "large")

    def final(self):
        return self.read_json("report.json")["final"]

    def run_with(self, faults, *settings):
        """Returns the log of a job whose first processes have these faults, and which must end as one process does."""
        self.train(0)
        expected = self.final()["loss"]
        script = self.with_faults(faults) + '[ $CONCERTO_INCARNATION = 1 ] || unset DISK_FAULT; exec "$@"'
        log = self.start_job(3, *settings, script=script).await_end(0)
        self.assertEqual(log.count("disk fault"), len(faults))
        self.assertAlmostEqual(self.final()["loss"] / expected, 1, delta=1e-3)
        return log

    @long_only
    def test_a_worker_that_dies_while_the_workers_connect_is_replaced(self):
        for call in (3, 4, 5):  # The first two connections go to the store.
            with self.subTest(call):
                self.run_with({2: f"kill {call} <peer>"})

    @long_only
    def test_a_worker_that_dies_while_preparing_is_replaced(self):
        for rank, fault in ((1, "kill 12 .concerto-data"), (0, "kill 1 prepared.bin")):
            with self.subTest(fault):
                self.assertRegex(self.run_with({rank: fault}), rf"rank {rank}\b.* is lost")
                self.assertEqual(self.outputs(), ["model"])

    def test_a_worker_whose_disk_hangs_while_preparing_is_evicted(self):
        self.assertRegex(self.run_with({2: "hang 12 .concerto-data"}, *SHORT_LIMITS[:2]), r"rank 2\b.*no progress")

    def test_one_worker_prepares_the_data_if_the_disk_of_another_fails(self):
        self.assertIn("cannot share the preparation", self.run_with({1: "eio 12 .concerto-data"}))
        self.assertEqual(self.read_json("report.json")["membership"]["changes"], [])

    def test_steps_may_take_longer_than_every_limit(self):
        log = self.run_with({1: "busy 12 .concerto-data", 0: "busy 1 manifest.json"}, *SHORT_LIMITS)
        self.assertEqual(self.read_json("report.json")["membership"]["changes"], [], log)
        path = self.read_json("report.json")["replication"]["critical_path"]
        self.assertGreaterEqual(path["seconds"], max(worker["seconds"] for worker in path["workers"]))
        self.assertLess(path["seconds"], sum(worker["seconds"] for worker in path["workers"]))

    def test_a_sample_of_users_is_the_same_everywhere(self):
        self.train(0)
        whole = self.final()
        self.train(0, "evaluate.final_users=1000")
        sampled = self.final()
        error = sampled["standard_errors"]["recall@20"]
        self.assertGreater(error, 2 * whole["standard_errors"]["recall@20"])
        self.assertAlmostEqual(sampled["metrics"]["recall@20"], whole["metrics"]["recall@20"], delta=3 * error)
        self.train(3, "evaluate.final_users=1000", "replication.collective=factors",
                   'output.publish_if=["recall@20 >= 0.9999 * previous", "recall@20 <= 1.0001 * previous"]')
        self.assertAlmostEqual(self.final()["metrics"]["recall@20"], sampled["metrics"]["recall@20"], places=5)

    @long_only
    def test_an_equal_model_ties_with_the_previous_one(self):
        for _ in range(2):
            self.train(3, 'output.publish_if=["ndcg@20 >= previous", "ndcg@20 <= previous"]')
        self.train(3, 'output.publish_if=["ndcg@20 > previous"]', status=3)

    def test_a_slow_worker_gets_fewer_partitioned_users(self):
        for loss, tolerance in (("squared", 1e-3), ("softmax", 0.02)):
            with self.subTest(loss):
                settings = (f"model.loss={loss}", "solver.epochs=6")
                self.train(0, *settings)
                expected = self.final()["loss"]
                rank = int(re.search(r"rank (\d) took .* times as long", self.train(3, *settings, *SLOW))[1])
                report = self.read_json("report.json")
                self.assertEqual(report["replication"]["layout"], "partitioned")
                self.assertLess(report["replication"]["leases"]["shares"][rank], 0.25)
                self.assertAlmostEqual(self.final()["loss"] / expected, 1, delta=tolerance)
        self.call(PROGRAM, "recommend", "out/model", "--users", 1)

    @long_only
    def test_leases_outlast_a_refit_with_other_blocks(self):
        # The validation set takes all interactions of some users. With them, the users have larger chunks.
        lines = (f"u{k % 16390},i{k * k % 499}\n" for k in range(30000))
        (self.scratch / "few.csv").write_text("user,item\n" + "".join(lines))
        log = self.train(2, "data.train=few.csv", 'data.test=""', "data.validation=0.2", "solver.refit=true",
                         "solver.epochs=4", "solver.stop_after=9", *SLOW)
        self.assertRegex(log, "(?s)times as long.*refitting")
        self.call(PROGRAM, "recommend", "out/model", "--users", "u1")


if __name__ == "__main__":
    unittest.main()
