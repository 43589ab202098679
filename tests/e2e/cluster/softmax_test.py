"""The softmax loss and model.loss = "auto", in one process and in jobs."""
import json
import random
import re
import signal
import subprocess
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import long_only

CONFIG = """
data = {train = "train.txt", test = "test.txt"}
model = {objective = "implicit", loss = "softmax", rank = 16}
solver = {epochs = 12}
compute = {backend = "cpu", threads = 1}
evaluate = {metrics = ["recall@20"], every = 0}
output = {model = "out/model", report = "report.json"}
"""
REPLICATED = ("replication.layout=replicated", "replication.collective=factors")
PARTITIONED = ("replication.layout=partitioned",)
SNAPSHOTS = ("output.checkpoints=snaps", "output.checkpoint_every=8")


def clicks(users=1500, groups=40, size=25):
    """Each user has nine items of one group, and a random one."""
    draw = random.Random(3)
    for user in range(users):
        items = draw.sample(range(user % groups * size, (user % groups + 1) * size), 9)
        yield user, [*items, draw.randrange(groups * size)]


class SoftmaxTest(ElasticJobsTest):
    def setUp(self):
        super().setUp()
        (self.scratch / "run.toml").write_text(CONFIG)
        for name, part in (("train.txt", slice(2, None)), ("test.txt", slice(2))):
            lines = (f"u{user} i{item}\n" for user, items in clicks() for item in items[part])
            (self.scratch / name).write_text("".join(lines))

    def factors(self, model="out/model"):
        return [(self.scratch / model / f"{side}_factors.bin").read_bytes() for side in ("user", "item")]

    def recall(self):
        return self.read_json("report.json")["final"]["metrics"]["recall@20"]

    def test_the_model_depends_on_neither_threads_nor_workers_nor_a_resume(self):
        self.train(0, *SNAPSHOTS)
        self.assertGreater(self.recall(), 0.95)
        expected = self.factors()
        for ranks, settings in ((0, ("compute.threads=3",)), (3, REPLICATED), (0, (*SNAPSHOTS, "--resume"))):
            self.train(ranks, *settings)
            self.assertTrue(self.factors() == expected, settings)

    def test_every_level_and_layout_learns_the_groups(self):
        for settings in (PARTITIONED, ("replication.level=bounded",), ("replication.level=eventual",)):
            with self.subTest(settings=settings):
                self.train(3, *settings, "solver.epochs=30")
                self.assertGreater(self.recall(), 0.95)

    @long_only
    def test_a_job_survives_a_lost_worker(self):
        for settings in (REPLICATED, PARTITIONED, ("replication.level=bounded",)):
            with self.subTest(settings=settings):
                job = self.start_job(3, *settings, "solver.epochs=30", "emulation.pace=20",
                                     options=["--max-restarts", 1])
                while job.await_epoch() < 5:
                    pass
                self.signal_rank(1)
                job.await_end(0)
                self.assertGreater(self.recall(), 0.95)

    def test_all_workers_take_the_loss_that_scores_better(self):
        for ranks in (0, 2):
            err = self.train(ranks, "model.loss=auto", "model.regularization=100", "model.temperature=0.2")
            self.assertRegex(err, "so the softmax loss is used")
            model = self.read_json("report.json")["config"]["model"]
            self.assertEqual((model["loss"], model["temperature"], model["regularization"]), ("softmax", 0.2, None))
        self.assertIn("so the squared loss is used", self.train(2, "model.loss=auto", "model.balance=10"))
        self.assertIsNone(self.read_json("report.json")["config"]["model"]["balance"])

    @long_only
    def test_workers_wait_for_a_comparison_that_outlasts_the_rendezvous_limit(self):
        limit_seconds = 3
        job = self.start_job(2, "model.loss=auto", "solver.epochs=100", f"cluster.meet_limit_ms={limit_seconds * 1000}",
                             "cluster.dead_after_ms=60000", "cluster.stalled_after_ms=60000", SNAPSHOTS[0], "--resume",
                             options=("--max-restarts", 0))
        job.await_line("comparing the two losses")
        self.signal_rank(0, signal.SIGSTOP)
        with self.assertRaises(subprocess.TimeoutExpired):
            job.process.wait(1.5 * limit_seconds)
        self.assertNotIn("loss is used", "".join(job.lines))
        self.signal_rank(0, signal.SIGCONT)
        self.assertIn("loss is used", job.await_end(0))

    def test_five_epochs_learn_the_groups(self):
        self.train(0, "solver.epochs=5")
        self.assertGreater(self.recall(), 0.8)

    def test_a_resumed_run_takes_unset_hyperparameters_from_its_checkpoint(self):
        for ranks, loss, key in ((0, "squared", "regularization"), (2, "softmax", "temperature")):
            folder = (f"output.checkpoints={loss}", SNAPSHOTS[1])
            self.train(ranks, *folder, f"model.loss={loss}", f"model.{key}=0.31", "model.defaults=auto")
            expected = self.factors()
            self.assertNotIn("comparing", self.train(ranks, *folder, "model.loss=auto", "--resume"))
            self.assertEqual(self.read_json("report.json")["config"]["model"][key], 0.31)
            self.assertTrue(self.factors() == expected)

    def test_a_warm_start_from_either_loss_needs_few_epochs(self):
        for loss in ("squared", "softmax"):
            self.train(0, f"model.loss={loss}", "output.model=out/first")
            self.train(0, "model.warm_start=out/first", "solver.epochs=1", "model.loss=auto")
            self.assertEqual(self.read_json("report.json")["config"]["model"]["loss"], loss)
            self.train(0, "model.warm_start=out/first", "solver.epochs=4")
            self.assertGreater(self.recall(), 0.9, loss)

    def test_new_users_and_explanations(self):
        self.train(0)
        (self.scratch / "history.txt").write_text("new i50\nnew i51\nnew i52\n")
        lines = self.call(PROGRAM, "recommend", "out/model", "--history", "history.txt", "--top", 10).stdout
        items = [int(item) for item in re.findall(r"\bi(\d+)", lines)]
        self.assertEqual([item for item in items if 53 <= item < 75], items)
        self.assertEqual(len(items), 10)
        (self.scratch / "history.txt").write_text("new i900\nnew i51\n")
        explained = self.call(PROGRAM, "explain", "out/model", "--user", "new", "--item", "i60", "--history",
                              "history.txt", "--output-format", "json")
        near, far = json.loads(explained.stdout)["entries"]
        self.assertEqual((near["item"], far["item"]), ("i51", "i900"))
        self.assertGreater(near["cosine"], far["cosine"] + 0.3)
        self.assertIn("do not add up", explained.stderr)

    def test_a_collapsed_model_is_not_saved(self):
        for ranks, status in ((0, 2), (2, 1)):  # In a job, every failed step of training has status 1.
            self.assertIn("into a collapse", self.train(ranks, "model.balance=10", status=status))
            self.assertEqual(self.outputs(), [])
        self.assertIn("has begun to collapse", self.train(0, "model.balance=2.8"))
        self.assertNotIn("collapse", self.train(0))

    def test_keys_of_the_other_loss_are_errors(self):
        for settings, words in ((("model.regularization=0.1",), "model.regularization belongs to the squared loss"),
                                (("solver.inner=cholesky",), "solver.inner belongs to the squared loss"),
                                (("model.loss=squared", "model.balance=1.1"), 'needs model.loss = "softmax"'),
                                (("model.objective=explicit",), 'needs model.objective = "implicit"'),
                                (("model.rank=2",), "at least 3")):
            self.assertIn(words, self.train(0, *settings, status=2))

    def test_tune_searches_the_keys_of_the_loss(self):
        out = self.call(PROGRAM, "tune", "run.toml", "--budget", "120 epochs", "--epochs", 15,
                        "--out", "tuned.toml").stdout
        trials = re.findall(r"temperature ([\d.]+), popularity ([\d.]+), balance ([\d.]+)", out)
        self.assertTrue(all(len(set(values)) == 3 for values in zip(*trials[:7], strict=True)), out)
        self.call(PROGRAM, "train", "tuned.toml")
        self.assertEqual(len(self.read_json("report.json")["epochs"]), 15)
        self.assertGreater(self.recall(), 0.95)


if __name__ == "__main__":
    unittest.main()
