"""Jobs whose machines share no folder, so that each has only some parts of the prepared data."""
import random
import shutil
import signal
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import long_only, variants

CONFIG = """
data = {train = "../train.csv", item_features = "../items.csv", validation = "../validation.csv", split.test = 0.1}
model = {rank = 8, objective = "implicit", trend = "7d", recency = 1}
solver = {epochs = 3, tolerance = 0}
compute = {backend = "cpu", threads = 1}
replication.layout = "partitioned"
cluster.collectives = "channel"
output = {model = "model", report = "../report.json"}
"""
OWN_FOLDER = 'mkdir -p m$CONCERTO_RANK; cd m$CONCERTO_RANK; cp ../run.toml .; exec "$@"'
ENDLESS = "solver.epochs=1000000"
AGAIN = "prepares all of it again"


class SeparateDisksTest(ElasticJobsTest):
    def setUp(self):
        super().setUp()
        (self.scratch / "run.toml").write_text(CONFIG)
        draw = random.Random(1)
        for name, count in (("train", 90_000), ("validation", 3000)):
            users = (draw.randrange(3000) for _ in range(count))
            lines = (f"u{user},i{user % 5 + 5 * draw.randrange(100)},{10**9 + draw.randrange(10**7)}\n"
                     for user in users)
            (self.scratch / f"{name}.csv").write_text("user,item,timestamp\n" + "".join(lines))
        (self.scratch / "items.csv").write_text("item,kind\n" + "".join(f"i{k},k{k % 5}\n" for k in range(510)))
        self.train(1, script=OWN_FOLDER)
        self.expected = self.take_model()

    def take_model(self):
        """Returns the files that do not depend on rounding, and checks that the users get the items of their group."""
        model = min(self.scratch.glob("m?/model*/manifest.json")).parent
        lists = [line.split() for line in self.call(PROGRAM, "recommend", model, "--users", "all", "--top", 1)
                 .stdout.splitlines()]
        self.assertGreater(sum(int(user[1:]) % 5 == int(item[1:]) % 5 for user, item, _ in lists), 2950)
        files = {path.name: hash(path.read_bytes()) for path in (*model.glob("seen*"), *model.glob("*_ids*"))}
        for folder in self.scratch.glob("m?"):
            shutil.rmtree(folder)
        return files

    def parts_of(self, rank):
        return {int(path.parent.name.rpartition("-")[2])
                for path in self.scratch.glob(f"m{rank}/.concerto-data-*/prepared.part-*/by_user.columns")}

    def start_endless(self, *settings, options=("--max-restarts", 0, "--min-ranks", 2)):
        job = self.start_job(4, ENDLESS, *settings, options=options, script=OWN_FOLDER)
        job.await_epoch()
        return job

    def finish(self, job):
        for _ in range(3):
            job.await_epoch()
        log = job.stop()
        self.assertEqual(self.take_model(), self.expected)
        return log

    def test_the_job_gives_the_model_of_one_worker(self):
        metrics = self.read_json("report.json")["final"]["metrics"]
        self.assertNotIn(AGAIN, self.train(4, script=OWN_FOLDER))
        for name, value in self.read_json("report.json")["final"]["metrics"].items():
            self.assertAlmostEqual(value, metrics[name], delta=2e-3)
        self.assertEqual(list(self.scratch.glob("m?/.concerto-data-*")), [])
        self.assertEqual(self.take_model(), self.expected)

    def test_the_parts_of_a_lost_machine_are_copied_again(self):
        job = self.start_endless()
        self.assertEqual([self.parts_of(rank) for rank in range(4)], [{3, 0}, {0, 1}, {1, 2}, {2, 3}])
        self.signal_rank(0)
        self.await_that(lambda: 0 in self.parts_of(2) and 3 in self.parts_of(1), "the copies")
        job.await_line("training continues with 3 workers")
        self.assertNotIn(AGAIN, self.finish(job))

    def test_the_data_is_prepared_again_if_both_copies_are_lost(self):
        job = self.start_endless()
        for number in (signal.SIGSTOP, signal.SIGKILL):
            for rank in (1, 2):
                self.signal_rank(rank, number)
        job.await_line(AGAIN)
        self.finish(job)

    @long_only
    def test_restarted_workers_serve_the_parts_of_their_machines(self):
        job = self.start_endless(options=("--max-restarts", 9))
        for rank in range(4):
            self.signal_rank(rank)
            job.await_line(f"rank {rank} has joined")
            job.await_epoch()
        self.assertLess(max(len(self.parts_of(rank)) for rank in range(4)), 4)
        self.assertNotIn(AGAIN, self.finish(job))

    @long_only
    def test_load_balancing_and_relaxed_levels_read_the_parts_of_others(self):
        slow = ["emulation.pace=2", "emulation.slow_ranks=1", "emulation.slow_factor=4", "solver.epochs=12"]
        for settings in (["replication.placement=leased", *slow],
                         ["replication.layout=auto", "replication.level=eventual"]):
            with self.subTest(settings):
                self.assertNotIn(AGAIN, self.train(4, *settings, script=OWN_FOLDER))
                self.assertEqual(self.take_model(), self.expected)

    def test_a_worker_is_killed_while_it_writes(self):
        for rank, name in variants((2, "by_user.times"), long=[(0, "by_item.columns"), (1, "/parts"),
                                                               (0, "_factors.bin"), (2, "user_factors.bin")]):
            with self.subTest(rank=rank, name=name):
                job = self.start_job(4, options=("--max-restarts", 0, "--min-ranks", 2),
                                     script=self.with_faults({rank: f"kill 1 {name}"}) + OWN_FOLDER)
                self.assertIn("disk fault", job.await_end(0))
                self.assertEqual(self.take_model(), self.expected)

    @long_only
    def test_a_worker_is_killed_while_the_settings_are_compared(self):
        for rank in (0, 2):
            job = self.start_job(4, "model.auto=true", "model.loss=squared", "solver.epochs=30", script=OWN_FOLDER)
            job.await_line("comparing settings")
            self.signal_rank(rank)
            job.await_end(0)
            self.take_model()


if __name__ == "__main__":
    unittest.main()
