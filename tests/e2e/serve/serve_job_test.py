#!/usr/bin/env python3
"""`concerto serve JOB`: reads at each level while four ranks train and one is killed; who may read; its end."""
import functools
import json
import os
import pathlib
import random
import re
import shutil
import signal
import struct
import time
import unittest

import etcd_process
from elastic_jobs import ElasticJobsTest
from launching import PROGRAM
from long_runs import variants
from read_history import Read, judge, read_states
from serving import Server, meanwhile

EXACT = ("solver.inner=cholesky",)
PACED = "emulation.pace=50"
ROW = struct.Struct("<7f")
IDS = ",".join(map(str, range(1, 250, 21)))
LEVELS = ("strong", "bounded=2", "eventual")
# Of each level, before the kill and after it.
READS = int(os.environ.get("CONCERTO_READS", "40"))


def rows_in(answer):
    """(table, id) -> the bytes of its factors and its bias."""
    return {(table, one[word]): ROW.pack(*one["factors"], one["bias"])
            for table, word in enumerate(("user", "item")) for one in answer[f"{word}s"]}


class ServeJobTest(ElasticJobsTest):
    def serve(self, job, *arguments):
        job.await_line(r"epoch \d+/")
        job.await_line(r"epoch \d+/")
        server = Server(self, *(arguments or [self.scratch.name]), "--refresh", "0.3s")
        server.await_reply("/health")
        return server

    def rows_of_ids(self):
        """By the saved model, whose files have the rows."""
        rows = {}
        for table, word in enumerate(("user", "item")):
            factors = (self.scratch / f"out/model.partial/{word}_factors.bin").read_bytes()
            rows[table] = {factors[at:at + 24]: at // 24 for at in range(0, len(factors), 24)}
        served = rows_in(Server(self, "out/model.partial").answer(f"/factors?users={IDS}&items={IDS}"))
        return {key: rows[key[0]][values[:24]] for key, values in served.items()}

    def read_amid_a_kill(self, level, *settings):
        """By level, how many reads were so many states behind."""
        job = self.start_job(4, PACED, "output.factor_log=log", f"replication.level={level}", *settings,
                             options=("--max-restarts", 0, "--min-ranks", 2))
        server = self.serve(job)
        answers, refusals = {level: [] for level in LEVELS}, []
        shown = 0  # an epoch that is complete, and that the kill cannot undo

        def read(level):
            began, complete = time.time(), shown
            reply = server.ask(f"/factors?users={IDS}&items={IDS}&{level}")
            if reply.status == 200:
                bound = {"strong": 0, "bounded=2": 2}.get(level, 1e9)
                self.assertLessEqual(reply.body["lag"], bound)
                self.assertLessEqual(complete - int(reply.body["version"].removeprefix("epoch-")), bound)
                return answers[level].append((began, time.time(), reply.body))
            self.assertEqual((reply.status, reply.headers["Retry-After"]), (503, "1"), reply.body)
            return refusals.append(level)

        def await_reads():
            nonlocal shown
            wanted = {level: len(some) + READS for level, some in answers.items()}
            for _ in range(200 + 50 * READS):
                shown = job.await_epoch() - 1
                if all(len(answers[level]) >= wanted[level] for level in LEVELS):
                    return
            self.fail(server.said())

        def list_items():
            reply = server.ask(f"/recommend?user=1&{random.choice(LEVELS)}")
            self.assertTrue(reply.status == 503 or len(reply.body["items"]) == 10, reply.body)

        victim = random.randrange(4)
        with meanwhile(*(functools.partial(read, level) for level in LEVELS), list_items, pause=0.02):
            await_reads()
            killed_at = time.time()
            self.signal_rank(victim)
            job.await_line(f"rank {victim} is lost", since=0)
            await_reads()
        job.stop()
        server.await_end()
        rows = self.rows_of_ids()
        reads = [Read(began, ended, level, key[0], rows[key], values) for level, some in answers.items()
                 for began, ended, answer in some for key, values in rows_in(answer).items()]
        states = read_states(self.scratch / "log", ROW.size, f"rank-{victim}.versions")
        behind = judge(reads, states, killed_at)
        print(json.dumps({"job": level, "killed": victim, "rows_behind": behind,
                          "told_to_retry": {level: refusals.count(level) for level in LEVELS}}))
        return behind

    def test_reads_keep_their_level_under_collectives(self):
        behind = self.read_amid_a_kill("strong", *EXACT)
        self.assertEqual(max(behind["strong"]), 0)
        self.assertLessEqual(max(behind["bounded=2"]), 2)

    def test_reads_keep_their_level_under_bounded(self):
        self.read_amid_a_kill("bounded", *EXACT)  # An epoch may take several iterations, and so have several states.

    def test_reads_keep_their_level_under_eventual_sgd(self):
        self.read_amid_a_kill("eventual", "solver.kind=sgd")

    def test_under_collectives_a_version_is_the_model_of_that_epoch(self):
        for ranks, *settings in variants((2, *EXACT),
                                         long=[(1, *EXACT), (2, *EXACT, "replication.collective=grams"),
                                               (2, "solver.kind=sgd", "compute.deterministic=true")]):
            with self.subTest(settings):
                job = self.start_job(ranks, PACED, *settings, "output.model=stopped")
                server = self.serve(job)
                # One row at a time: owners end an epoch a moment apart.
                questions = ("/factors?users=1&strong", "/factors?items=1&strong")
                answers = {question: server.await_reply(question) for question in questions}
                job.stop()
                shutil.rmtree(self.scratch / "stopped.partial")
                for question, answer in answers.items():
                    self.train(ranks, *settings, f"solver.epochs={answer['version'].removeprefix('epoch-')}")
                    self.assertEqual(rows_in(answer), rows_in(Server(self, "out/model").answer(question)))

    def test_a_snapshot_stays_and_a_rollback_is_followed(self):
        job = self.start_job(2, PACED, *EXACT, "output.checkpoints=snaps", "output.checkpoint_every=2",
                             "output.checkpoint_keep=1000", options=("--min-ranks", 1))
        name, epoch = job.await_line(r"checkpoint (\d+-epoch-(\d+)) is written").groups()
        server = self.serve(job)
        question = f"/factors?users={IDS}&items={IDS}"
        first = server.answer(f"{question}&at={name}")
        self.assertEqual(first["version"], name)
        self.assertEqual(server.answer(f"{question}&at=epoch-{epoch}")["version"], name)
        self.train(0, *EXACT, f"solver.epochs={int(epoch)}", "output.model=then", "output.report=")
        self.assertEqual(rows_in(first), rows_in(Server(self, "then").answer(question)))

        def epoch_of(reply):
            return int(reply.body["version"].removeprefix("epoch-")) if reply.status == 200 else None

        late = int(epoch) + 40
        server.await_reply(f"{question}&strong", lambda reply: (epoch_of(reply) or 0) > late)
        self.control("rollback", name)
        server.await_reply(f"{question}&strong", lambda reply: (epoch_of(reply) or late) < late)
        self.assertEqual(rows_in(server.answer(f"{question}&at={name}")), rows_in(first))
        self.assertEqual(server.ask(f"{question}&at=999999").status, 404)
        job.stop()
        server.await_end()

    def test_eventual_knows_its_lag_and_options_that_do_not_suit_end_the_server(self):
        job = self.start_job(2, PACED)
        job.await_epoch()
        server = Server(self, self.scratch.name, "--refresh", "1h")
        first = server.await_reply("/similar?item=1")
        later = server.await_reply("/similar?item=1", lambda reply: reply.body["lag"] > 2)
        self.assertEqual((later["version"], later["items"]), (first["version"], first["items"]))
        (self.scratch / "none.txt").write_text("nothing\n")
        self.assertIn("none.txt", self.call(PROGRAM, "serve", self.scratch.name, "--items-file", "none.txt", "--listen",
                                            "127.0.0.1:0", status=2).stderr)
        job.stop()

    def test_a_frozen_rank_fails_strong_reads_only_and_a_revoked_reader_is_cut_off(self):
        job = self.start_job(2, PACED, "replication.level=bounded", "security.audit_log=audit.log",
                             options=("--min-ranks", 1))
        job.await_epoch()
        reader = self.control("grant", "reader", "--out", "reader.access").stdout.split()[2]
        server = self.serve(job, "--access-file", "reader.access")
        server.await_reply("/recommend?user=1&strong")
        self.signal_rank(1, signal.SIGSTOP)
        crowd = [server.connect() for _ in range(70)]
        for one in crowd:
            one.request("GET", "/recommend?user=1&strong")
        eventual, strong = server.ask("/recommend?user=1"), crowd[0].getresponse()
        self.signal_rank(1, signal.SIGCONT)
        self.assertEqual(eventual.status, 200)
        self.assertTrue(strong.status == 503 or job.await_line("rank 1 is lost", since=0))
        server.await_reply("/recommend?user=1&strong")
        self.control("revoke", reader)
        server.await_end(1)
        self.assertIn("revoked", server.said())
        self.assertIn("revoked", self.call(PROGRAM, "serve", "--access-file", "reader.access", "--listen",
                                           "127.0.0.1:0", status=2).stderr)
        job.stop()
        events = [json.loads(line) for line in (self.scratch / "audit.log").read_text().splitlines()]
        self.assertLessEqual({"granted", "revoked", "refused"},
                             {one["event"] for one in events if reader.split("/")[1] in one["what"] + one["by"]})

    def test_a_rank_without_room_for_a_copy_trains_on_and_answers_nothing(self):
        self.require_mounts()
        real = pathlib.Path("/proc/meminfo").read_text()
        seen = self.scratch / "meminfo"  # by the rank, in place of the machine's
        seen.write_text(real)
        # 5 MB of rows: for less than 4 MiB nobody looks.
        large = ("data.train=text/train.txt", "data.test=", "data.users=20000", "model.rank=64", "solver.kind=sgd")
        script = 'exec unshare --mount sh -ec \'mount --bind meminfo /proc/meminfo; exec "$@"\' sh "$@"'
        job = self.start_job(1, PACED, *large, script=script)
        server = self.serve(job)
        question = "/factors?users=1&strong"
        server.await_reply(question)
        seen.write_text(re.sub(r"MemAvailable:.*", "MemAvailable: 8000 kB", real))  # room for them once, not twice
        server.await_reply(question, lambda reply: reply.status == 503)
        job.seen = len(job.lines)
        for _ in range(3):
            epoch = job.await_epoch()
            self.assertEqual(server.ask(question).status, 503)
        seen.write_text(real)
        self.assertGreaterEqual(int(server.await_reply(question)["version"].removeprefix("epoch-")), epoch)
        job.stop()

    def test_with_etcd_a_reader_reads_by_its_login_until_that_is_taken_away(self):
        if etcd_process.why_not():
            print(etcd_process.why_not(), flush=True)
            self.skipTest(etcd_process.why_not())
        etcd = etcd_process.Etcd()
        self.addCleanup(etcd.remove)
        name = self.scratch.name
        self.control("init", "--rendezvous", etcd.address, "--apply", "--out", ".")
        etcd.ask_for_passwords()
        reach = ("--rendezvous", etcd.address, "--store-credentials")
        job = self.start_job(2, PACED, options=(*reach, f"{name}-launcher.login"))
        server = self.serve(job, name, *reach, f"{name}-reader.login")
        server.await_reply("/recommend?user=1&strong")
        etcd.post("/v3/auth/user/delete", name=f"{name}-reader")
        began = time.monotonic()
        server.await_end(1)
        print(f"cut off after {time.monotonic() - began:.1f} s")
        job.await_line(r"epoch \d+/", since=len(job.lines))
        job.stop()


if __name__ == "__main__":
    unittest.main()
