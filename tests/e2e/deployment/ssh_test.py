#!/usr/bin/env python3
"""launcher/ssh/run-job against a real sshd on each of two machines, which are network namespaces."""
import os
import pathlib
import runpy
import shlex
import signal
import subprocess
import sys
import unittest
import unittest.mock

from containers import ENDLESS, TrainingTest, skip
from launching import LAUNCHER, SECONDS, SOURCE, clean_environment

sys.path.insert(0, str(SOURCE / "tests/support"))
from two_machines import TwoMachines, obstacle

SSHD = "/usr/sbin/sshd"
HOSTS = ("first", "second")


class SupervisionTest(unittest.TestCase):
    def test_after_a_failure_the_others_get_one_signal(self):
        supervise = runpy.run_path(str(SOURCE / "launcher/ssh/run-job"))["supervise"]
        supervise.__globals__["SECONDS_AFTER_FAILURE"] = 0.01
        launchers = [subprocess.Popen(["sh", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
                     for script in ("read name; echo $name; timeout 0.3 cat", "exit 255")]
        with unittest.mock.patch("signal.signal"):
            self.assertEqual(supervise(HOSTS, launchers), 255)
        self.assertEqual([launcher.communicate()[0] for launcher in launchers], [b"TERM\n", b""])

    def test_a_machine_that_the_job_has_given_up_is_not_waited_for_and_gives_no_status(self):
        supervise = runpy.run_path(str(SOURCE / "launcher/ssh/run-job"))["supervise"]
        for lost in ("exit 137", "exec sleep 1000"):
            launchers = [self.enterContext(subprocess.Popen(["sh", "-c", script], stdin=subprocess.PIPE,
                                                            stderr=subprocess.PIPE, bufsize=0))
                         for script in ("echo 'concerto-launch: the launcher of node 1 (second) is lost' >&2", lost)]
            with unittest.mock.patch("signal.signal"):
                self.assertEqual(supervise(HOSTS, launchers), 0)


class SshTest(TrainingTest):
    def setUp(self):
        if reason := obstacle() or ("" if os.path.exists(SSHD) else "openssh-server is not installed"):
            skip(f"no job was run by ssh: {reason}")
        super().setUp()
        self.machines = self.enterContext(TwoMachines())
        self.folder = folder = self.scratch / "ssh"
        folder.mkdir()
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"], check=True)
        pairs = list(zip(HOSTS, self.machines.addresses, strict=True))
        (folder / "known").write_text("* " + (folder / "key.pub").read_text())
        (folder / "client").write_text(
            f"IdentityFile {folder}/key\nIdentitiesOnly yes\nIdentityAgent none\nUserKnownHostsFile {folder}/known\n"
            + "".join(f"Host {host}\nHostName {address}\n" for host, address in pairs)
            + f"Host closed\nHostName {pairs[1][1]}\nPort 23\n")
        (folder / "server").write_text(
            f"HostKey {folder}/key\nAuthorizedKeysFile {folder}/key.pub\nStrictModes no\nPidFile none\n"
            f"PasswordAuthentication no\nPermitUserRC no\n"
            f'SetEnv HOME={folder} "PATH={pathlib.Path(LAUNCHER).parent}:/usr/bin:/bin"\n')
        # Accounts of the test's own, whatever the machine says of its root.
        (folder / "passwd").write_text(f"root:*:0:0::{folder}:/bin/sh\nsshd:*:100:65534::/run/sshd:/bin/false\n")
        (folder / "nsswitch.conf").write_text("passwd: files\ngroup: files\nshadow: none\nhosts: files\n")
        for machine, host in enumerate(HOSTS):
            self.start_server(machine, host)

    def start_server(self, machine, host):
        (self.folder / host).write_text(f"127.0.0.1 localhost\n127.0.1.1 {host}\n")  # as Debian installs it
        log = self.folder / f"{host}.log"
        script = (f"hostname {host}; mount --bind {host} /etc/hosts; mount --bind passwd /etc/passwd; "
                  "mount --bind nsswitch.conf /etc/nsswitch.conf; mount -t tmpfs none /run; mkdir -m 755 /run/sshd; "
                  f"exec {SSHD} -D -f {self.folder}/server -E {log}")
        server = subprocess.Popen([*self.machines.within(machine), "unshare", "--uts", "--mount", "sh", "-ec", script],
                                  cwd=self.folder, stdin=subprocess.DEVNULL)
        self.addCleanup(self.end, server)
        self.await_that(lambda: log.exists() and "Server listening on 0.0.0.0" in log.read_text(), "sshd")

    def run_job(self, *words, hosts=HOSTS):
        process = subprocess.Popen(
            [*self.machines.within(0), SOURCE / "launcher/ssh/run-job", *hosts, "--lost-after=60", *words], text=True,
            cwd=self.scratch, env=clean_environment(CONCERTO_SSH=shlex.join(["ssh", "-F", f"{self.folder}/client"])),
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.addCleanup(process.kill)
        return process

    def test_two_machines_train_until_ctrl_c(self):
        process = self.run_job("--nproc-per-node", "2", "--", "concerto", "train", "run.toml", *ENDLESS)
        finish = self.follow(process)
        process.send_signal(signal.SIGINT)
        status, said = finish()
        self.assertEqual(status, 4, said)
        self.assertEqual(self.report()["replication"]["ranks"], 4)
        self.assert_is_of_the_reported_epoch("model.partial")

    def test_words_arrive_as_they_are_and_the_status_comes_back(self):
        word = "a 'b' $HOME; \"c\""
        process = self.run_job("--", "sh", "-c", '[ $CONCERTO_RANK = 1 ] || exec sleep 1000; echo "$0"; exit 7', word)
        said, _ = process.communicate(timeout=SECONDS)
        self.assertEqual(process.returncode, 7, said)
        self.assertIn(f"[rank 1] {word}\n", said)

    def test_no_rank_outlives_the_command_and_no_command_line_has_the_token(self):
        process = self.run_job("--", "sh", "-c", "echo $$ >rank$CONCERTO_RANK; exec sleep 1000")
        ranks = self.await_files("rank0", "rank1")
        inside = subprocess.run(["ip", "netns", "pids", self.machines.names[0]], capture_output=True, text=True).stdout
        lines = subprocess.run(["cat", *(f"/proc/{one}/cmdline" for one in inside.split())], capture_output=True).stdout
        self.assertIn(b"--node-rank=1", lines)
        self.assertNotIn(b"concerto-token-", lines)
        process.kill()
        process.communicate(timeout=SECONDS)
        self.assert_gone(*ranks)

    def test_a_machine_that_cannot_be_reached_is_not_waited_for(self):
        process = self.run_job("--join-limit=600", "--", "true", hosts=("first", "closed"))
        said, _ = process.communicate(timeout=SECONDS)
        self.assertEqual(process.returncode, 255, said)
        self.assertIn("run-job: closed ended with status 255\n", said)


if __name__ == "__main__":
    unittest.main()
