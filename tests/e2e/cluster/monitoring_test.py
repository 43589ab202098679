#!/usr/bin/env python3
"""What a running job shows: metrics, the page, `job status` and the JSON log. Also the shipped alert rules."""
import http.client
import json
import re
import shutil
import subprocess
import unittest

from elastic_jobs import ElasticJobsTest, Launcher
from etcd_process import Etcd, why_not
from launching import PROGRAM, SECONDS, SOURCE, clean_environment
from ports import reserved_port
from training_jobs import train_command

SLOW = ("emulation.pace=100", "emulation.slow_ranks=1", "emulation.slow_factor=3", "cluster.dead_after_ms=60000")


def fetch(port, path="/metrics", **headers):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=SECONDS)
    try:
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def series(port):
    """Without the label of the host."""
    text = re.sub(r',host="[^"]*"', "", fetch(port)[1])
    return {name: float(value) for name, value in re.findall(r"(?m)^concerto_(.*) (\S+)$", text)}


def history_in(page):
    return json.loads(re.search(r'id="data">(.*?)</script>', page)[1])["history"]


class MonitoringTest(ElasticJobsTest):
    def promtool(self, *words, given=""):
        promtool = shutil.which("promtool") or shutil.which("promtool", path=SOURCE / "build/promtool")
        if not promtool:
            print("SKIPPED: promtool is not installed (Debian package prometheus)")
            self.skipTest("no promtool")
        finished = subprocess.run([promtool, *words], input=given, text=True, capture_output=True)
        self.assertEqual(finished.returncode, 0, finished.stdout + finished.stderr)

    @staticmethod
    def port_of(job):
        return int(job.await_line(r"metrics are at http://127.0.0.1:(\d+)/", since=0)[1])

    def test_the_slow_worker_is_named_everywhere(self):
        self.call(PROGRAM, "synth", "--users", 4000, "--items", 4000, "--entries", 80000, "--rank", 3, "--out", "text")
        for level, solver in (("strong", "als"), ("eventual", "als"), ("bounded", "sgd")):
            with self.subTest(level=level):
                job = self.start_job(3, *SLOW, "data.train=text/train.txt", "data.test=text/test.txt",
                                     "evaluate.every=1", f"replication.level={level}", f"solver.kind={solver}",
                                     "--page", "run.html", options=("--metrics-listen", 0))
                port = self.port_of(job)

                def is_known(port=port):
                    found = series(port)
                    return (found.get('worker_slowdown{rank="2"}', 0) > 2 and found.get("job_loss", 0) > 0 and
                            0 < found.get("job_consistency_index", 0) <= 1 and found.get("job_slowest_worker") == 2)

                self.await_that(is_known, "the metrics")
                self.await_that(lambda port=port: series(port).get('worker_sent_bytes_total{rank="1"}', 0) > 0,
                                "the traffic of rank 1")
                self.assertRegex(self.control("status").stdout, r"(?s)loss .*rate .*time left .*slowest +rank 2 ")
                self.assertEqual(json.loads(self.control("status", "--json").stdout)["progress"]["slowest_worker"], 2)
                self.assertEqual(history_in(fetch(port, "/")[1])["progress"]["slowest_worker"], 2)
                job.process.send_signal(2)
                job.await_end(4)
                history = history_in((self.scratch / "run.html").read_text())
                self.assertEqual([one["rank"] for one in history["timelines"]], [0, 1, 2])
                self.assertEqual(history["stage"], "stopped")
                self.assertIn(level, history["levels"][0][1])
                self.assertAlmostEqual(history["curve"][-1]["loss"] / self.read_json("report.json")["final"]["loss"], 1,
                                       delta=1e-6)

    def test_a_restart_and_a_change_of_level_are_shown(self):
        job = self.start_job(2, "emulation.pace=20", "replication.control=manual", "output.checkpoints=snaps",
                             options=("--metrics-listen", "localhost:0"))
        port = self.port_of(job)
        job.await_epoch()
        self.signal_rank(0)
        self.await_that(lambda: series(port).get('worker_restarts_total{rank="0"}') == 1, "the restart")
        self.control("level", "eventual")
        self.await_that(lambda: 'job_level_info{level="eventual"}' in series(port), "the level")
        self.assertIn("job_checkpoint_age_seconds", series(port))
        events = json.loads(fetch(port, "/progress.json")[1])["events"]
        self.assertEqual([event["change"] for event in events], ["lost", "joined", "dialed"])
        self.assertEqual(fetch(port, Host="attacker.example")[0], 403)
        self.promtool("check", "metrics", given=fetch(port)[1])

    def test_with_etcd_the_next_launcher_takes_the_metrics_over(self):
        if reason := why_not():
            print(reason)
            self.skipTest(reason)
        etcd = Etcd()
        self.addCleanup(etcd.remove)
        port = reserved_port()
        first, second = (self.start_launcher(
            ["--nnodes", 2, "--node-rank", node, "--rendezvous", etcd.address, "--job", "job", "--leave-on-sigterm",
             "--metrics-listen", port], "emulation.pace=20") for node in (0, 1))
        epoch = first.await_epoch()
        first.process.terminate()
        first.await_end(143)
        self.assertEqual(self.port_of(second), port)
        self.await_that(lambda: series(port).get("job_epoch", 0) > epoch, "a later epoch")
        self.assertEqual(series(port)['job_changes_total{change="left"}'], 1)

    def test_one_process_serves_a_monitor_and_nobody_else(self):
        tokens = {role: self.call(PROGRAM, "token", "new", "tokens", role, "--role", role).stdout.strip()
                  for role in ("monitor", "reader")}
        command = train_command("--metrics-listen", ":0", "--metrics-tokens", "tokens", "--page", "run.html")
        process = subprocess.Popen(command,
                                   cwd=self.scratch, text=True, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                                   env=clean_environment())
        self.addCleanup(self.end, process)
        port = self.port_of(job := Launcher(process))
        monitor, reader = (f"Bearer {tokens[role]}" for role in ("monitor", "reader"))
        self.await_that(lambda: "concerto_job_loss " in fetch(port, Authorization=monitor)[1], "a loss")
        for path in ("/metrics", "/", "/progress.json"):
            self.assertEqual([fetch(port, path)[0], fetch(port, path, Authorization=reader)[0]], [401, 403])
        process.send_signal(2)
        job.await_end(4)
        self.assertEqual(history_in((self.scratch / "run.html").read_text())["curve"][0]["epoch"], 1)

    def test_mistakes_are_rejected_before_training(self):
        self.assertIn("--metrics-tokens", self.launch("--metrics-listen", "0.0.0.0:0", "--", "true").stderr)
        self.assertIn("concerto-launch", self.train(2, "--metrics-listen", "0", status=2))
        for page in ("report.json", "run.toml", "absent/run.html"):
            self.assertIn("--page", self.train(0, "--page", page, status=2))

    def test_every_line_of_a_json_log_is_an_event(self):
        def events(finished):
            return [json.loads(line) for line in (finished.stderr + finished.stdout).splitlines()]

        command = train_command("solver.epochs=2")
        alone = events(self.call(*command, "--log-format", "json"))
        job = events(self.launch("--nproc-per-node", 2, "--log-format=json", "--log-dir", "logs", "--", *command))
        for logged in (alone, job):
            results = [one for one in logged if one["event"] in ("epoch", "summary")]
            self.assertEqual([(one["epoch"], sorted(one["test"])) for one in results],
                             [(epoch, ["mae", "rmse"]) for epoch in (1, 2, 2)])
        self.assertEqual({one.get("rank") for one in job} - {None}, {0, 1})
        lines = (self.scratch / "logs/rank-1.log").read_text().splitlines()
        self.assertEqual({json.loads(line)["rank"] for line in lines}, {1})
        (error,) = events(self.call(PROGRAM, "--log-format", "json", "inspect", 'a"\n\udcff', status=2))
        self.assertEqual((error["level"], error["program"]), ("error", "concerto"))
        self.assertEqual((error["code"], error["reason"]), ("bad_input", "other"))
        failed = events(self.launch_shell(1, "echo '{\"time\":\"}'; exit 7", "--log-format", "json"))
        self.assertEqual({(one["event"], one["level"]) for one in failed}, {("output", "info"), ("log", "error")})

    def test_every_worker_logs_the_reason_of_a_failure(self):
        for level in ("strong", "bounded"):
            command = train_command("solver.kind=sgd", "solver.learning_rate=1e6", "solver.epochs=5",
                                    f"replication.level={level}")
            log = self.launch("--nproc-per-node", 2, "--log-format=json", "--grace", 600, "--", *command).stderr
            errors = [one for one in map(json.loads, log.splitlines()) if one["level"] == "error"]
            self.assertEqual({one.get("rank"): one["reason"] for one in errors},
                             {0: "diverged", 1: "diverged", None: "other"}, log)

    def test_the_alert_rules(self):
        self.promtool("test", "rules", SOURCE / "launcher/prometheus/alerts_test.yaml")
        manual = (SOURCE / "docs/monitoring.md").read_text()
        code = "".join(path.read_text() for folder in ("cli", "http", "monitor", "serve")
                       for path in (SOURCE / "src" / folder).rglob("*.cpp"))
        for name in set(re.findall(r"\bconcerto_(\w+)", (SOURCE / "launcher/prometheus/alerts.yaml").read_text())):
            self.assertTrue(f'"{name}"' in code and f"`{name}`" in manual, name)


if __name__ == "__main__":
    unittest.main()
