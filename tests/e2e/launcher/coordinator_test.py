#!/usr/bin/env python3
"""What a program needs to embed the launcher: a launcher 0 without workers, a free port, and an end with the parent."""
import signal
import subprocess
import unittest

from launching import LAUNCHER, LaunchingTest, children_of, clean_environment, without_reminders

WAITS = "echo $$ > rank$CONCERTO_RANK; exec sleep 1000"


class CoordinatorTest(LaunchingTest):
    def setUp(self):
        super().setUp()
        self.environment = clean_environment(CONCERTO_JOIN_TOKEN=self.launch("--new-join-token").stdout.strip())
        self.address = "127.0.0.1:0"

    def start_node(self, node, script, options=("--coordinator",)):
        process = self.start("--nnodes", 3, "--node-rank", node, "--rendezvous", self.address, *options,
                             "--", "sh", "-c", script, environment=self.environment)
        if node == 0:
            self.address = self.await_words(process, "listening at").split()[-1]
        return process

    def results(self, *processes):
        """The status, the output and the errors of each."""
        streams = [process.communicate(timeout=100) for process in processes]
        return [(process.returncode, out, without_reminders(err))
                for process, (out, err) in zip(processes, streams, strict=True)]

    def test_the_other_launchers_have_all_workers(self):
        script = "echo $CONCERTO_RANK/$CONCERTO_WORLD_SIZE on $CONCERTO_NODE_RANK"
        launchers = [self.start_node(node, script, ("--coordinator", "--nproc-per-node", 2)) for node in range(3)]
        self.assertRegex(self.address, r"^127\.0\.0\.1:[1-9]\d*$")
        self.assertEqual([(status, sorted(out.splitlines()), err) for status, out, err in self.results(*launchers)],
                         [(0, [], ""), (0, ["[rank 0] 0/4 on 1", "[rank 1] 1/4 on 1"], ""),
                          (0, ["[rank 2] 2/4 on 2", "[rank 3] 3/4 on 2"], "")])

    def test_the_coordinator_ends_with_the_status_of_a_failed_worker(self):
        nodes = [self.start_node(node, "exit $((CONCERTO_RANK * 7))") for node in range(3)]
        for status, _, err in self.results(*nodes):
            self.assertEqual(status, 7)
            self.assertRegex(err, r"error: node 2 \(\S+\): rank 1 \(process \d+\) ended with status 7")

    def test_a_signal_to_the_coordinator_stops_the_job(self):
        launchers = [self.start_node(node, WAITS) for node in range(3)]
        workers = self.await_files("rank0", "rank1")
        launchers[0].send_signal(signal.SIGTERM)
        self.assertEqual([status for status, _, _ in self.results(*launchers)], [143] * 3)
        self.assert_gone(*workers)

    def test_the_time_limit_of_the_coordinator_stops_the_job(self):
        launchers = [self.start_node(0, WAITS, ("--coordinator", "--time-limit", 3))]
        launchers += [self.start_node(node, WAITS, ("--coordinator", "--join-limit", 10)) for node in (1, 2)]
        self.assertEqual(self.results(*launchers)[0][0], 124)

    def test_the_coordinator_reports_launchers_that_do_not_come(self):
        (status, _, err), = self.results(self.start_node(0, "true", ("--coordinator", "--join-limit", 1)))
        self.assertEqual(status, 1)
        self.assertIn(f"can reach {self.address}, or raise --join-limit", err)

    def test_all_launchers_need_the_option(self):
        for status, _, err in self.results(self.start_node(0, "true"), self.start_node(1, "true", ())):
            self.assertEqual(status, 2)
            self.assertIn("launcher 0 has --coordinator, launcher 1 has no --coordinator", err)

    def test_the_join_file_has_the_chosen_port(self):
        self.environment = clean_environment()
        words = ("--nnodes", 2, "--rendezvous", "127.0.0.1:0", "--join-file", "join")
        launchers = [self.start(*words, "--node-rank", node, "--", "true") for node in range(2)]
        self.assertEqual([status for status, _, _ in self.results(*launchers)], [0, 0])
        self.assertFalse((self.scratch / "join").exists())

    def test_invalid_options(self):
        for words, message in (
                ("--coordinator", "--nnodes must be at least 2"),
                ("--coordinator --nnodes 2 --node-rank 0 --job j --rendezvous etcd://127.0.0.1:1 --dry-run",
                 "cannot be used with etcd"),
                ("--nnodes 2 --node-rank 1 --rendezvous 127.0.0.1:0", "only launcher 0 can use port 0")):
            done = self.launch(*words.split(), "--", "true", environment=self.environment)
            self.assertEqual(done.returncode, 2)
            self.assertIn(message, done.stderr)

    def test_the_launcher_and_its_workers_die_with_the_parent(self):
        parent = subprocess.Popen(["sh", "-c", '"$@"; exit', "sh", LAUNCHER, "--die-with-parent", "--", "sh", "-c",
                                   WAITS],
                                  cwd=self.scratch, env=clean_environment(), stderr=subprocess.DEVNULL)
        self.addCleanup(self.end, parent)
        worker, = self.await_files("rank0")
        guard, = children_of(parent.pid)
        launcher, = children_of(guard)
        parent.kill()
        self.assert_gone(worker, launcher, guard)


if __name__ == "__main__":
    unittest.main()
