#!/usr/bin/env python3
"""The image under a real podman: one container, and the job of two with what can happen to one of them."""
import re
import signal
import unittest

from catalogs import write_catalog
from containers import ENDLESS, USER, ImageTest
from launching import SOURCE
from program import HAS_ARROW, gpu_code_bytes

RUN_JOB = SOURCE / "launcher/container/run-job"
TRAIN = ("concerto", "train", "run.toml")


class ContainerTest(ImageTest):
    def setUp(self):
        super().setUp()
        self.addCleanup(self.podman.run, "podman", "rm", "--all", "--force", "--time=0")

    def one(self, *command):
        return ("podman", "run", "--rm", "--name=one", "--network=none", "--read-only", "--read-only-tmpfs=false",
                "--cap-drop=all", f"--volume={self.scratch}:/data", "concerto", *command)

    def job(self, *words):
        # No limit of silence ends these jobs.
        return (RUN_JOB, "--name=job", f"--data={self.scratch}", "--lost-after=600", *words)

    def assert_nothing_is_left(self):
        self.assertEqual(self.podman.output("podman", "ps", "--all", "--quiet"), "")
        self.assertEqual(self.podman.output("podman", "network", "ls", "--format={{.Name}}"), "podman\n")
        self.assertEqual(list(self.scratch.glob(".*join*")), [])

    def test_the_image_is_small_has_no_rights_and_holds_its_licences(self):
        size = int(self.podman.output("podman", "image", "inspect", "--format={{.Size}}", "concerto"))
        self.assertLess(size - gpu_code_bytes(), 130e6)
        said = self.podman.output(*self.one("sh", "-ec", "id -u; pwd; ls /usr/share/doc/*/*; cat /etc/ssl/certs/*.crt"))
        self.assertEqual(said.split()[:2], [str(USER), "/data"])
        for name in ("concerto/LICENSE", "libc6/copyright", "libgloo0/copyright", "ca-certificates/copyright"):
            self.assertIn(f"/usr/share/doc/{name}\n", said)
        self.assertGreater(said.count("\n-----BEGIN CERTIFICATE"), 50)

    @unittest.skipUnless(HAS_ARROW, "SKIPPED: the Arrow module was not built")
    def test_the_image_writes_and_reads_parquet(self):
        (self.scratch / "text.csv").write_text("".join(f"u{n % 20},i{n % 7},{n % 5}\n" for n in range(140)))
        (self.scratch / "text.csv").chmod(0o644)
        said = self.podman.output(*self.one("sh", "-ec", """
            concerto train text.csv --out model --quiet
            concerto recommend model --users all --include-seen --top 3 --out top.parquet
            concerto inspect top.parquet 2>&1; ls /usr/share/doc/arrow"""))
        self.assertIn("Parquet, user = user, item = item", said)
        self.assertIn("NOTICE.txt", said)

    def test_the_image_reads_other_encodings(self):
        name = "caf\N{LATIN SMALL LETTER E WITH ACUTE}\N{EURO SIGN}"
        text = "".join(f"u{user},{name}{item},{1 + user * item % 5}\n" for user in range(20) for item in range(10))
        for encoding in ("utf-16", "cp1252"):
            (self.scratch / "text.csv").write_text("user,item,rating\n" + text, encoding=encoding)
            (self.scratch / "run.toml").write_text(
                f'data.train = "text.csv"\ndata.encoding = "{encoding}"\noutput.model = "{encoding}"\n')
            (self.scratch / "text.csv").chmod(0o644)
            self.podman.output(*self.one(*TRAIN))
            self.assertIn(f"{name}7".encode(), b"".join(self.files_of(encoding).values()))

    def test_the_image_has_what_speaks_to_etcd(self):
        finished = self.podman.run(*self.one("concerto-launch", "--nnodes=2", "--node-rank=0", "--job=j",
                                             "--join-limit=1", "--store-silence=1",
                                             "--rendezvous=etcd://127.0.0.1:2379", "--", "id"))
        self.assertRegex(finished.stderr, "(?i)(couldn't|failed to) connect")  # libcurl's words

    def test_the_image_has_what_speaks_to_postgresql(self):
        finished = self.podman.run(*self.one(*TRAIN, "--event-store=postgresql://shop@127.0.0.1/shop", "--follow=once"))
        self.assertIn("Connection refused", finished.stderr)  # libpq's words

    def test_a_follower_retrains_on_two_workers(self):
        self.podman.output("podman", "run", "--rm", "--network=none", "--read-only", "--cap-drop=all",
                           f"--volume={self.scratch}:/data", "concerto", *TRAIN, "--follow=once",
                           "--retrain-with=concerto-launch --nproc-per-node 2")
        self.assertEqual(self.report()["replication"]["ranks"], 2)

    def test_the_pod_of_a_shop_learns_events(self):
        def ask(port, path, *more):
            return self.podman.run("curl", "-sf", "--noproxy", "*", f"127.0.0.1:{port}{path}", *more).stdout

        write_catalog(self.scratch)
        (self.scratch / "train.csv").rename(self.scratch / "orders.csv")
        (self.scratch / "items.csv").rename(self.scratch / "catalog.csv")
        self.give_to_user()
        text = (SOURCE / "launcher/container/shop.yaml").read_text()
        self.addCleanup(self.podman.run, "podman", "volume", "rm", "--all", "--force")
        self.addCleanup(self.remove_pods)
        copy = re.search(r"#   (podman run .*)", text)[1].replace(" .:", f" {self.scratch}:")
        self.podman.output(*copy.split())
        self.podman.output("podman", "kube", "play", "-", given=text.replace('"1m"', '"0.2s"'))
        self.await_that(lambda: ask(8080, "/readyz"), "the server")
        self.assertIn('"recorded":1', ask(8080, "/interactions", "--data", '{"user": "u1", "item": "new"}'))
        self.await_that(lambda: ask(8080, "/similar?item=new"), "an update")
        self.await_that(lambda: 'step_running_seconds{step="expire"} 0\n' in ask(9400, "/metrics"), "all steps")
        self.assertNotRegex(ask(9400, "/metrics"), r"concerto_follow_failures_total\S+ [^0]")

    def test_one_container_is_healthy_and_sigterm_keeps_the_epoch_and_the_older_model(self):
        self.podman.output(*self.one(*TRAIN, "--set", "solver.epochs=1"))
        older = self.files_of("model")
        finish = self.follow(self.podman.start(*self.one(*TRAIN, *ENDLESS)))
        self.podman.output("podman", "healthcheck", "run", "one")
        self.podman.run("podman", "stop", "--time=200", "one")
        status, said = finish()
        self.assertEqual(status, 4, said)
        self.assertTrue(self.files_of("model") == older)
        self.assert_is_of_the_reported_epoch("model.partial")

    def test_the_example_trains_in_two_containers_on_two_networks(self):
        self.podman.output(*self.job("--example"))
        (self.scratch / "quickstart/report.json").rename(self.scratch / "report.json")
        report = self.report()
        self.assertEqual(report["replication"]["ranks"], 4)
        self.assertEqual((report["replication"]["collectives"], report["replication"]["encrypted"]), ("channel", True))
        self.assertLess(report["final"]["metrics"]["rmse"], 0.7)
        self.assertEqual((self.scratch / "quickstart/model").stat().st_uid, USER)
        self.assert_nothing_is_left()

    def test_ctrl_c_keeps_the_epoch_and_a_second_job_of_the_name_does_no_harm(self):
        process = self.podman.start(*self.job("--cpus=0.8", "--", *TRAIN, *ENDLESS))
        finish = self.follow(process)
        second = self.podman.run(*self.job("--", *TRAIN))
        self.assertEqual(second.returncode, 1)
        self.assertIn("job-0", second.stderr)
        self.assertEqual(self.podman.output("podman", "container", "inspect", "job-0", "job-1",
                                            "--format={{.HostConfig.CpuQuota}} {{.HostConfig.ReadonlyRootfs}}"),
                         "80000 true\n" * 2)
        process.send_signal(signal.SIGINT)
        status, said = finish()
        self.assertEqual(status, 4, said)
        self.assertIn(f"the last complete epoch is saved in {self.scratch}/model.partial", said.splitlines()[-1])
        self.assertRegex(said, r"1 thread: .*quota")
        self.assert_is_of_the_reported_epoch("model.partial")
        self.assert_nothing_is_left()

    def test_a_stopped_container_leaves_and_the_first_one_stops_the_job(self):
        self.podman.output(*self.one(*TRAIN, "--set", "solver.epochs=1"))
        older = self.files_of("model")
        finish = self.follow(self.podman.start(*self.job("--", *TRAIN, *ENDLESS)))
        self.podman.output("podman", "stop", "job-1")
        self.podman.output("podman", "stop", "job-0")
        status, said = finish()
        self.assertEqual((status, said.splitlines()[-1]),
                         (4, "run-job: error: container job-0 (ranks 0 to 1) was stopped by SIGTERM; no model was "
                             f"replaced, and the last complete epoch is saved in {self.scratch}/model.partial"), said)
        self.assertEqual(self.report()["membership"]["ranks_left"], 2)
        self.assertTrue(self.files_of("model") == older)
        self.assert_is_of_the_reported_epoch("model.partial")

    def test_a_model_that_would_go_with_its_container_is_refused(self):
        finished = self.podman.run(*self.job("--", *TRAIN, "--set", "output.model=/tmp/model"))
        self.assertEqual(finished.returncode, 2, finished.stdout)
        self.assertRegex(finished.stderr, f"output.model: .*; .* access only {self.scratch}, mounted at /data\n")
        self.assertNotIn("epoch 1/", finished.stdout)

    def test_a_container_is_killed_and_nothing_for_it_takes_the_default_route(self):
        # Both ends of this way out are in the test's namespace.
        self.podman.output("sh", "-ec", "ip link add out type veth peer name end; ip link set out up; "
                           "ip link set end up; ip route add default dev out; "
                           "iptables -t mangle -A POSTROUTING -o out -d 198.19.128.0/17")
        self.addCleanup(self.podman.run, "ip", "link", "delete", "out")
        # The others keep the last epoch once they miss it.
        finish = self.follow(self.podman.start(*self.job("--lost-after=5", "--max-restarts=0", "--", *TRAIN, *ENDLESS)))
        self.podman.run("podman", "kill", "job-0")
        status, said = finish()
        self.assertEqual((status, said.splitlines()[-1]),
                         (137, "run-job: error: container job-0 (ranks 0 to 1) was killed by SIGKILL"), said)
        self.assertIn("-o out -c 0 0", self.podman.output("iptables", "-t", "mangle", "-v", "-S", "POSTROUTING"))
        self.assertTrue((self.scratch / "model.partial" / "manifest.json").exists())
        self.assert_nothing_is_left()

    def test_a_killed_container_is_survived(self):
        process = self.podman.start(*self.job("--lost-after=5", "--nproc-per-node=1", "--min-ranks=1", "--",
                                              *TRAIN, *ENDLESS))
        finish = self.follow(process)
        self.podman.run("podman", "kill", "job-1")
        self.await_that(lambda: re.search("the launcher of node 1 .*is lost", "".join(self.lines)), "the loss")
        process.send_signal(signal.SIGINT)
        status, said = finish()
        self.assertEqual(status, 4, said)
        self.assertIn("run-job: container job-1 (rank 1) was lost during the job\n", said)
        self.assertEqual(self.report()["membership"]["ranks_lost"], 1)
        self.assert_nothing_is_left()

    def test_a_container_has_half_the_memory_it_needs(self):
        # Each of its two ranks has 100,500 rows of 256 floats: 196 MiB together.
        self.concerto("synth", "--users=100000", "--items=500", "--entries=600000", "--activity=0", "--out=data")
        self.give_to_user()
        finished = self.podman.run(*self.job("--podman=1:--memory=100m --memory-swap=100m", "--", *TRAIN,
                                             "--set", "model.rank=256"))
        self.assertEqual(finished.returncode, 2, finished.stdout)
        # All workers end with this error, so any of them may be the first. The text names the container at fault.
        self.assertRegex(finished.stderr,
                         r"\Arun-job: error: container job-[01], rank \d: memory: .* limit of 100.0 MiB on job-1;")

    def test_the_kernel_kills_a_rank_for_its_memory(self):
        greedy = '[ $CONCERTO_RANK = 3 ] || exec sleep 1000; x=x; while :; do x=$x$x; done'
        finished = self.podman.run(*self.job("--memory=100m", "--", "sh", "-c", greedy))
        self.assertEqual(finished.returncode, 137, finished.stdout)
        self.assertRegex(finished.stderr, r"\Arun-job: error: container job-1.* 3.*out of memory")

    def test_what_is_wrong_is_said_in_one_line(self):
        for words, status, part in (
            ((), 2, "pass either --example or a command"),
            ((f"--data={self.scratch}/none", "id"), 2, "none is not a directory"),
            (("--podman=2:--init", "id"), 2, "the container index must be from 0 to 1"),
            (("--memory=8", "id"), 2, "--memory needs a unit"),
            (("--image=absent", "id"), 1, "build it with launcher/container/build-image"),
            (("--podman=1:--memory=much", "id"), 1, "memory"),
        ):
            finished = self.podman.run(*self.job(*words))
            self.assertEqual(finished.returncode, status, finished.stderr)
            self.assertRegex(finished.stderr, rf"\Arun-job: error: .*{part}.*\n\Z")
        self.assert_nothing_is_left()


if __name__ == "__main__":
    unittest.main()
