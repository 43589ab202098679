#!/usr/bin/env python3
"""Who may do what with a running job, how they are cut off, and what its audit log tells of it."""
import json
import os
import re
import signal
import unittest
import urllib.error

import etcd_process
from elastic_jobs import ElasticJobsTest
from launching import PROGRAM, children_of, clean_environment
from training_jobs import train_command

AUDITED = ("security.audit_log=audit.log", "emulation.pace=20", "cluster.dead_after_ms=60000",
           "replication.control=manual")
SNAPSHOTS = ("output.checkpoints=snaps", "output.checkpoint_every=2", "output.checkpoint_keep=1000")
ELASTIC = ("--max-restarts", 0, "--min-ranks", 1, "--max-ranks", 4)


class AccessTest(ElasticJobsTest):
    def start_training(self, *settings, ranks=2, options=ELASTIC):
        job = self.start_job(ranks, *AUDITED, *settings, options=options)
        job.await_epoch()
        return job

    def records(self):
        """Each as "EVENT: BY: WHAT"."""
        whole_lines = (self.scratch / "audit.log").read_text().split("\n")[:-1]
        return ["{event}: {by}: {what}".format(**json.loads(line)) for line in whole_lines]

    def await_record(self, pattern):
        self.await_that(lambda: any(re.match(pattern, record) for record in self.records()), pattern)

    def assert_records(self, *patterns):
        for pattern in patterns:
            self.assertRegex("\n".join(self.records()), f"(?m)^{pattern}")

    def verify(self, *reports, log="audit.log", status=0):
        words = [word for report in reports for word in ("--report", report)]
        return self.call(PROGRAM, "audit", "verify", log, *words, status=status)

    def grant(self, role, file, *options):
        """Its number."""
        said = self.control("grant", role, "--out", file, *options).stdout
        return re.match(rf"{file} authenticates {role}/(\d+) until ", said)[1]

    def by(self, file, *words, status=0):
        return self.call(PROGRAM, "job", *words, "--access-file", file, status=status)

    def refusal_of_token(self, token):
        finished = self.launch("--join", "--nproc-per-node", 1, "--", *train_command(*AUDITED),
                               environment=clean_environment(CONCERTO_JOIN_TOKEN=token))
        self.assertEqual(finished.returncode, 2, finished.stderr)
        return finished.stderr

    def test_a_reader_looks_an_operator_changes_and_both_can_be_revoked(self):
        job = self.start_training()
        reader, operator = self.grant("reader", "reader"), self.grant("operator", "operator")
        self.assertEqual((self.scratch / "reader").stat().st_mode & 0o777, 0o600)
        self.assertEqual(json.loads(self.by("reader", "status", "--json").stdout)["replication"]["level"], "strong")
        self.by("operator", "status")
        self.await_record(f"read: operator {operator}: ")
        self.assertNotIn("refused", " ".join(self.records()))
        for words in (("level", "eventual"), ("leave", 1), ("revoke", f"operator/{operator}"), ("access",)):
            self.assertIn(f"reader {reader} may not", self.by("reader", *words, status=2).stderr)
        for words in (("token",), ("grant", "operator", "--out", "more")):
            self.assertIn("only the job's owner", self.by("operator", *words, status=2).stderr)
        self.assertIn("level is bounded", self.by("operator", "level", "bounded").stdout)
        self.assertIn("belongs to the job itself", self.by("operator", "revoke", "operator/0", status=2).stderr)
        self.assertIn("reader/1 is not a known identity", self.control("revoke", "reader/1", status=2).stderr)
        self.by("operator", "revoke", f"reader/{reader}")
        self.assertIn("is revoked", self.by("reader", "status", status=2).stderr)
        self.assertRegex(self.control("access").stdout,
                         rf"operator/{operator} +\S+Z\nreader/{reader} +\S+Z  revoked: by operator {operator}\n")
        self.control("revoke", f"operator/{operator}")
        for words in (("status",), ("level", "eventual")):
            self.assertIn("is revoked", self.by("operator", *words, status=2).stderr)
        job.stop()
        self.assertEqual([one["items"]["level"] for one in self.read_json("report.json")["replication"]["changes"]],
                         ["bounded"])
        self.assert_records(f"granted: .*reader {reader}", f"granted: .*operator {operator}", "level: .*bounded",
                            f"refused: .*reader {reader} may not .*requests",
                            f"request: operator {operator}: ", f"revoked: .*reader {reader}: by operator {operator}",
                            f"refused: .*reader {reader} is revoked", f"refused: .*operator {operator} is revoked")
        self.verify("report.json")

    def test_a_token_lets_one_launcher_in_and_its_ranks_go_when_it_is_revoked(self):
        job = self.start_training()
        token = self.control("token").stdout.strip()
        late = self.start_launcher(["--join", "--nproc-per-node", 1], *AUDITED,
                                   environment=clean_environment(CONCERTO_JOIN_TOKEN=token))
        job.await_line("rank 2 has joined")
        self.assertIn("has already been used", self.refusal_of_token(token))
        launcher = re.search(r"(launcher/\d+) +-  node 1 on ", self.control("access").stdout)[1]
        self.control("revoke", launcher)
        self.assertIn("this launcher lost access to the job", late.await_end(1))
        self.assert_gone(*self.await_files("pid.2"))
        self.await_record("revoked: .*rank 2")
        job.await_line("the run has 2 workers")
        job.await_epoch()
        job.stop()
        name = launcher.replace("/", " ")
        self.assert_records(f"admitted: .*{name}", "joined: .*rank 2", "refused: .*has already been used",
                            f"revoked: .*{name}", "lost: .*rank 2")
        self.verify("report.json")

    def test_the_ranks_of_a_revoked_launcher_go_although_it_is_frozen_and_would_be_waited_for(self):
        patient = ("--lost-after", 3600)
        job = self.start_training(options=(*ELASTIC, *patient))
        token = self.control("token").stdout.strip()
        late = self.start_launcher(["--join", "--nproc-per-node", 1, *patient], *AUDITED,
                                   environment=clean_environment(CONCERTO_JOIN_TOKEN=token))
        job.await_line("rank 2 has joined")
        launcher = re.search(r"(launcher/\d+) +-  node 1 on ", self.control("access").stdout)[1]
        (frozen,) = children_of(late.process.pid)
        os.kill(frozen, signal.SIGSTOP)
        try:
            self.control("revoke", launcher)
            self.await_record("revoked: .*rank 2")
            job.await_line("the run has 2 workers")
        finally:
            os.kill(frozen, signal.SIGCONT)
        late.await_end(1)
        job.await_epoch()
        self.assertIn("the launcher of rank 2 is lost", job.stop())

    def test_what_has_expired_or_is_of_another_job_is_refused(self):
        job = self.start_training()
        token = self.control("token", "--expires", 1).stdout.strip()
        brief = self.grant("operator", "brief", "--expires", 2)
        self.grant("operator", "ours")
        other = self.start("--job", f"{self.scratch.name}-other", "--control-file", "other", "--nproc-per-node", 1,
                           "--", "sh", "-c", "echo $$ > pid.other; exec sleep 1000")
        self.await_files("pid.other")
        self.call(PROGRAM, "job", "grant", "operator", "--out", "theirs", "--control-file", "other")
        foreign = self.call(PROGRAM, "job", "token", "--control-file", "other").stdout.strip()
        other.terminate()
        other.wait()
        self.assertIn("belongs to job", self.control("status", "--access-file", "theirs", status=2).stderr)
        # As if this job listened where the other did.
        ours, theirs = ((self.scratch / name).read_text().split("\n") for name in ("ours", "theirs"))
        (self.scratch / "theirs").write_text("\n".join(ours[:4] + theirs[4:]))
        self.by("theirs", "level", "eventual", status=2)
        self.assertIn("does not match this job", self.refusal_of_token(
            self.control("token").stdout.partition("&secret=")[0] + "&secret=" + foreign.partition("&secret=")[2]))
        self.await_record(f"revoked: .*operator {brief}: its certificate has expired")
        self.assertIn("has expired", self.by("brief", "status", status=2).stderr)
        self.assertIn("has expired", self.refusal_of_token(token))
        self.assertIn("has expired", self.refusal_of_token(re.sub(r"expires=\d+", "expires=4000000000", token)))
        job.stop()
        self.assertEqual(self.read_json("report.json")["replication"]["changes"], [])
        self.assert_records("refused: .*TLS handshake with .* failed",
                            "refused: .*does not match this job", "refused: .*token has expired")

    def test_the_log_has_losses_snapshots_and_rollbacks_and_shows_every_change_to_it(self):
        job = self.start_training(*SNAPSHOTS, ranks=3)
        snapshot = job.await_line(r"checkpoint (\S+) is written", since=0)[1]
        self.await_record(f"snapshot: .*{snapshot}")  # what a rank has not yet reported dies with it
        self.signal_rank(0)
        self.await_record("revoked: .*rank 0.*no longer a member")
        self.control("rollback", snapshot)
        (self.scratch / "status.json").write_text(self.control("status", "--json").stdout)
        self.assertIn("so far", self.verify("status.json").stdout)
        job.stop()
        self.assert_records("founded: ", "lost: .*rank 0", "rollback: ", "model: .*out/model", "read: operator 0")
        self.assertIn("is intact", self.verify("report.json", "status.json").stdout)
        lines = (self.scratch / "audit.log").read_text().splitlines(keepends=True)
        first_end = next(at for at, line in enumerate(lines) if '"closed"' in line) + 1
        for name, damaged in (("changed", [line.replace('"lost"', '"left"') for line in lines]),
                              ("dropped", lines[:4] + lines[5:]),
                              ("swapped", [*lines[:4], lines[5], lines[4], *lines[6:]]),
                              ("without-start", lines[first_end:]), ("without-last", lines[:-1]),
                              ("cut", lines[:first_end]), ("empty", [])):
            (self.scratch / name).write_text("".join(damaged))
            self.assertRegex(self.verify("report.json", log=name, status=2).stderr, rf"{name}:\d+: ")

    def test_the_log_has_changes_of_owners(self):
        job = self.start_training("replication.placement=leased", "replication.level=bounded", "emulation.slow_ranks=1",
                                  "emulation.slow_factor=4")
        self.await_record("owners: ")
        job.stop()

    def test_a_single_process_keeps_a_log_and_one_written_anew_is_found(self):
        settings = ("security.audit_log=audit.log", "solver.epochs=3")
        self.train(0, *settings, *SNAPSHOTS, "output.report=first.json")
        self.train(0, *settings)
        self.assert_records("opened: ", "snapshot: ", "model: .*out/model", "closed: ")
        self.verify("first.json", "report.json")
        (self.scratch / "audit.log").unlink()
        self.train(0, *settings, *SNAPSHOTS, "output.checkpoints=others")
        self.verify("report.json")
        self.assertIn("the log was rewritten", self.verify("first.json", status=2).stderr)

    def test_a_job_runs_with_the_users_that_init_makes_in_etcd(self):
        if etcd_process.why_not():
            print(etcd_process.why_not(), flush=True)
            self.skipTest(etcd_process.why_not())
        etcd = etcd_process.Etcd()
        self.addCleanup(etcd.remove)
        name, reach = self.scratch.name, ("--rendezvous", etcd.address)
        self.assertRegex(self.control("init", *reach).stdout,
                         f"(?s)etcdctl user add {name}-reader.*Nothing was changed")
        self.assertNotIn("users", etcd.post("/v3/auth/user/list"))
        self.control("init", *reach, "--apply", "--out", "logins")
        etcd.ask_for_passwords()
        login = {role: self.scratch / f"logins/{name}-{role}.login"
                 for role in ("launcher", "rank", "operator", "reader")}
        self.assertEqual({path.stat().st_mode & 0o777 for path in login.values()}, {0o600})
        reach_as = {role: (*reach, "--store-credentials", path) for role, path in login.items()}
        job = self.start_training(f"security.credentials={login['rank']}", ranks=3,
                                  options=(*ELASTIC, *reach_as["launcher"]))
        self.assertIn("strong", self.control("status", *reach_as["reader"]).stdout)
        self.assertIn("request denied", self.control("level", "eventual", *reach_as["reader"], status=2).stderr)
        self.control("level", "bounded", *reach_as["operator"])
        self.signal_rank(2)
        self.await_record("lost: .*rank 2")
        user, password = login["reader"].read_text().strip().split(":")
        etcd.token = etcd.post("/v3/auth/authenticate", name=user, password=password)["token"]
        for key in (f"{name}/keys/run/requests/x", f"{name}/keys/run/rosters/x", f"{name}/keys/audit/head", "other/x"):
            with self.assertRaises(urllib.error.HTTPError) as refused:
                etcd.put(f"/concerto/{key}", "x")
            with refused.exception as answer:
                self.assertIn(b"permission denied", answer.read())
        job.stop()
        self.assert_records("level: .*bounded", "request: operator")
        self.verify("report.json")


if __name__ == "__main__":
    unittest.main()
