#!/usr/bin/env python3
"""Ranks and stores that fall silent: who is expelled, on whose word, and what a rank does when it wakes."""
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time
import unittest

from elastic_jobs import ElasticJobsTest, Launcher
from etcd_process import Etcd, base64_of, why_not
from launching import children_of, clean_environment
from long_runs import long_only
from training_jobs import train_command

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "support"))
from two_machines import TwoMachines, obstacle

NO_MACHINES = obstacle() or ("" if shutil.which("nft") else "a firewall needs the program nft (nftables)")
IDLING = ("emulation.pace=50", "cluster.dead_after_ms=3000")
PUT_KEY = """
import http.client, sys
etcd = http.client.HTTPConnection(sys.argv[1])
etcd.request("POST", "/v3/kv/put", sys.argv[2])
assert etcd.getresponse().status == 200
"""


class LauncherAsWitnessTest(ElasticJobsTest):
    def test_of_two_ranks_one_is_stopped(self):
        job = self.start_job(2, *IDLING, options=["--max-restarts", 0, "--min-ranks", 1])
        job.await_epoch()
        self.signal_rank(0, signal.SIGSTOP)
        job.await_line(r"rank 0 is lost: no heartbeat for \S+ s as seen by rank 1, "
                       r"confirmed by a launcher .* after \S+ s")
        job.await_line(r"\[rank 1\].*epoch \d+/")
        job.stop()
        self.assertEqual(self.read_json("report.json")["membership"]["ranks_lost"], 1)


class StallTest(ElasticJobsTest):
    """The step of the last rank does not return, while its process lives and answers."""
    HANGS = ("emulation.pace=20", "emulation.phases=[{from_seconds = 1, slow_ranks = 1, slow_factor = 1e6}]")
    SURVIVING = ("--max-restarts", 0, "--min-ranks", 1)

    def test_it_is_expelled_at_every_level(self):
        jobs = [self.start_launcher(["--nproc-per-node", 3, *self.SURVIVING], *self.HANGS, f"output.model={level}",
                                    "cluster.stalled_after_ms=6000", f"replication.level={level}")
                for level in ("strong", "bounded", "eventual")]
        for job in jobs:
            job.await_line("rank 2 is lost: alive, but no progress")
            job.await_line("training continues with 2 workers")
            job.await_epoch()

    @long_only
    def test_it_is_found_also_when_the_others_wait_for_it_to_connect_anew(self):
        job = self.start_job(3, *self.HANGS, "cluster.stalled_after_ms=8000", options=self.SURVIVING)
        job.await_line("completed the rendezvous")  # A slow build hangs before its first epoch has ended.
        time.sleep(4)
        self.signal_rank(1)
        job.await_line("rank 2 is lost: alive, but no progress")
        job.await_line("training continues with 1 worker")
        job.await_epoch()


class SuspensionTest(ElasticJobsTest):
    SECONDS_STOPPED = 6  # longer than a rank, or the embedded store, may be silent

    def suspend(self, ranks, with_ranks):
        job = self.start_job(ranks, "emulation.pace=50", options=["--max-restarts", 0])
        job.await_epoch()
        [launcher] = children_of(job.process.pid)
        stopped = [job.process.pid, launcher, *(children_of(launcher) if with_ranks else [])]
        try:
            for process in stopped:
                os.kill(process, signal.SIGSTOP)
            time.sleep(self.SECONDS_STOPPED)
        finally:
            for process in reversed(stopped):
                os.kill(process, signal.SIGCONT)
        job.await_line("rank 0 is resuming")
        job.await_epoch()
        job.stop()

    def test_a_job_that_survives_no_loss_is_suspended_whole(self):
        self.suspend(3, with_ranks=True)

    def test_a_single_rank_waits_for_its_launcher(self):
        self.suspend(1, with_ranks=False)


