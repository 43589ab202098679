#!/usr/bin/env python3
"""`concerto serve` as it is operated: probes, draining, reloading, proxies, roles and TLS."""
import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import time
import unittest

from elastic_jobs import ElasticJobsTest
from launching import PROGRAM, SECONDS
from ports import reserved_port
from serving import Server

LIST = "/recommend?user=1&top=3"


def items(reply):
    return [one["item"] for one in reply.body.get("items", [])]


def status_at(port, path, **headers):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=SECONDS)) as connection:
        try:
            connection.request("GET", path, headers=headers)
        except ConnectionRefusedError:
            return None
        return connection.getresponse().status


class OperationsTest(ElasticJobsTest):
    def setUp(self):
        super().setUp()
        self.train(0, "solver.epochs=1")

    def require(self, program):
        if not shutil.which(program):
            print(f"SKIPPED: {program} is not installed")
            self.skipTest(f"no {program}")

    def spawn(self, *command):
        process = subprocess.Popen(command, cwd=self.scratch, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(self.end, process)
        return process

    def make_certificate(self, days):
        self.require("openssl")
        self.call("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", days, "-subj", "/CN=localhost",
                  "-addext", "subjectAltName=DNS:localhost", "-keyout", "key.pem", "-out", "certificate.pem")
        return ssl.create_default_context(cafile=self.scratch / "certificate.pem")

    def test_probes_answer_while_the_model_loads(self):
        self.call(PROGRAM, "key", "new", "key")
        self.train(0, "solver.epochs=1", "--at-rest-key", "key")
        port = reserved_port()
        wait = "command:until test -e go; do sleep 0.05; done; cat key"
        self.spawn("env", f"CONCERTO_AT_REST_KEY={wait}", PROGRAM, "serve", "out/model",
                   "--listen", f"127.0.0.1:{port}")
        self.addCleanup((self.scratch / "go").touch)
        self.await_that(lambda: status_at(port, "/livez") == 200, "the port")
        self.assertEqual([status_at(port, path) for path in ("/health", "/readyz", LIST)], [503] * 3)
        (self.scratch / "go").touch()
        self.await_that(lambda: status_at(port, "/readyz") == 200, "the model")

    def test_health_tells_when_no_request_can_succeed(self):
        self.call(PROGRAM, "token", "new", "tokens", "shop")
        server = Server(self, "out/model", "--cache", "4kB", "--tokens", "tokens")
        for name in ("tokens", "out/model/item_factors.bin"):
            content = (self.scratch / name).read_bytes()
            os.truncate(self.scratch / name, 70)
            failing = server.await_reply("/health", lambda reply: reply.status == 503)
            self.assertEqual(failing["error"]["code"], "failing")
            self.assertEqual([server.ask(path).status for path in ("/readyz", "/livez")], [503, 200])
            (self.scratch / name).write_bytes(content)
            server.await_reply("/readyz")

    def test_a_draining_server_answers_but_is_not_ready(self):
        server = Server(self, "out/model", "--drain-delay", "1h")
        server.process.terminate()
        self.assertEqual(server.await_reply("/readyz", lambda reply: reply.status == 503)["error"]["code"], "draining")
        self.assertEqual([status_at(server.port, path) for path in (LIST, "/livez")], [200, 200])
        Server(self, "out/model", "--drain-delay", "0.1s").stop()

    def test_exclusions_are_reloaded_for_a_model_and_for_a_job(self):
        job = self.start_job(1, "emulation.pace=20", "output.model=out/other")
        job.await_epoch()
        for source in ("out/model", self.scratch.name):
            blocked, seen = self.scratch / "blocked.txt", self.scratch / "seen.txt"
            blocked.write_text("")
            seen.write_text("2 0 1\n")
            server = Server(self, source, "--exclude-items-file", blocked, "--exclude", seen, "--include-seen")
            three = "/recommend?user=1&allow=1,2,3"
            server.await_reply(three, lambda reply: len(items(reply)) == 3)
            blocked.write_text("1\n")
            server.await_reply(three, lambda reply: sorted(items(reply)) == ["2", "3"])
            seen.write_text("1 2 1\n")
            server.process.send_signal(signal.SIGHUP)
            server.await_reply(three, lambda reply: items(reply) == ["3"])
            blocked.unlink()
            self.await_that(lambda server=server: "blocked.txt" in server.said().partition("warning: cannot load")[2] +
                            server.said().partition("warning: still")[2], "a warning")
            self.assertEqual(items(server.ask(three)), ["3"])
            server.stop()

    def test_a_new_certificate_is_used_and_a_broken_one_is_not(self):
        server = Server(self, "out/model", "--certificate", "certificate.pem", "--private-key", "key.pem",
                        tls=self.make_certificate(1))

        def days_left():
            line = server.answer("/metrics").partition("\nconcerto_certificate_expiry_timestamp_seconds ")[2]
            return round((float(line.split()[0]) - time.time()) / 86400)

        self.assertEqual(days_left(), 1)
        server.tls = self.make_certificate(30)
        self.await_that(lambda: days_left() == 30, "the new certificate")  # The old connection stays open.
        earlier = len(server.said())
        (self.scratch / "key.pem").write_text("broken")
        server.process.send_signal(signal.SIGHUP)  # The server may notice the file before the signal.
        self.await_that(lambda: "SIGHUP" in server.said() and "previous certificate" in server.said()[earlier:],
                        "a warning")
        server.tls.set_alpn_protocols(["h2", "http/1.1"])
        with server.tls.wrap_socket(socket.create_connection(("127.0.0.1", server.port), SECONDS),
                                    server_hostname="localhost", suppress_ragged_eofs=False) as client:
            self.assertEqual(client.selected_alpn_protocol(), "http/1.1")
            client.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
            self.assertIn(b'"ok"', b"".join(iter(lambda: client.recv(4096), b"")))
            client.unwrap()  # fails without the server's close_notify
        server.tls.maximum_version = ssl.TLSVersion.TLSv1_2
        server.tls.set_ciphers("ECDHE-RSA-AES128-SHA:AES128-SHA")
        self.assertRaises(ssl.SSLError, server.connect().connect)

    def test_a_monitor_reads_metrics_and_nothing_else(self):
        monitor, reader = (self.call(PROGRAM, "token", "new", "tokens", role, "--role", role).stdout.strip()
                           for role in ("monitor", "reader"))
        server = Server(self, "out/model", "--tokens", "tokens")
        for path in (LIST, "/factors?users=1", "/similar?item=1", "/score?user=1&items=1"):
            self.assertIn('error="insufficient_scope"', server.ask(path, token=monitor).headers["WWW-Authenticate"])
        self.assertEqual([server.ask(LIST, token=token).headers["WWW-Authenticate"] for token in (None, "wrong")],
                         ['Bearer realm="concerto"', 'Bearer realm="concerto", error="invalid_token"'])
        server.answer("/recommend", {"users": ["1", "2", "nobody"], "fallback": "popular"}, token=" " + reader)
        found = dict(line.split() for line in server.answer("/metrics", token=monitor).splitlines() if line[0] != "#")
        self.assertEqual((found["concerto_recommendations_total"], found["concerto_fallbacks_total"]), ("3", "1"))
        self.assertAlmostEqual(float(found["concerto_model_age_seconds"]), time.time() - 1700000000, delta=SECONDS)
        self.assertAlmostEqual(float(found['concerto_token_expiry_timestamp_seconds{name="reader",role="reader"}']),
                               time.time() + 90 * 86400, delta=SECONDS)

    def test_a_block_list_applies_while_the_path_has_no_model(self):
        (self.scratch / "blocked.txt").write_text("")
        server = Server(self, "out/model", "--exclude-items-file", "blocked.txt")
        first = server.answer(LIST)["items"][0]["item"]
        (self.scratch / "out/model").rename(self.scratch / "away")
        (self.scratch / "blocked.txt").write_text(f"{first}\n")
        self.await_that(lambda: server.answer(LIST)["items"][0]["item"] != first, "the block list")
        self.assertEqual(server.answer("/health")["status"], "stale")

    def test_behind_nginx(self):
        self.require("nginx")
        server = Server(self, "out/model", "--allow-host", "Shop.example", "--allow-host", "concerto")
        port = reserved_port()
        folders = " ".join(f"{kind}_temp_path .;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (self.scratch / "nginx.conf").write_text(f"""daemon off; master_process off; pid nginx.pid; events {{}}
            http {{ access_log off; {folders} upstream concerto {{ server 127.0.0.1:{server.port}; }}
              server {{ listen 127.0.0.1:{port}; location /similar {{ proxy_pass http://concerto; }}
                location / {{ proxy_set_header Host $http_host; proxy_pass http://concerto; }} }} }}""")
        (self.scratch / "web").mkdir()
        self.spawn("nginx", "-p", self.scratch / "web", "-c", self.scratch / "nginx.conf", "-e", "stderr")
        self.await_that(lambda: status_at(port, "/similar?item=1") == 200, "nginx")
        self.assertEqual([status_at(port, LIST, Host=host) for host in ("shop.example:8080", "other.example")],
                         [200, 403])

    def test_the_log_as_json(self):
        with subprocess.Popen([PROGRAM, "serve", "out/model", "--listen", "127.0.0.1:0", "--log-format", "json"],
                              cwd=self.scratch, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            self.assertTrue(json.loads(process.stdout.readline())["url"].startswith("http://127.0.0.1:"))
            process.terminate()
            self.assertIn("stopping", [json.loads(line) for line in process.stderr][-1]["message"])


if __name__ == "__main__":
    unittest.main()
