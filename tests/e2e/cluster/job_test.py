#!/usr/bin/env python3
"""`concerto job`, the control file by which it finds a job, and certificates that outlive the start."""
import json
import os
import pathlib
import signal
import socket
import subprocess
import time
import unittest

import etcd_process
from elastic_jobs import ElasticJobsTest
from launching import PROGRAM, SECONDS, LaunchingTest, children_of, clean_environment
from long_runs import long_only

PACED = ("emulation.pace=50", "cluster.dead_after_ms=60000")
MET = "completed the rendezvous"


class ControlFileTest(LaunchingTest):
    """Jobs that only wait, and a folder of control files that no other test shares."""

    def setUp(self):
        super().setUp()
        self.folder = self.scratch / "control"
        self.environment = clean_environment(CONCERTO_CONTROL_DIR=str(self.folder))

    def start_idle(self, *options):
        process = self.start(*options, "--", "sh", "-c", "echo ready >&2; exec sleep 1000",
                             environment=self.environment)
        self.await_words(process, "ready")
        return process

    @staticmethod
    def stop(process):
        process.terminate()
        process.communicate(timeout=SECONDS)

    def job(self, *words, status=0):
        """What it prints; of a failure, its one line."""
        done = subprocess.run([PROGRAM, "job", *map(str, words)], cwd="/", text=True, stdin=subprocess.DEVNULL,
                              capture_output=True, timeout=SECONDS, env=self.environment)
        self.assertEqual(done.returncode, status, done.stderr)
        self.assertEqual(len(done.stderr.splitlines()), min(status, 1), done.stderr)
        return done.stderr if status else done.stdout

    def listed(self):
        return json.loads(self.job("list", "--json"))["jobs"]

    def test_a_job_without_a_name_is_found_until_it_ends(self):
        running = self.start_idle()
        found, = self.listed()
        name, file = found["job"], pathlib.Path(found["control_file"])
        self.assertIn(name, self.job("list"))
        self.assertEqual([path.stat().st_mode & 0o777 for path in (self.folder, file)], [0o700, 0o600])
        self.assertEqual(json.loads(self.job("status", name, "--json")),
                         {"job": name, "stage": "launched", "members": [], "changes": []})
        self.assertRegex(self.job("token", name), rf"\Aconcerto-join://{found['address']}/{name}\?\S+\n\Z")
        self.assertIn("have not started training", self.job("leave", name, 0, status=2))
        self.stop(running)
        self.assertEqual(list(self.scratch.rglob("*")), [self.folder])
        self.assertIn("no such job", self.job("token", name, status=2))

    def test_two_jobs_of_one_name_are_told_apart_and_a_killed_one_leaves_nothing(self):
        first, second = self.start_idle("--job", "night"), self.start_idle("--job", "night")
        self.assertIn("2 running jobs have this name", self.job("status", "night", status=2))
        for found in self.listed():
            self.assertIn(found["address"], self.job("token", "--control-file", found["control_file"]))
        os.kill(children_of(first.pid)[0], signal.SIGKILL)
        first.communicate(timeout=SECONDS)
        self.assertEqual(len(list(self.folder.iterdir())), 1)
        self.assertIn("job night: launched", self.job("status", "night"))
        self.stop(second)

    def test_a_named_file_is_replaced_only_when_it_is_stale(self):
        file = self.scratch / "night.control"
        named = ["--control-file", file]
        place = ["--rendezvous", held_address(self)]
        running = self.start_idle(*named, *place)
        text = file.read_text()
        self.assertIn("which is running", self.launch(*named, "--", "true").stderr)
        self.assertIn("not day", self.job("status", "day", *named, status=2))
        self.stop(running)
        self.assertIn("No such file", self.job("status", *named, status=2))
        file.write_text("notes")
        self.assertEqual(self.launch(*named, "--", "true").returncode, 2)
        self.assertEqual(file.read_text(), "notes")
        self.assertIn("not a control file", self.job("status", *named, status=2))
        file.write_text(text)
        file.chmod(0o644)
        self.assertIn("mode 600", self.job("status", *named, status=2))
        file.chmod(0o600)
        self.assertEqual(self.launch("--join", *named, "--", "true").returncode, 1)  # and leaves the file
        self.assertIn("stale control file", self.job("status", *named, status=2))
        self.assertEqual(self.launch(*named, "--", PROGRAM, "job", "status", *named).returncode, 0)
        self.assertEqual(list(self.scratch.iterdir()), [])

    def test_a_job_runs_without_a_file_where_the_default_folder_is_unfit(self):
        self.folder.mkdir()
        self.folder.chmod(0o777)
        for folder in (self.folder, self.scratch / "no" / "parent"):
            done = self.launch("--", "ls", self.folder, environment=clean_environment(CONCERTO_CONTROL_DIR=str(folder)))
            self.assertEqual((done.returncode, done.stdout, done.stderr), (0, "", ""))
        self.assertIn("cannot write", self.launch("--control-file", "no/parent", "--", "true").stderr)

    def test_wrong_words_are_one_error(self):
        for words, said in [("stop night", "unknown job action 'stop'"), ("status", "NAME"), ("leave night", "RANK"),
                            ("leave night 1x", "not '1x'"), ("rollback night a/b", "without the directory"),
                            ("status a/b", "--control-file"), ("list night", "does not accept a NAME"),
                            ("token night --json", "--json"), ("status night --rendezvous here", "etcd://")]:
            self.assertIn(said, self.job(*words.split(), status=2))