class RanksByHand(ElasticJobsTest):
    """Without a launcher, which would tell of deaths and kill the expelled."""

    def set_policy(self, ranks, min_ranks, within=()):
        """What a launcher writes for --max-restarts 0 --max-ranks 8."""
        entry = {"key": base64_of("/concerto/night/keys/run/policy"), "value": base64_of(f"1 {ranks} 0 {min_ranks} 8")}
        self.call(*within, sys.executable, "-c", PUT_KEY, self.store.removeprefix("etcd://"), json.dumps(entry))

    def start_rank(self, rank, ranks, *settings, within=(), **more):
        variables = {"JOB": "night", "RANK": rank, "WORLD_SIZE": ranks, "LOCAL_RANK": rank, "LOCAL_SIZE": ranks,
                     "NODE_RANK": 0, "INCARNATION": 1, "STORE": self.store, **more}
        return self.spawn([*within, *train_command(*IDLING, *settings)],
                          **{f"CONCERTO_{name}": str(value) for name, value in variables.items()})

    def spawn(self, command, **variables):
        process = subprocess.Popen(command, cwd=self.scratch, env=clean_environment(**variables), text=True,
                                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        self.addCleanup(process.stderr.close)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return Launcher(process)

    def start_run(self, count, min_ranks=2):
        self.set_policy(count, min_ranks)
        ranks = [self.start_rank(rank, count) for rank in range(count)]
        ranks[0].await_epoch()
        return ranks


@unittest.skipIf(why_not(), why_not())
class OneMachineTest(RanksByHand):
    def setUp(self):
        super().setUp()
        self.etcd = Etcd()
        self.addCleanup(self.etcd.remove)
        self.store = f"etcd://127.0.0.1:{self.etcd.port}"

    def test_a_rank_that_wakes_after_its_expulsion_is_fenced_off(self):
        sleeper, first, second = self.start_run(3)
        sleeper.process.send_signal(signal.SIGSTOP)
        first.await_line(r"rank 0 is lost: no heartbeat for \S+ s as seen by ranks 1 and 2; evicted after \S+ s")
        first.await_epoch()
        sleeper.process.send_signal(signal.SIGCONT)
        self.assertIn("rank 0 was evicted and fenced off", sleeper.await_end(1))
        self.assertEqual(self.outputs(), [])
        first.stop()
        second.await_end(0)
        self.assertEqual(self.outputs(), ["model.partial"])

    def test_a_loss_that_leaves_too_few_is_named(self):
        *survivors, victim = self.start_run(3, min_ranks=3)
        victim.process.kill()
        for rank in survivors:
            self.assertRegex(rank.await_end(1),
                             "rank 2 is dead: .* as seen by ranks 0 and 1, .* 2 of the 3 workers that --min-r")

    def test_ranks_pause_while_the_store_is_silent(self):
        ranks = self.start_run(2)
        self.addCleanup(self.etcd.process.send_signal, signal.SIGCONT)
        self.etcd.process.send_signal(signal.SIGSTOP)
        for rank in ranks:
            rank.await_line(r"rank \d is pausing: its lease has not been renewed by etcd")
        self.etcd.process.send_signal(signal.SIGCONT)
        for rank in ranks:
            rank.await_line(r"rank \d is resuming")
        ranks[0].await_epoch()
        self.assertNotIn("is lost", ranks[0].stop() + ranks[1].await_end(0))

    def test_a_joiner_that_does_not_fit_gets_its_error_and_harms_nobody(self):
        ranks = self.start_run(2)
        for joiner, words in ((self.start_rank(2, 3, "model.rank=5", JOINS=1), "model.rank is 6 on rank 0 and 5 on"),
                              (self.start_rank(0, 2, "model.rank=5", JOINS=1, INCARNATION=2), "and 5 on this worker"),
                              (self.start_rank(1, 2, JOINS=1), "rank 1 has already been in the run as incarnation 1"),
                              (self.start_rank(8, 9, JOINS=1), "number of workers in this run is 8")):
            self.assertIn(words, joiner.await_end(2))
        ranks[0].stop()
        ranks[1].await_end(0)
        self.assertEqual(self.read_json("report.json")["membership"]["changes"], [])


@unittest.skipIf(why_not(), why_not())
@unittest.skipIf(NO_MACHINES, f"SKIPPED: {NO_MACHINES}")
class JoinerOfAnotherMachineTest(RanksByHand):
    def setUp(self):
        super().setUp()
        self.machines = TwoMachines()
        self.addCleanup(self.machines.close)
        url = f"http://{self.machines.addresses[0]}:2379"
        self.store = url.replace("http", "etcd")
        etcd = self.spawn([*self.machines.within(0), "etcd", "--data-dir", "etcd", "--listen-client-urls", url,
                           "--advertise-client-urls", url, "--heartbeat-interval", "50", "--election-timeout", "250"])
        etcd.await_line("ready to serve client requests")

    def start_both(self, *settings):
        settings = ("security.trusted_fabric=true", *settings)
        self.set_policy(1, 1, self.machines.within(0))
        founder = self.start_rank(0, 1, *settings, within=self.machines.within(0))
        founder.await_epoch()
        return founder, self.start_rank(1, 2, *settings, within=self.machines.within(1), JOINS=1)

    def test_collectives_leave_the_loopback_for_it(self):
        self.admit()

    def test_so_does_a_relaxed_job(self):
        self.admit("replication.level=eventual")

    def admit(self, *settings):
        founder, joiner = self.start_both(*settings)
        founder.await_line("training continues with 2 workers")
        founder.stop()
        joiner.await_end(0)

    def test_one_that_a_firewall_bars_is_never_a_member(self):
        self.machines.open_only("2379")
        founder, joiner = self.start_both("cluster.network_interface=link0")
        self.assertRegex(joiner.await_end(1), "rank 1 cannot join: could not connect to rank 0 .* cluster.ports")
        self.assertNotIn("has joined", founder.stop())


if __name__ == "__main__":
    unittest.main()
