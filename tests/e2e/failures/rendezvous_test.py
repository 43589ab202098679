#!/usr/bin/env python3
"""Workers that freeze or die before, at and right after the rendezvous. No rank is special, and no launcher waits for a
frozen worker without a limit."""
import os
import pathlib
import signal
import time
import unittest

from elastic_jobs import ElasticJobsTest
from etcd_process import Etcd, why_not
from launching import children_of
from long_runs import long_only, variants

SETTINGS = ("emulation.pace=20", "cluster.dead_after_ms=2000", "cluster.store_silence_ms=5000")
SUSPENDED = "is suspended, and no other worker is left to continue; killing it"
STOPS_ITSELF = 'if [ $CONCERTO_RANK = {} ]; then kill -STOP $$; fi; exec "$@"'
WAITS_FOR_GO = 'if [ $CONCERTO_RANK != {} ]; then until [ -e go ]; do sleep 0.05; done; fi; exec "$@"'


def is_asleep(process):
    try:
        return all(path.read_text().rpartition(") ")[2][0] == "S"
                   for path in pathlib.Path(f"/proc/{process}/task").glob("*/stat"))
    except OSError:  # A thread has just ended.
        return False


class RendezvousTest(ElasticJobsTest):
    def store_options(self, store):
        if store == "built-in":
            return []
        if reason := why_not():
            print(reason)
            self.skipTest(reason)
        etcd = Etcd()
        self.addCleanup(etcd.remove)
        return ["--rendezvous", etcd.address]

    def await_registration(self, job, rank):
        """The worker says nothing then, but it and its launcher have nothing more to do."""
        job.await_line(rf"\[rank {rank}\].*running on")
        processes = [*self.await_files(f"pid.{rank}"), *children_of(job.process.pid)]
        idle_polls = 0

        def has_been_idle():
            nonlocal idle_polls
            idle_polls = idle_polls + 1 if all(map(is_asleep, processes)) else 0
            return idle_polls > 25

        self.await_that(has_been_idle, "the worker to wait for the others")

    def start_fresh_job(self, workers, store, script, *settings):
        for old in [*self.scratch.glob("pid.*"), *self.scratch.glob("go")]:
            old.unlink()
        return self.start_job(workers, *SETTINGS, *settings, options=self.store_options(store), script=script)

    def test_a_worker_that_freezes_once_it_has_registered_is_replaced(self):
        for workers, rank, store in variants((2, 0, "built-in"), (3, 0, "etcd"),
                                             long=[(3, 0, "built-in"), (2, 1, "built-in"), (3, 2, "built-in"),
                                                   (2, 0, "etcd"), (2, 1, "etcd")]):
            with self.subTest(workers=workers, rank=rank, store=store):
                job = self.start_fresh_job(workers, store, WAITS_FOR_GO.format(rank))
                self.await_registration(job, rank)
                self.signal_rank(rank, signal.SIGSTOP)
                (self.scratch / "go").touch()
                job.await_line(f"rank {rank} is lost")
                self.signal_rank(rank)  # The launcher would do this 10 seconds later.
                job.await_line(f"rank {rank} has joined")
                job.await_epoch()
                job.stop()

    def test_a_worker_that_dies_before_the_rendezvous_is_complete_ends_the_job(self):
        for rank, store in variants((0, "built-in"), long=[(1, "built-in"), (0, "etcd"), (1, "etcd")]):
            with self.subTest(rank=rank, store=store):
                job = self.start_fresh_job(2, store, WAITS_FOR_GO.format(rank))
                self.await_registration(job, rank)
                self.signal_rank(rank)
                self.assertRegex(job.await_end(137), rf"rank {rank} \(process \d+\) ended with signal 9")

    @long_only
    def test_a_worker_that_is_lost_right_after_the_rendezvous_is_replaced(self):
        for store in ("built-in", "etcd"):
            for rank in (0, 1):
                for number in (signal.SIGSTOP, signal.SIGKILL):
                    with self.subTest(store=store, rank=rank, signal=number):
                        job = self.start_fresh_job(2, store, 'exec "$@"')
                        job.await_line("completed the rendezvous")
                        self.signal_rank(rank, number)
                        job.await_line(f"rank {rank} has joined")
                        job.await_epoch()
                        job.stop()

    @long_only
    def test_a_worker_that_freezes_before_it_has_registered_is_named(self):
        for rank, store in ((0, "built-in"), (1, "built-in"), (0, "etcd")):
            with self.subTest(rank=rank, store=store):
                job = self.start_fresh_job(2, store, STOPS_ITSELF.format(rank), "cluster.meet_limit_ms=2000")
                self.assertIn(f"rank {rank} did not join the rendezvous", job.await_end(1))

    def test_a_job_ends_if_all_its_workers_stay_frozen(self):
        """The jobs run side by side, because each waits for 10 seconds."""
        def start(workers, script):
            return self.start_launcher(["--nproc-per-node", workers], *SETTINGS, f"output.model=model{len(jobs)}",
                                       script=script)

        jobs = []
        for workers, script in ((1, STOPS_ITSELF.format(0)), (2, "kill -STOP $$"), (1, "sh -c 'kill -STOP $$'; exit")):
            jobs.append(start(workers, script))
        for workers in (1, 2):
            jobs.append(start(workers, 'exec "$@"'))
            jobs[-1].await_epoch()
            (launcher,) = children_of(jobs[-1].process.pid)
            for worker in children_of(launcher):
                os.kill(worker, signal.SIGSTOP)
        for job in jobs:
            self.assertIn(SUSPENDED, job.await_end(137))

    @long_only
    def test_a_slow_worker_and_a_job_that_is_suspended_whole_are_not_ended(self):
        with_stopped_helper = 'sleep 1000 & kill -STOP $!; until [ -e go ]; do sleep 0.001; done; exec "$@"'
        slow = self.start_launcher(["--join-limit", 1], "solver.epochs=2", "output.model=slow",
                                   script=with_stopped_helper)
        self.await_files("pid.0")
        paused = self.start_launcher([], *SETTINGS)
        paused.await_epoch()
        (launcher,) = children_of(paused.process.pid)
        (worker,) = children_of(launcher)
        for process, number, seconds in ((worker, signal.SIGSTOP, 2), (launcher, signal.SIGSTOP, 12),
                                         (launcher, signal.SIGCONT, 2), (worker, signal.SIGCONT, 0)):
            os.kill(process, number)
            time.sleep(seconds)
        (self.scratch / "go").touch()
        slow.await_end(0)
        paused.await_line("rank 0 is resuming")
        self.assertNotIn("killing it", paused.stop())


if __name__ == "__main__":
    unittest.main()
