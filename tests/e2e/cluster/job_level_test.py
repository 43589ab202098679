#!/usr/bin/env python3
"""`concerto job level`: the level of a running job is changed by hand."""
import json
import re
import signal
import subprocess
import unittest

import etcd_process
from elastic_jobs import ElasticJobsTest
from launching import PROGRAM, SECONDS, clean_environment
from long_runs import long_only

PACED = ("emulation.pace=20", "cluster.dead_after_ms=60000")
MANUAL = (*PACED, "replication.control=manual")


class JobLevelTest(ElasticJobsTest):
    def start_training(self, ranks, *settings, options=()):
        job = self.start_job(ranks, *settings, options=options)
        job.await_epoch()
        return job

    def status(self, *reach):
        return json.loads(self.control("status", "--json", *reach).stdout)["replication"]

    def set_level(self, job, *words, epochs=1):
        """The setting in words and its first sweep, once so many further epochs are done."""
        said = self.control("level", *words).stdout
        setting, sweep = re.fullmatch(r"level is (.+) from sweep (\d+): an operator .*\n", said).groups()
        job.await_line(re.escape(said), since=0)
        while job.await_epoch() < int(sweep) + epochs:
            pass
        return setting, int(sweep)

    def stop_for_report(self, job):
        job.stop()
        report = self.read_json("report.json")
        self.assertEqual([one["epoch"] for one in report["epochs"]], list(range(1, len(report["epochs"]) + 1)))
        return report

    def turn_every_way(self, *settings):
        job = self.start_training(3, *MANUAL, "emulation.slow_ranks=1", "emulation.slow_factor=4", *settings)
        self.assertEqual(self.control("level", "strong").stdout, "level is already strong\n")
        levels = ["eventual", "bounded", "strong", "bounded", "eventual", "strong"]
        # The first epoch at a level skips nothing, and a skipped step shows as lag only in the epoch after it.
        told = [self.set_level(job, level, epochs=1 if level == "strong" else 3) for level in levels]
        report = self.stop_for_report(job)
        replication = report["replication"]
        changes = replication["changes"]
        self.assertEqual([(one["to"], one["sweep"]) for one in changes], told)
        self.assertEqual([one["items"]["level"] for one in changes], levels)
        self.assertEqual([one["from"] for one in changes], ["strong"] + [one["to"] for one in changes[:-1]])
        self.assertEqual({one["by"] for one in changes}, {"operator"})
        self.assertGreater(min(one["cost_seconds"] for one in changes), 0)
        self.assertNotIn(None, changes[-1]["effect"].values())
        self.assertGreater(replication["lag"]["max"], 0)
        self.assertEqual(sum("level is" in line for line in job.lines), len(levels))
        self.assertEqual(report["membership"]["changes"], [])
        self.assertLess(report["final"]["loss"], report["epochs"][0]["loss"])

    def test_als_goes_from_every_level_to_every_other(self):
        self.turn_every_way()

    def test_sgd_goes_from_every_level_to_every_other(self):
        self.turn_every_way("solver.kind=sgd")

    def test_a_table_has_a_level_of_its_own(self):
        job = self.start_training(2, *PACED, "replication.level=bounded")
        self.set_level(job, "eventual", "--table", "items")
        setting, _ = self.set_level(job, "bounded", "--table", "users", "--max-lag", 5)
        self.assertEqual(setting, "items eventual, users bounded (max_lag 5)")
        status = self.status()
        self.assertEqual(status["users"], {"level": "bounded", "max_lag": 5})
        self.assertEqual((status["control"], status["placement"], len(status["changes"])), ("fixed", "ring", 2))
        self.assertIn(f"level      {setting}\n", self.control("status").stdout)
        self.assertEqual(self.set_level(job, "strong", "--table", "users")[0], "items eventual, users strong")
        self.set_level(job, "bounded", "--table", "users")
        self.assertIn('replication.control = "auto"', self.control("level", "auto", status=2).stderr)
        replication = self.stop_for_report(job)["replication"]
        self.assertEqual((replication["level"], replication["final_level"]), ("bounded", setting))

    @long_only
    def test_changes_and_requests_outlive_the_coordinator_and_a_rollback(self):
        job = self.start_training(3, *MANUAL, "output.checkpoints=snaps", "output.checkpoint_every=2",
                                  "output.checkpoint_keep=1000", options=("--max-restarts", 1, "--min-ranks", 1))
        snapshot = job.await_line(r"checkpoint (\S+) is written", since=0)[1]
        self.set_level(job, "bounded")
        self.signal_rank(0, signal.SIGSTOP)
        with subprocess.Popen([PROGRAM, "job", "level", self.scratch.name, "eventual"], text=True,
                              stdout=subprocess.PIPE, env=clean_environment()) as asking:
            self.assertEqual(self.status()["level"], "bounded")
            self.signal_rank(0)
            self.assertIn("level is eventual from sweep", asking.communicate(timeout=SECONDS)[0])
        job.await_line("rank 0 has joined", since=0)
        self.set_level(job, "bounded", "--max-lag", 1)
        self.control("rollback", snapshot)
        self.assertEqual(self.control("level", "bounded").stdout, "level is already bounded (max_lag 1)\n")
        self.set_level(job, "strong")
        report = self.stop_for_report(job)
        changes = report["replication"]["changes"]
        self.assertEqual([one["users"]["max_lag"] for one in changes], [2, None, 1, 0])
        self.assertGreater(changes[-1]["cost_seconds"], 0)
        self.assertEqual([one["change"] for one in report["membership"]["changes"]], ["lost", "joined", "rolled_back"])

    def test_an_operator_holds_the_dial_of_an_automatic_run_until_it_is_given_back(self):
        job = self.start_training(2, *PACED, "replication.control=auto", "solver.kind=sgd", "emulation.slow_ranks=1",
                                  "emulation.slow_factor=3")
        self.set_level(job, "strong")
        self.assertIn("held by an operator", self.control("status").stdout)
        self.assertEqual(self.set_level(job, "auto")[0], "eventual")
        self.assertFalse(self.status()["set_by_operator"])
        changes = self.stop_for_report(job)["replication"]["changes"]
        self.assertIn("operator operator", " ".join(one["by"] for one in changes))

    def test_a_job_in_etcd_is_reached_there(self):
        if etcd_process.why_not():
            print(etcd_process.why_not(), flush=True)
            self.skipTest(etcd_process.why_not())
        etcd = etcd_process.Etcd()
        self.addCleanup(etcd.remove)
        reach = ("--rendezvous", etcd.address)
        job = self.start_training(2, *MANUAL, options=reach)
        self.set_level(job, "eventual", *reach)
        self.assertEqual(self.status(*reach)["level"], "eventual")
        self.assertEqual(self.stop_for_report(job)["replication"]["final_level"], "eventual")

    def test_a_run_whose_level_cannot_change_says_how_to_start_one(self):
        for ranks, settings, remedy in ((2, PACED, 'replication.control = "manual"'), (1, MANUAL, "two or more")):
            job = self.start_training(ranks, *settings, f"output.model=of-{ranks}", options=("--max-ranks", 3))
            self.assertIn(remedy, self.control("level", "eventual", status=2).stderr)
            self.assertEqual(self.status()["level"], "strong")
            job.stop()

    def test_bad_words_are_refused_before_the_job_is_looked_for(self):
        for words, problem in (("", "and a LEVEL"), ("weak", "not 'weak'"), ("strong --table rows", "not 'rows'"),
                               ("eventual --max-lag 1", "applies only to the level bounded"),
                               ("bounded --max-lag -1", "--max-lag"), ("bounded --max-lag 1000001", "at most"),
                               ("auto --table items", "both factor matrices")):
            self.assertIn(problem, self.control("level", *words.split(), status=2).stderr)
        self.assertIn("apply only to level", self.control("status", "--table", "items", status=2).stderr)


if __name__ == "__main__":
    unittest.main()
