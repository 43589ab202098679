"""Side features in jobs."""
import unittest

from catalogs import write_catalog
from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import long_only, variants

CONFIG = """
data = {train = "train.csv", test = "test.csv", item_features = "items.csv", user_features = "users.csv"}
model = {objective = "implicit", rank = 16}
solver = {epochs = 12}
compute = {backend = "cpu", threads = 1}
evaluate = {metrics = ["recall@10"], every = 0}
output = {model = "out/model", report = "report.json", keep_seen = true}
"""
REPLICATED = ("replication.layout=replicated", "replication.collective=factors")
PARTITIONED = ("replication.layout=partitioned",)
RATINGS = ("model.objective=explicit", "solver.kind=als", "data.train=ratings.csv", "data.test=", "data.split.test=0.1",
           "data.split.by=new_users", "evaluate.metrics=rmse")


class JobFeaturesTest(ElasticJobsTest):
    def setUp(self):
        super().setUp()
        write_catalog(self.scratch)
        (self.scratch / "run.toml").write_text(CONFIG)
        (self.scratch / "test.csv").write_text((self.scratch / "warm.csv").read_text() +
                                               (self.scratch / "cold.csv").read_text().removeprefix("user,item\n"))

    def final(self):
        return self.read_json("report.json")["final"]

    def check_cold_rows(self, model="out/model"):
        self.assertRegex(self.call(PROGRAM, "inspect", model).stdout, r"(?s)cold users +60\n.*cold items +120\n")
        lines = self.call(PROGRAM, "recommend", model, "--users", "u1203,u3").stdout.splitlines()
        self.assertEqual({int(line.split()[1][1:]) % 12 for line in lines}, {3})

    def test_workers_agree_with_one_process(self):
        for data in variants((), long=[RATINGS]):
            self.train(0, *data)
            alone = self.final()
            for layout in variants(REPLICATED, PARTITIONED, long=[(*PARTITIONED, "solver.inner=cholesky")]):
                with self.subTest(data=data, layout=layout):
                    self.train(4, *data, *layout)
                    self.assertAlmostEqual(self.final()["loss"] / alone["loss"], 1, delta=0.005)
                    self.assertEqual(list(self.final()["parts"]), list(alone["parts"]))
                    for name, value in alone["metrics"].items():
                        self.assertAlmostEqual(self.final()["metrics"][name], value, delta=0.02)
            if not data:
                self.check_cold_rows()

    def test_other_levels_and_solvers_place_cold_rows(self):
        for settings in (("replication.level=bounded",), ("replication.level=eventual",),
                         ("model.loss=softmax", *PARTITIONED, "data.test=cold.csv")):
            with self.subTest(settings=settings):
                self.train(3, *settings)
                self.assertGreater(self.final()["parts"]["cold_items"]["metrics"]["recall@10"], 0.9)
                self.check_cold_rows()

    @long_only
    def test_a_job_survives_a_lost_worker(self):
        self.train(0, "solver.epochs=40")
        loss = self.final()["loss"]
        for layout, rank in ((REPLICATED, 0), (PARTITIONED, 1)):
            with self.subTest(layout=layout):
                job = self.start_job(3, *layout, "solver.epochs=40", "emulation.pace=20", options=["--max-restarts", 1])
                while job.await_epoch() < 5:
                    pass
                self.signal_rank(rank)
                job.await_end(0)
                self.assertAlmostEqual(self.final()["loss"] / loss, 1, delta=0.005)
                self.check_cold_rows()

    def test_a_run_resumes_from_a_checkpoint(self):
        self.train(0, "solver.epochs=20")
        loss = self.final()["loss"]
        snapshots = ("output.checkpoints=snaps", "output.checkpoint_every=4")
        self.train(2, *snapshots, *PARTITIONED, "solver.epochs=8")
        self.assertIn("data.item_features was", self.train(0, *snapshots, "data.item_features=", "--resume", status=2))
        self.train(3, *snapshots, *PARTITIONED, "solver.epochs=20", "--resume")
        self.assertAlmostEqual(self.final()["loss"] / loss, 1, delta=0.005)
        self.check_cold_rows()

    def test_prepared_training_data_keeps_the_cold_ids_of_a_test_file(self):
        self.call(PROGRAM, "prepare", "train.csv", "--objective", "implicit", "--out", "prepared")
        self.train(2, "data.train=prepared")
        self.assertEqual(self.final()["parts"]["cold_items"]["interactions"], 1200)

    @long_only
    def test_conditions_compare_models_with_their_cold_rows(self):
        condition = 'output.publish_if=["recall@20 >= 0.9 * previous"]'
        cold = ("model.cold_share=0.3", "data.test=cold.csv")
        self.train(2, *PARTITIONED, condition, *cold)
        self.train(2, *PARTITIONED, condition, *cold, "model.seed=2")
        self.train(2, *PARTITIONED, condition, *cold, "model.cold_scale=0.01", status=3)

    def test_workers_must_have_the_same_features(self):
        script = 'exec "$@" --item-features items$CONCERTO_RANK.csv'
        text = (self.scratch / "items.csv").read_text()
        (self.scratch / "items0.csv").write_text(text)
        (self.scratch / "items1.csv").write_text(text.replace(",g1,", ",g2,"))
        self.assertIn("data.item_features", self.train(2, script=script, status=2))


if __name__ == "__main__":
    unittest.main()
