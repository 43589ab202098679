#!/usr/bin/env python3
"""A training that loses a launcher, with either store, or a member of its etcd."""
import base64
import json
import os
import signal
import socket
import time
import unittest

from elastic_jobs import ElasticJobsTest
from etcd_process import Etcd, base64_of, start_cluster, why_not
from launching import PROGRAM, children_of, clean_environment
from long_runs import long_only

PACED = ("emulation.pace=10", "cluster.dead_after_ms=60000")


class LostLaunchersTest(ElasticJobsTest):
    def start_node(self, node, rendezvous, *options, environment=None):
        return self.start_launcher(["--nnodes", 2, "--node-rank", node, "--rendezvous", rendezvous,
                                    "--job", self.scratch.name, *options], *PACED, environment=environment)

    def require_etcd(self):
        if reason := why_not():
            print(reason)
            self.skipTest(reason)

    def embedded_store(self):
        """Its address, and the environment with a token for it."""
        # Held until the end: the launcher may listen there, and nobody else is given the port.
        holder = self.enterContext(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        token = self.launch("--new-join-token").stdout.strip()
        return f"127.0.0.1:{holder.getsockname()[1]}", clean_environment(CONCERTO_JOIN_TOKEN=token)

    @long_only
    def test_a_job_that_is_suspended_whole_loses_none(self):
        address, token = self.embedded_store()
        first, second = (self.start_node(node, address, environment=token) for node in (0, 1))
        first.await_epoch()
        launchers = [children_of(job.process.pid)[0] for job in (first, second)]
        stopped = [*launchers, *(rank for launcher in launchers for rank in children_of(launcher))]
        try:
            for process in stopped:
                os.kill(process, signal.SIGSTOP)
            time.sleep(7)  # longer than --lost-after
        finally:
            for process in reversed(stopped):
                os.kill(process, signal.SIGCONT)
        time.sleep(7)  # in which the end of a lease would be judged
        first.seen = len(first.lines)
        first.await_epoch()
        self.assertNotIn("lost", first.stop() + second.await_end(4))

    def test_ranks_move_to_a_survivor_and_to_a_successor_but_the_store_cannot(self):
        address, token = self.embedded_store()
        words = (address, "--lost-after", 10)
        first, second = (self.start_node(node, *words, environment=token) for node in (0, 1))
        first.await_epoch()
        second.await_line("completed the rendezvous")
        second.process.kill()
        first.await_line("starting rank 1 on this node")
        first.await_line("rank 1 has joined")
        successor = self.start_node(1, *words, environment=token)
        first.await_line("rank 2 has joined")
        first.await_line("rank 1 has left")
        first.process.kill()
        self.assertIn("--resume", successor.await_end(1, 137))
        self.assert_gone(*self.await_files("pid.0.1", "pid.1.1", "pid.1.2", "pid.2.1"))

    def test_with_etcd_the_first_launcher_is_given_up_and_does_no_harm_when_it_wakes(self):
        self.require_etcd()
        etcd = Etcd()
        self.addCleanup(etcd.remove)
        first = self.start_node(0, etcd.address, "--min-ranks", 1)
        second = self.start_node(1, etcd.address, "--lost-after", 20)
        first.await_epoch()
        (launcher,) = children_of(first.process.pid)
        os.kill(launcher, signal.SIGSTOP)
        try:
            second.await_line("the job continues without it")
            second.await_epoch()
        finally:
            os.kill(launcher, signal.SIGCONT)
        self.assertIn("continued without it", first.await_end(1))
        late = self.start_launcher(["--join", "--job", self.scratch.name, "--rendezvous", etcd.address,
                                    "--lost-after", 20], *PACED)
        second.await_line("rank 2 has joined")  # though 0 is free
        late.stop(0)
        second.await_line("rank 2 has left")
        second.stop()
        self.assertEqual(self.read_json("report.json")["membership"]["ranks_lost"], 1)
        self.assertEqual(etcd.keys(), [])

    @long_only
    def test_with_etcd_a_successor_keeps_the_audit_log_once_the_frozen_first_launcher_is_gone(self):
        self.require_etcd()
        etcd = Etcd()
        self.addCleanup(etcd.remove)
        log = self.scratch / "audit.log"
        with open(self.scratch / "run.toml", "a") as config:
            config.write('security = {audit_log = "audit.log"}\n')
        first = self.start_node(0, etcd.address, "--min-ranks", 1)
        second = self.start_node(1, etcd.address, "--lost-after", 20)
        first.await_epoch()
        followed = base64_of(f"/concerto/{self.scratch.name}/keys/audit/followed")
        self.await_that(lambda: any(base64.b64decode(one["value"]).startswith(b"2 ")
                                    for one in etcd.post("/v3/kv/range", key=followed).get("kvs", [])),
                        "word in the store that the start of training is logged")
        (launcher,) = children_of(first.process.pid)
        os.kill(launcher, signal.SIGSTOP)  # with the lock of the file
        try:
            second.await_line("the audit log is NOT being written: .*another process is writing")
            second.await_line("rank 0 is lost", since=0)
        finally:
            os.kill(launcher, signal.SIGKILL)
        second.await_line("the audit log is being written again", since=0)
        self.assertEqual(second.stop().count("NOT being written"), 1)
        self.call(PROGRAM, "audit", "verify", log, "--report", "report.json")
        records = [json.loads(line) for line in log.read_text().splitlines()]
        events = [(one["event"], one["by"], one["what"]) for one in records]
        self.assertEqual(len(events), len(set(events)), events)
        self.assertEqual([by for event, by, _ in events if event == "opened"], ["rank 0", "launcher 0", "launcher 1"])
        self.assertEqual([event for event, by, _ in events if by == "the ranks"],
                         ["founded", "stage", "lost", "stage", "stage"])

    @long_only
    def test_the_leader_of_etcd_and_the_first_launcher_are_killed(self):
        self.require_etcd()
        members = start_cluster(3)
        for member in members:
            self.addCleanup(member.remove)
        members.sort(key=lambda member: not member.is_leader())  # clients begin with the first
        address = "etcd://" + ",".join(f"127.0.0.1:{member.port}" for member in members)
        first = self.start_node(0, address)
        second = self.start_node(1, address, "--lost-after", 20)
        first.await_epoch()
        members[0].stop()
        os.kill(children_of(first.process.pid)[0], signal.SIGKILL)
        second.await_line("starting rank 0 on this node")
        second.await_line(r"\[rank 0\].*epoch \d+/")
        second.stop()
        membership = self.read_json("report.json")["membership"]
        self.assertEqual((membership["ranks_lost"], membership["ranks_joined"]), (1, 1))


if __name__ == "__main__":
    unittest.main()
