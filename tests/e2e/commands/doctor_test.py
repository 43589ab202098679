#!/usr/bin/env python3
"""concerto doctor: alone, behind the launcher with one page for all ranks, and problems that are really there."""
import json
import re
import shutil
import subprocess
import unittest

import etcd_process
from launching import GLOO, PROGRAM, LaunchingTest, clean_environment
from ports import reserved_port

CONFIG = """
[data]
train = "data/train"
test = "data/train"

[model]
rank = 12

[compute]
backend = "cpu"

[output]
model = "models/model"
"""


class DoctorTest(LaunchingTest):
    def setUp(self):
        super().setUp()
        for folder in ("data", "models"):
            (self.scratch / folder).mkdir()
        for words in (("synth", "--users", "900", "--items", "400", "--entries", "20000", "--rank", "4",
                       "--out", "synthetic"),
                      ("prepare", "synthetic/train.txt", "--test", "synthetic/test.txt", "--out", "data/train")):
            finished = self.call(*words)
            self.assertEqual(finished.returncode, 0, finished.stderr)
        (self.scratch / "run.toml").write_text(CONFIG)

    def call(self, *words):
        return subprocess.run([PROGRAM, *words], cwd=self.scratch, text=True, capture_output=True, timeout=100,
                              env=clean_environment())

    def doctor(self, *options, status=0):
        """The page of a doctor that is alone, and its findings by level and check."""
        finished = self.call("doctor", "run.toml", *options)
        self.assertEqual(finished.returncode, status, finished.stdout + finished.stderr)
        return finished.stdout

    def launch_doctor(self, ranks, *options, launcher=(), status=0):
        finished = self.launch("--nproc-per-node", ranks, *launcher, "--", PROGRAM, "doctor", "run.toml", *options)
        self.assertEqual(finished.returncode, status, finished.stdout + finished.stderr)
        return finished.stdout

    def assert_problem(self, page, check, what, mend):
        self.assertRegex(page, rf"(?m)^(\[rank 0\] )?problem  {check:<13} .*{what}.*\n(\[rank 0\] )? +fix: .*{mend}")
        self.assertRegex(page, r"[1-9]\d* problems?, \d+ warnings?\n\Z")

    def test_alone(self):
        page = self.doctor()
        for check in ("interfaces", "name", "store", "ports", "gpu", "threads", "memory", "open files", "data",
                      "output", "disk"):
            self.assertRegex(page, rf"(?m)^ok       {check:<13} \S")
        self.assertRegex(page, r"\n0 problems, \d warnings?\n\Z")
        self.assertEqual("has no Gloo" in page, GLOO != "gloo")
        bare = self.call("doctor")
        self.assertEqual(bare.returncode, 0, bare.stderr)
        self.assertNotIn("output", bare.stdout)

    def test_as_json(self):
        page = json.loads(self.doctor("--json", "--set", "output.model=nowhere/model", status=1))
        self.assertEqual((page["schema_version"], page["command"], len(page["facts"])), (1, "doctor", 1))
        problems = [one for one in page["findings"] if one["level"] == "problem"]
        self.assertEqual([(one["check"], one["ranks"], one["mend"]) for one in problems],
                         [("output", [0], "check output.model")])
        self.assertIn("nowhere", problems[0]["what"])

    def test_one_page_for_all_ranks(self):
        page = self.launch_doctor(3)
        self.assertTrue(all(line.startswith("[rank 0] ") for line in page.splitlines()), page)
        self.assertIn("[rank 0] 3 workers on 1 machine\n", page)
        self.assertRegex(page, r"ok       ranks         all 3 workers joined\n")
        self.assertRegex(page, r"ok       store         embedded at 127.0.0.1:\d+ responds in \d+\.\d ms\n")
        self.assertRegex(page, r"ok       certificates  the worker certificate is valid for \d+ days\n")
        self.assertRegex(page, r"links         3 measured; the slowest .* ranks \d and \d: \d+\.\d\d ms, \d+ MB/s\n")
        self.assertRegex(page, r"ok       clock         offset from rank 0 is [-+]\d+\.\d ms \(\+/- \d+\.\d ms\)\n")
        self.assertRegex(page, r"ok       output        models/model can be written and is shared\n")
        self.assertEqual(list((self.scratch / "models").iterdir()), [])  # nothing is left
        facts = json.loads(re.sub(r"(?m)^\[rank 0\] ", "", self.launch_doctor(2, "--json")))["facts"]
        self.assertEqual([one["rank"] for one in facts], [0, 1])

    def test_an_interface_that_is_not_there(self):
        for page in (self.doctor("--set", "cluster.network_interface=none7", status=1),
                     self.launch_doctor(2, "--set", "cluster.network_interface=none7", status=1)):
            self.assert_problem(page, "interfaces", "'none7'.*no such interface",
                                r'cluster.network_interface = "none7"; available interfaces: .*lo 127\.0\.0\.1')

    def test_a_memory_limit_that_is_too_low(self):
        for page in (self.doctor("--set", "compute.memory_limit_bytes=1000000", status=1),
                     self.launch_doctor(2, "--set", "compute.memory_limit_bytes=1000000", status=1)):
            self.assert_problem(page, "memory",
                                "training with 12 factors needs about .* exceeds compute.memory_limit_bytes = 1000000",
                                r"compute.memory_limit_bytes to at least \d+")

    def test_a_model_that_needs_several_workers(self):
        self.call("synth", "--users", "400000", "--items", "100", "--entries", "400000", "--out", "tall")
        self.call("prepare", "tall/train.txt", "--objective", "implicit", "--out", "data/tall")
        page = self.doctor("--set", "data.train=data/tall", "--set", "data.test=", "--objective", "implicit",
                           "--set", "model.rank=1024", "--set", "compute.memory_limit_bytes=1000000000", status=1)
        workers = re.search(r"with 953.7 MiB for each worker, (\d+) workers are enough", page)[1]
        self.assert_problem(page, "memory", "exceeds", f"use {workers} workers")
        self.assertRegex(page, rf"each of {workers} machines stores about \d\.\d MiB of prepared data, and sends \d")

    def test_data_that_is_not_there(self):
        page = self.doctor("--set", "data.train=nothing", status=1)
        self.assert_problem(page, "data", "nothing", "the path")

    def test_too_few_open_files(self):
        finished = self.launch("--nproc-per-node", 2, "--", "sh", "-c",
                               f"ulimit -n 40; exec {PROGRAM} doctor run.toml")
        self.assertEqual(finished.returncode, 1, finished.stderr)
        self.assert_problem(finished.stdout, "open files", "ranks 0-1: up to 72 may be needed, and the limit is 40",
                            "nofile")

    def test_configurations_that_differ(self):
        (self.scratch / "other.toml").write_text(CONFIG.replace("rank = 12", "rank = 13"))
        finished = self.launch("--nproc-per-node", 2, "--", "sh", "-c",
                               f"case $CONCERTO_RANK in 0) exec {PROGRAM} doctor run.toml;; "
                               f"*) exec {PROGRAM} doctor other.toml;; esac")
        self.assertEqual(finished.returncode, 1, finished.stderr)
        self.assertIn("model.rank is 12 on rank 0 and 13 on rank 1", finished.stdout)

    def test_keys_at_rest_are_compared_and_not_their_paths(self):
        ids = [re.search(r"contains the key (\w+)", self.call("key", "new", name).stdout)[1]
               for name in ("key0", "other")]
        secrets = [(self.scratch / name).read_text().strip() for name in ("key0", "other")]

        def page_with(key_of_rank_1, status, options=""):
            shutil.copy(self.scratch / key_of_rank_1, self.scratch / "key1")
            finished = self.launch_shell(2, f"exec {PROGRAM} doctor run.toml {options} "
                                            "--set security.at_rest_key=key$CONCERTO_RANK")
            said = finished.stdout + finished.stderr
            self.assertEqual(finished.returncode, status, said)
            for secret in secrets:
                self.assertNotIn(secret, said)
            return finished.stdout

        for options in ("", "--json"):
            self.assertIn("all 2 workers joined", page_with("key0", 0, options))
            self.assertRegex(page_with("other", 1, options),
                             f"at_rest_key is .*the key {ids[0]}.* on rank 0 and .*the key {ids[1]}.* on rank 1")

    def test_an_etcd_that_nobody_reaches(self):
        port = reserved_port()
        address = f"etcd://127.0.0.1:{port}"
        self.assert_problem(self.doctor("--set", f"cluster.store={address}", status=1), "store",
                            f"etcd at http://127.0.0.1:{port} cannot be reached", "cluster.store")
        environment = clean_environment(CONCERTO_JOB="j", CONCERTO_RANK="0", CONCERTO_WORLD_SIZE="2",
                                        CONCERTO_LOCAL_RANK="0", CONCERTO_LOCAL_SIZE="2", CONCERTO_NODE_RANK="0",
                                        CONCERTO_INCARNATION="1", CONCERTO_STORE=address)
        finished = subprocess.run([PROGRAM, "doctor", "run.toml", "--set", "cluster.store_silence_ms=5000"],
                                  cwd=self.scratch, text=True, capture_output=True, timeout=100, env=environment)
        self.assertEqual(finished.returncode, 1, finished.stderr)
        self.assert_problem(finished.stdout, "store", "cannot be reached", "rendezvous")

    @unittest.skipUnless(shutil.which("openssl"), "SKIPPED: openssl is not installed")
    def test_a_certificate_that_ends_soon(self):
        made = subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                               "-nodes", "-days", "1", "-subj", "/O=ca", "-keyout", "ca.key", "-out", "ca.pem"],
                              cwd=self.scratch, capture_output=True, text=True)
        self.assertEqual(made.returncode, 0, made.stderr)
        page = self.doctor("--set", "security.authority=ca.pem")
        self.assertRegex(page, r"(?m)^warning  certificates  ca.pem expires in 2[34]\.\d h\n +fix: ")

    def test_a_configuration_that_is_wrong(self):
        finished = self.call("doctor", "run.toml", "--set", "model.rank=0")
        self.assertEqual(finished.returncode, 2)
        self.assertIn("model.rank", finished.stderr)


class DoctorWithEtcdTest(DoctorTest):
    @classmethod
    def setUpClass(cls):
        if etcd_process.why_not():
            print(etcd_process.why_not(), flush=True)
            raise unittest.SkipTest(etcd_process.why_not())
        cls.etcd = etcd_process.Etcd()
        cls.addClassCleanup(cls.etcd.remove)

    def test_ranks_and_one_that_is_alone(self):
        words = f"ok       store         etcd at http://127.0.0.1:{self.etcd.port} responds in "
        self.assertIn(words, self.doctor("--set", f"cluster.store={self.etcd.address}"))
        self.assertIn(words, self.launch_doctor(2, launcher=("--rendezvous", self.etcd.address)))
        self.assertEqual(self.etcd.keys(), [])


# What does not depend on the store is tested once.
for name in dir(DoctorTest):
    if name.startswith("test_"):
        setattr(DoctorWithEtcdTest, name, None)


if __name__ == "__main__":
    unittest.main()