def held_address(test):
    """Where a launcher may listen, and nobody else is given the port until the test ends."""
    holder = test.enterContext(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return f"127.0.0.1:{holder.getsockname()[1]}"


class RunningJobTest(ElasticJobsTest):
    def members(self, *options):
        return json.loads(self.control("status", "--json", *options).stdout)["members"]

    def lives(self, *options):
        return [(one["rank"], one["incarnation"]) for one in self.members(*options)]

    def test_a_launcher_joins_by_a_token_and_its_rank_leaves_again(self):
        job = self.start_job(2, *PACED)
        job.await_line(MET)
        token = self.scratch / "token"
        token.touch(0o600)
        token.write_text(self.control("token").stdout)
        late = self.start_launcher(["--join", "--join-file", token], *PACED)
        job.await_line("rank 2 has joined")
        self.assertEqual([(one["process"], one["host"]) for one in self.members()],
                         [(process, os.uname().nodename) for process in self.await_files("pid.0", "pid.1", "pid.2")])
        self.await_that(lambda: job.await_epoch() and self.members()[0]["epoch"], "an epoch in the status")
        self.assertIn("has already been used", self.start_launcher(["--join", "--join-file", token]).await_end(2))
        self.assertIn("the current ranks are 0, 1, 2", self.control("leave", 7, status=2).stderr)
        self.assertEqual(self.control("leave", 2).stdout, "rank 2 has left\n")
        late.await_end(0)
        self.assertRegex(self.control("status").stdout, "(?s)training, 2 workers.*rank 2 has joined.*rank 2 has left")
        job.stop()

    def test_a_rollback_is_done_or_refused(self):
        job = self.start_job(2, *PACED, "output.checkpoints=kept", "output.checkpoint_every=2",
                             "output.checkpoint_keep=1000")
        self.await_that((self.scratch / "kept" / "000001-epoch-2").exists, "a snapshot")
        self.assertIn("999999", self.control("rollback", 999999, status=2).stderr)
        self.assertEqual(self.control("rollback", "000001-epoch-2").stdout, "rolled back to 000001-epoch-2\n")
        job.await_line("rolled back to")
        job.await_line("epoch 3/")
        job.stop()

    def survive_a_kill_after_the_first_certificates(self, rendezvous, *reach):
        """Rank 1 is of the second launcher, which has no authority."""
        life_s = 12  # within which a rank must have started, on a busy machine too
        options = ["--nnodes", 2, "--rendezvous", rendezvous, "--job", self.scratch.name, "--certificate-life", life_s]
        environment = clean_environment(CONCERTO_JOIN_TOKEN=self.launch("--new-join-token").stdout)
        first, second = [self.start_launcher([*options, "--node-rank", node], *PACED, "cluster.collectives=channel",
                                             environment=environment) for node in (0, 1)]
        first.await_line(MET)
        expired = time.time() + life_s + 1
        while time.time() < expired:
            first.await_epoch()
        self.signal_rank(1)
        first.await_line("rank 1 has joined")
        second.await_line("training continues with 2 workers")
        self.assertEqual(self.lives(*reach), [(0, 1), (1, 2)])
        return first, second

    def test_certificates_of_the_launchers_authority_are_renewed(self):
        first, second = self.survive_a_kill_after_the_first_certificates(held_address(self))
        first.stop()
        second.await_end(4)

    def interrupt_a_request(self, etcd):
        def is_asked():
            return "/run/requests/" in " ".join(etcd.keys())

        self.signal_rank(0, signal.SIGSTOP)  # it is the one that answers
        asking = subprocess.Popen([PROGRAM, "job", "rollback", self.scratch.name, "1", "--rendezvous", etcd.address],
                                  text=True, stderr=subprocess.PIPE, env=clean_environment())
        self.addCleanup(self.end, asking)
        self.await_that(is_asked, "the request")
        asking.terminate()
        self.await_end(asking, 130)
        self.await_that(lambda: not is_asked(), "its withdrawal")
        self.signal_rank(0, signal.SIGCONT)

    @long_only
    def test_with_etcd_ranks_renew_their_own_and_the_job_is_reached_by_its_name(self):
        if etcd_process.why_not():
            print(etcd_process.why_not(), flush=True)
            self.skipTest(etcd_process.why_not())
        etcd = etcd_process.Etcd()
        self.addCleanup(etcd.remove)
        reach = ["--rendezvous", etcd.address]
        self.assertIn("no such job", self.control("status", *reach, status=2).stderr)
        first, second = self.survive_a_kill_after_the_first_certificates(etcd.address, *reach)
        self.assertIn("no token is needed", self.control("token", *reach).stderr)
        self.interrupt_a_request(etcd)
        self.assertEqual(self.control("leave", 1, *reach).stdout, "rank 1 has left\n")
        first.stop()
        second.await_end(4)


if __name__ == "__main__":
    unittest.main()
