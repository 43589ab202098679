"""Jobs whose workers hold only their own users, and the commands that read a model a part at a time."""
import os
import re
import signal
import unittest

from elastic_jobs import ElasticJobsTest
from launching import LAUNCHER, PROGRAM
from long_runs import long_only
from training_jobs import CONFIG

PARTITIONED = ("replication.layout=partitioned", "solver.inner=cg", "solver.accelerate=false")
SNAPSHOTS = ("output.checkpoints=snaps", "output.checkpoint_every=2")
# Each worker of four holds 20 MB of users, and a checkpoint takes several batches.
WIDE = ("model.rank=512", "solver.inner=cg", "solver.cg_steps=1")


def with_own(rank, folder):
    """A script with which one worker does not share a folder with the others."""
    return (f'if [ $CONCERTO_RANK = {rank} ]; then exec unshare --mount sh -c '
            f'\'mount -t tmpfs none {folder} && exec "$@"\' sh "$@"; fi; exec "$@"')


class PartitionedTest(ElasticJobsTest):
    def loss(self):
        return self.read_json("report.json")["final"]["loss"]

    def rmse_of(self, model):
        self.call(PROGRAM, "evaluate", model, "--data", "data", "--report", "evaluated.json")
        return self.read_json("evaluated.json")["final"]["metrics"]["rmse"]

    def use_data(self, table):
        (self.scratch / "run.toml").write_text(CONFIG.replace('train = "data", test = "data"', table))

    def make_tall_data(self):
        self.call(PROGRAM, "synth", "--users", 40000, "--items", 50, "--entries", 120000, "--out", "text")
        self.call(PROGRAM, "prepare", "text/train.txt", "--out", "tall")
        self.use_data('train = "tall"')

    def test_any_number_of_workers_has_the_loss_of_one_process(self):
        self.train(0, *PARTITIONED, "solver.epochs=5")
        expected, rmse = self.loss(), self.rmse_of("out/model")
        for ranks in (2, 3):
            self.assertIn("the factors are partitioned", self.train(ranks, *PARTITIONED, "solver.epochs=5"))
            self.assertEqual(self.read_json("report.json")["replication"]["layout"], "partitioned")
            self.assertAlmostEqual(self.loss(), expected, delta=1e-5 * expected)
            self.assertAlmostEqual(self.rmse_of("out/model"), rmse, delta=1e-4)

    def test_a_tile_may_have_fewer_rows_than_there_are_workers(self):
        (self.scratch / "tiny.csv").write_text("1,10\n2,10\n2,11\n3,12\n3,13\n")
        losses = []
        for launcher in ((), (LAUNCHER, "--nproc-per-node", 2, "--")):
            self.call(*launcher, PROGRAM, "train", "tiny.csv", "--out", "tiny", "--report", "report.json",
                      "--objective", "implicit", "--factors", 2, "--epochs", 2, "--set", "solver.inner=cholesky",
                      "--set", PARTITIONED[0], "--set", "data.ids=labels")
            losses.append(self.loss())
        self.assertAlmostEqual(*losses, delta=1e-4 * losses[0])

    def test_a_run_resumes_on_fewer_workers_and_starts_from_a_model(self):
        self.train(3, *PARTITIONED, "solver.epochs=6", "output.model=out/whole")
        expected = self.loss()
        self.train(3, *PARTITIONED, *SNAPSHOTS, "solver.epochs=4", "output.model=out/first")
        self.train(2, *PARTITIONED, *SNAPSHOTS, "solver.epochs=6", "--resume")
        self.assertAlmostEqual(self.loss(), expected, delta=1e-5 * expected)
        err = self.train(2, *PARTITIONED, "solver.epochs=2", "model.warm_start=out/first")
        self.assertIn("found 500 of 500 users", err)
        self.assertAlmostEqual(self.loss(), expected, delta=1e-5 * expected)

    def test_a_condition_compares_with_the_previous_model(self):
        self.train(2, *PARTITIONED, "solver.epochs=6")
        before = self.factors()
        condition = 'output.publish_if=["rmse <= previous"]'
        self.assertIn("was not replaced", self.train(2, *PARTITIONED, "solver.epochs=1", condition, status=3))
        self.assertTrue(self.factors() == before)

    @long_only
    def test_workers_without_the_shared_directories_send_and_receive_their_users(self):
        self.require_mounts()
        self.make_tall_data()
        self.train(3, *WIDE, "solver.epochs=3", "output.model=out/shared")
        self.train(3, *WIDE, *SNAPSHOTS, "solver.epochs=2", script="mkdir -p snaps; " + with_own(1, "snaps"))
        self.train(3, *WIDE, *SNAPSHOTS, "solver.epochs=3", "--resume", script=with_own(1, "snaps"))
        self.assertEqual(self.read_json("report.json")["snapshots"]["resumed_epoch"], 2)
        self.assertTrue(self.factors() == self.factors("out/shared"))
        err = self.train(3, *WIDE, "solver.epochs=3", "output.model=out/sent", script=with_own(2, "out"))
        self.assertIn("with rows from 2 of 3 workers", err)
        self.assertTrue(self.factors("out/sent") == self.factors("out/shared"))

    def test_a_failed_job_keeps_all_users(self):
        job = self.start_job(3, "emulation.pace=100", *PARTITIONED, options=["--max-restarts", 0])
        while job.await_epoch() < 8:
            pass
        self.signal_rank(1)
        self.assertIn("recomputed the factors of", job.await_end(2, 128 + signal.SIGKILL))
        salvaged = self.rmse_of("out/model.partial")
        self.train(0, *PARTITIONED, "solver.epochs=8")
        self.assertLess(salvaged, 1.02 * self.rmse_of("out/model"))

    @unittest.skipIf("asan" in str(PROGRAM) or "tsan" in str(PROGRAM), "sanitizers take memory of their own")
    def test_survivors_without_room_wait_for_a_replacement(self):
        self.make_tall_data()
        # One worker needs 124 MB, and each of two about 75 MB, besides the libraries, whose size depends on the system.
        limit = "compute.memory_limit_bytes=120000000"
        self.assertIn("use at least 2 workers", self.train(1, *WIDE, limit, status=2))
        job = self.start_job(2, *WIDE, limit, options=["--max-restarts", 1])
        job.await_epoch()
        self.signal_rank(1)
        job.await_line("the model needs the memory of 2 workers, and only 1 remains")
        job.await_line("training continues with 2 workers")
        job.await_epoch()
        self.assertNotIn("training continues with 1 worker", job.stop())
        report = self.read_json("report.json")
        self.assertLess(report["final"]["peak_rss_bytes"],
                        1.1 * report["replication"]["predicted_peak_bytes"])

    @unittest.skipIf("asan" in str(PROGRAM) or "tsan" in str(PROGRAM), "sanitizers take memory of their own")
    @long_only
    def test_reading_an_earlier_model_stays_within_the_prediction(self):
        self.make_tall_data()
        self.use_data('train = "text/train.txt", split = {test = 0.1}')
        self.train(0, *WIDE, "solver.epochs=1")
        for settings in (("model.rank=4", 'output.publish_if=["rmse < 0.001 * previous"]'),
                         (*WIDE, "model.warm_start=out/model", 'output.publish_if=["entries < 1"]')):
            self.train(2, *PARTITIONED, *settings, "solver.epochs=1", status=3)
            report = self.read_json("report.json")
            self.assertLess(report["final"]["peak_rss_bytes"], 1.1 * report["replication"]["predicted_peak_bytes"])

    def test_text_is_read_once_and_gives_the_model_of_one_process(self):
        self.call(PROGRAM, "synth", "--users", 5000, "--items", 500, "--entries", 150000, "--out", "long")
        self.assertGreater(os.path.getsize(self.scratch / "long/train.txt"), 2**20)
        self.use_data('train = "long/train.txt", validation = 0.1, split = {test = 0.1}')
        run = ("solver.epochs=2", "compute.deterministic=true", "output.keep_seen=true")
        self.train(0, *run, "output.model=out/alone")
        expected = self.read_json("report.json")["data"]
        self.assertEqual(self.train(3, *run).count("reading long/train.txt"), 1)
        self.assertEqual(self.read_json("report.json")["data"], expected)
        self.assertEqual(self.outputs(), ["alone", "model"])
        for file in (self.scratch / "out/alone").iterdir():
            if file.name != "manifest.json":
                self.assertTrue(file.read_bytes() == (self.scratch / "out/model" / file.name).read_bytes(), file.name)

    def test_parts_of_the_users_add_up_to_all_recommendations(self):
        self.train(0, "solver.epochs=2")

        def lines(*more):
            done = self.call(PROGRAM, "recommend", "out/model", "--users", "all", "--exclude", "data", *more)
            return done.stdout.splitlines()

        for header in ((), ("--write-header",)):
            self.assertEqual([line for k in (1, 2, 3) for line in lines("--part", f"{k}/3", *header)], lines(*header))
        for wrong in ("0/3", "4/3", "2", "1/x"):
            err = self.call(PROGRAM, "recommend", "out/model", "--users", "all", "--part", wrong, status=2).stderr
            self.assertIn("must be K/N", err)

    @unittest.skipIf("asan" in str(PROGRAM) or "tsan" in str(PROGRAM), "sanitizers take memory of their own")
    def test_one_process_streams_prepared_data_and_writes_the_same_factors(self):
        self.call(PROGRAM, "synth", "--users", 20000, "--items", 2000, "--entries", 6000000, "--out", "many")
        self.call(PROGRAM, "prepare", "many/train.txt", "--out", "large")
        self.use_data('train = "large"')
        run = ("solver.epochs=2",)
        self.train(0, *run, "output.model=out/held")
        self.assertIn("streamed from disk", self.train(0, *run, "compute.memory_limit_bytes=80000000"))
        self.assertTrue(self.factors() == self.factors("out/held"))

    @unittest.skipIf("asan" in str(PROGRAM) or "tsan" in str(PROGRAM), "sanitizers take memory of their own")
    def test_the_advice_to_a_process_that_streams_its_data_works(self):
        self.call(PROGRAM, "synth", "--users", 40000, "--items", 500, "--entries", 1000000, "--out", "many")
        self.call(PROGRAM, "prepare", "many/train.txt", "--memory-limit", "1GiB", "--out", "large")
        self.use_data('train = "large"')
        run = ("model.rank=256", "solver.epochs=1")
        low = "compute.memory_limit_bytes=30000000"
        refused = self.train(0, *run, "solver.inner=cg", low, status=2)
        self.assertIn("streamed from disk", refused)
        self.assertIn("several machines", refused)
        self.train(0, *run, "solver.inner=cg", "compute.memory_limit_bytes=" + re.search(r"least (\d+)", refused)[1])
        self.assertNotIn("several machines", self.train(0, *run, "solver.kind=subspace", low, status=2))


if __name__ == "__main__":
    unittest.main()
