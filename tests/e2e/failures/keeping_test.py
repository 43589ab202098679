#!/usr/bin/env python3
"""A run of several ranks that cannot go on leaves its last complete epoch, written by one survivor.

Frozen ranks are in cluster_test.py, a cut wire and a lost store in namespaces_test.py.
"""
import os
import re
import shutil
import signal
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from training_jobs import TrainingJobsTest

KEPT = r"epoch (\d+), the last complete epoch, was saved to ([\w/.@]+)"


class KeepingTest(TrainingJobsTest):
    def await_kept(self, process, place, statuses=(128 + signal.SIGKILL,)):
        """The epoch that was written there last, and all that was said. Only a later epoch replaces a saved one."""
        err = self.await_end(process, *statuses)
        kept = re.findall(KEPT, err)
        self.assertEqual({where for _, where in kept}, {place}, err[-4000:])
        self.assertEqual(len(set(kept)), len(kept), err[-4000:])
        self.assertIn("this rank begins to write epoch", err)
        self.assertNotIn('"event":"saving"', err)
        return max(int(epoch) for epoch, _ in kept), err

    def lose(self, rank, *settings, after="epoch 20/"):
        process = self.start_ranks(3, *settings)
        self.await_words(process, after)
        self.signal_rank(rank)
        return process

    def rmse(self, model):
        self.call(PROGRAM, "evaluate", model, "--data", "data", "--metrics", "rmse", "--report", "measured.json")
        return self.read_json("measured.json")["final"]["metrics"]["rmse"]

    def test_the_epoch_is_saved_beside_the_model(self):
        epoch, _ = self.await_kept(self.lose(0, "replication.collective=factors"), "out/model.partial")
        self.assertEqual(self.outputs(), ["model.partial"])
        self.train(0, f"solver.epochs={epoch}", "output.model=whole")
        self.assertTrue(self.factors("out/model.partial") == self.factors("whole"))
        (self.scratch / "out/model.partial").rename(self.scratch / "out/model")
        _, err = self.await_kept(self.lose(1, "solver.kind=sgd"), "out/model.partial")
        self.assertIn("users that were lost or partly updated, from the item factors", err)
        self.assertEqual(self.outputs(), ["model", "model.partial"])
        self.assertTrue(self.factors() == self.factors("whole"))

    def test_what_has_not_been_judged_is_not_published(self):
        self.await_kept(self.lose(2, 'output.publish_if=["rmse <= 100"]'), "out/model.partial")
        self.assertEqual(self.outputs(), ["model.partial"])

    def test_levels_but_strong_keep_a_good_model(self):
        self.train(0, "solver.epochs=20", "solver.kind=sgd", "output.model=whole")
        bounded = self.lose(0, "replication.level=bounded", "solver.kind=sgd")
        self.await_kept(bounded, "out/model.partial")
        self.assertLess(self.rmse("out/model.partial"), 1.1 * self.rmse("whole"))
        eventual = self.lose(1, "replication.level=eventual")
        self.await_kept(eventual, "out/model.partial")
        self.assertLess(self.rmse("out/model.partial"), 1.1 * self.rmse("whole"))

    def test_a_rank_that_dies_while_the_model_is_written(self):
        settings = ("solver.epochs=3", "replication.collective=factors")
        self.train(0, "solver.epochs=3", "output.model=whole")
        for rank in (0, 2):
            dies_of_writing = f'if [ $CONCERTO_RANK = {rank} ]; then ulimit -c 0; ulimit -f 1; fi; exec "$@"'
            process = self.start_ranks(3, *settings, script=dies_of_writing)
            # Survivors may be done before the system has cleared the dead one away, and its lock on what it began.
            self.await_kept(process, "out/model.partial", (1, 128 + signal.SIGXFSZ))
            self.assertTrue(self.factors("out/model.partial") == self.factors("whole"))
            self.assertEqual([name for name in self.outputs() if ".tmp-" not in name], ["model.partial"])
            shutil.rmtree(self.scratch / "out/model.partial")

    def test_a_refused_version_is_kept_though_a_rank_dies_writing_it(self):
        dies_of_writing = 'if [ $CONCERTO_RANK = 2 ]; then ulimit -c 0; ulimit -f 1; fi; exec "$@"'
        process = self.start_ranks(3, "solver.epochs=3", "output.tag=monday", 'output.publish_if=["rmse >= 100"]',
                                   script=dies_of_writing)
        self.await_kept(process, "out/model.partial", (1, 128 + signal.SIGXFSZ))

    def test_a_survivor_asks_its_launcher_for_time(self):
        process = self.start_ranks(2, script='[ $CONCERTO_RANK = 0 ] || exec 2> said; exec "$@"')
        self.await_words(process, "epoch 20/")
        self.signal_rank(0)
        self.await_end(process, 128 + signal.SIGKILL)
        self.assertIn('{"program":"concerto","event":"saving"}', (self.scratch / "said").read_text().splitlines())

    def test_nothing_is_kept_of_divergence(self):
        err = self.train(3, "solver.kind=sgd", "solver.learning_rate=3", status=1)
        self.assertIn("training diverged", err)
        self.assertEqual(self.outputs(), [])


class CutOffTest(ElasticJobsTest):
    def test_a_rank_without_the_store_leaves_the_place_of_the_model_to_members_that_live(self):
        script = 'echo $PPID > launcher; [ $CONCERTO_RANK = 0 ] || exec 2> said; exec "$@"'
        self.start_job(2, "emulation.pace=20", script=script).await_line("epoch 3/")
        launcher = self.await_files("launcher")[0]
        os.kill(launcher, signal.SIGSTOP)
        self.signal_rank(0, signal.SIGSTOP)
        try:
            self.assert_gone(*self.await_files("pid.1"))
            said = (self.scratch / "said").read_text()
            self.assertIn("was saved to out/model.partial", said)
            self.assertEqual(self.outputs(), ["model.partial"])
        finally:
            os.kill(launcher, signal.SIGKILL)
        self.assert_gone(*self.await_files("pid.0"))


if __name__ == "__main__":
    unittest.main()
