#!/usr/bin/env python3
"""`concerto serve MODEL`: answers as those of the commands, replacement, limits, tokens and TLS, metrics."""
import http.client
import itertools
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import time
import unittest
import urllib.parse

from program import SECONDS, SOURCE, ProgramTest, settings
from publishing_test import ratings
from serving import Server, meanwhile

CONFIG = """data.train = "ratings.csv"
model = {rank = 8, biases = true}
solver = {kind = "als", epochs = 2}
compute.threads = 1
output.model = "m"
"""
QUERIES = ("/recommend?user={user}", "/similar?item={item}", "/score?user={user}&items={item}", "/factors?users={user}")


def pairs(result):
    return [(one["item"], one["score"]) for one in result["items"]]


class ServeTest(ProgramTest):
    def setUp(self):
        super().setUp()
        self.make_data(users=150, items=60, entries=4000)
        self.write("run.toml", CONFIG)

    def make_data(self, **shape):
        lines = list(ratings(**shape))
        self.write("ratings.csv", "".join(lines))
        self.entries = [line.strip().split(",")[:3] for line in lines[1:]]
        self.users, self.items = (sorted({entry[k] for entry in self.entries}) for k in (0, 1))

    def train(self, *words):
        self.run_well("train", "run.toml", *words)

    def assert_lists(self, results, printed):
        lines = [line.split("\t") for line in printed.splitlines()]
        served = [pair for result in results for pair in pairs(result)]
        self.assertTrue(served)
        self.assertEqual([item for item, _ in served], [line[-2] for line in lines])
        for (_, score), line in zip(served, lines, strict=True):
            self.assertAlmostEqual(score, float(line[-1]), places=3)

    def assert_refused(self, reply, status, words):
        self.assertEqual(reply.status, status, reply.body)
        self.assertIn(words, reply.body["error"]["message"])

    def test_answers_are_those_of_the_commands(self):
        self.train()
        server = Server(self, "m", "--exclude", "ratings.csv")
        users, item = self.users[:5], self.items[0]
        command = ["recommend", "m", "--users", ",".join(users), "--top", 4, "--exclude", "ratings.csv"]
        batch = server.answer("/recommend", {"users": users, "top": 4})["results"]
        self.assert_lists(batch, self.run_well(*command))
        self.assertEqual(pairs(server.answer(f"/recommend?user={users[1]}&top=4")), pairs(batch[1]))
        self.write("some.txt", "\n".join(self.items[::2]))
        for name, option in (("allow", "--items-file"), ("exclude", "--exclude-items-file")):
            self.assert_lists(server.answer("/recommend", {"users": users, "top": 4, name: self.items[::2]})["results"],
                              self.run_well(*command, option, "some.txt"))
        self.assert_lists([server.answer(f"/similar?item={item}&top=5")],
                          self.run_well("similar", "m", "--items", item, "--top", 5))
        history = [entry for entry in self.entries if entry[0] == users[0]]
        self.write("new.csv", "".join(f"newcomer,{item},{value}\n" for _, item, value in history))
        body = {"history": [{"item": item, "value": float(value)} for _, item, value in history], "top": 4}
        self.assert_lists([server.answer("/recommend", body)],
                          self.run_well("recommend", "m", "--history", "new.csv", "--top", 4))

        best, score = pairs(batch[0])[0]
        scores = pairs(server.answer("/score", {"user": users[0], "items": [best, "none"]}))
        self.assertEqual(scores[1], ("none", None))
        self.assertAlmostEqual(scores[0][1], score, places=4)
        told = server.answer("/factors", {"users": [users[0]], "items": [best]})
        (user,), (item,) = told["users"], told["items"]
        product = sum(a * b for a, b in zip(user["factors"], item["factors"], strict=True))
        self.assertAlmostEqual(told["mean"] + user["bias"] + item["bias"] + product, score, places=4)

        stranger = '<b>"\\\n\u00e9'
        self.assert_refused(server.ask("/recommend", {"user": stranger}), 404, "does not know")
        unknown, known = server.answer("/recommend", [{"user": stranger}, {"user": users[0]}])["results"]
        self.assertEqual((unknown["user"], unknown["error"]["code"]), (stranger, "unknown_user"))
        self.assertEqual(len(known["items"]), 10)
        self.assertEqual(server.answer("/recommend?user=nobody&fallback=popular")["fallback"], "popular")

    def test_the_fallback_leaves_out_what_an_unknown_user_has_seen(self):
        self.train()
        ask = ["recommend", "m", "--users", "stranger", "--fallback", "popular", "--top", 5]
        popular = [line.split("\t")[1] for line in self.run_well(*ask).splitlines()]
        self.write("seen.csv", f"user,item\n{self.users[0]},{popular[4]}\nstranger,{popular[0]}\nother,{popular[1]}\n")
        printed = [line.split("\t")[1] for line in self.run_well(*ask, "--exclude", "seen.csv").splitlines()]
        self.assertEqual(printed[:4], popular[1:])
        server = Server(self, "m", "--exclude", "seen.csv")
        answer = server.answer("/recommend?user=stranger&fallback=popular&top=5")
        self.assertEqual([one["item"] for one in answer["items"]], printed)
        query = {"user": "stranger", "fallback": "popular", "top": 2, "exclude": [popular[1]]}
        answer = server.answer(f"/recommend?exclude={urllib.parse.quote(popular[2])}", query)
        self.assertEqual([one["item"] for one in answer["items"]], popular[3:])

    def test_a_small_cache_and_encryption_change_no_answer(self):
        self.make_data(users=3000, items=5000, entries=30000)
        self.train()
        self.run_well("key", "new", "key")
        self.train(*settings(output={"model": "secret"}, security={"at_rest_key": "key"}))
        whole, paged = Server(self, "m"), Server(self, "secret", "--cache", "64KiB", "--at-rest-key", "key")
        for user, item in zip(self.users[::400] * 2, self.items[::300], strict=False):
            for query in (*QUERIES, "/recommend?user={user}&allow={item}"):
                one, other = (server.answer(query.format(user=user, item=item)) for server in (whole, paged))
                self.assertEqual((one["items"], one.get("users")), (other["items"], other.get("users")), query)
        for word in ("hits", "misses"):
            self.assertRegex(paged.answer("/metrics"), rf"concerto_cache_{word}_total [1-9]")

    def test_clicks_are_folded_in_as_by_the_command_also_from_parts(self):
        self.make_data(users=3000, items=5000, entries=30000)
        self.train(*settings(model={"objective": "implicit", "biases": "false"}))
        self.write("new.csv", "".join(f"newcomer,{item},1\n" for item in self.items[:6]))
        printed = self.run_well("recommend", "m", "--history", "new.csv", "--top", 4)
        for server in (Server(self, "m"), Server(self, "m", "--cache", "64KiB")):
            self.assert_lists([server.answer("/recommend", {"history": self.items[:6], "top": 4})], printed)

    def test_answers_that_nobody_takes_are_dropped(self):
        self.write("ratings.csv", "".join(f"u{k % 7},{k % 2000:0400},{1 + k % 5}\n" for k in range(2100)))
        self.train()
        server = Server(self, "m", "--time-limit", "1h")
        clients = [server.connect() for _ in range(6)]
        for client in clients:  # 29 MB each
            client.request("POST", "/recommend", json.dumps({"users": ["u1"] * 40, "top": 2000}))
            client.sock.recv(1, socket.MSG_PEEK)
            server.answer("/recommend?user=u1")
        with self.assertRaises((http.client.IncompleteRead, ConnectionError)):
            clients[0].getresponse().read()
        self.assertEqual(clients[-1].getresponse().read().count(b'"score"'), 40 * 1700)  # u1 has seen 300 items.

    def test_a_model_is_replaced_under_load_and_no_answer_is_lost_or_mixed(self):
        question = f"/recommend?users={','.join(self.users[:8])}&top=3"
        for tag, regularization in (("a", 0.05), ("b", 0.5)):
            self.train(*settings(output={"tag": tag}, model={"regularization": regularization}))
        right = {tag: Server(self, f"m@{tag}").answer(question)["results"] for tag in "ab"}
        self.assertNotEqual(right["a"], right["b"])
        server = Server(self, "m")
        seen = []

        def ask():
            answer = server.answer(question)
            self.assertEqual(answer["results"], right[answer["version"]])
            seen.append(answer["version"])

        with meanwhile(ask, ask, ask):
            for tag in itertools.islice(itertools.cycle("ab"), 100):
                self.run_well("versions", "m", "use", tag)
                self.assertEqual(server.answer(f"{question}&strong")["version"], tag)
        self.assertEqual(set(seen), {"a", "b"})
        self.assertIn("concerto_loads_total 101\n", server.answer("/metrics"))
        print(f"{len(seen)} requests during 100 replacements")
        self.assertEqual(server.answer(f"{question}&at=a")["results"], right["a"])
        self.run_well("versions", "m", "use", "a")
        server.await_reply(question, lambda reply: reply.body["version"] == "a")

    def test_a_damaged_successor_is_not_served(self):
        self.train()
        server = Server(self, "m")
        question = f"/recommend?user={self.users[0]}"
        before = server.answer(question)
        self.train(*settings(output={"model": "next"}, model={"rank": 3}))
        file = self.scratch / "next/item_factors.bin"
        file.write_bytes(b"\xff" + file.read_bytes()[:-1])
        (self.scratch / "m").rename(self.scratch / "old")
        (self.scratch / "next").rename(self.scratch / "m")
        self.assert_refused(server.ask(f"{question}&strong"), 503, "cannot be loaded")
        after = server.answer(question)
        self.assertEqual((after["items"], after["lag"]), (before["items"], 1))
        self.assertEqual(server.answer("/health"), {"status": "stale"})
        self.assertIn("item_factors.bin", server.said())

    def test_limits_are_refusals_that_say_what_to_do(self):
        self.train()
        server = Server(self, "m", "--max-body", "1KB", "--max-list", 20)
        self.assert_refused(server.ask("/recommend", b" " * 1001), 413, "--max-body")
        self.assert_refused(server.ask("/recommend?user=1&top=21"), 422, "--max-list")
        self.assert_refused(server.ask("/recommend", b"{"), 400, "not valid JSON")
        self.assert_refused(server.ask("/nothing"), 404, "/recommend")
        self.assert_refused(server.ask("/recommend", method="DELETE"), 405, "GET, HEAD, POST")
        self.assert_refused(server.ask("/recommend?user=1", Host="site.example"), 403, "localhost")
        slow = Server(self, "m", "--rate", 1)
        refused = next(reply for _ in range(1000) if (reply := slow.ask("/recommend?history=")).status == 429)
        self.assertEqual(refused.headers["Retry-After"], "1")

    def test_one_connection_gets_the_lists_of_a_batch_and_may_pause_only_between_requests(self):
        self.train()
        server = Server(self, "m", "--time-limit", "3s", "--rate", 0)
        expected = server.answer("/recommend", {"users": self.users})["results"]
        connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=SECONDS)
        self.addCleanup(connection.close)
        for pause in (0, 3.5):
            time.sleep(pause)
            for result in expected:
                connection.request("GET", f"/recommend?user={result['user']}")
                self.assertEqual(pairs(json.load(connection.getresponse())), pairs(result))
        connection.sock.sendall(b"GET /reco")
        self.assertIn(b" 408 ", connection.sock.recv(100))

    def test_slow_and_silent_clients_keep_nobody_waiting(self):
        self.train()

        def begin(server, sent):
            client = self.enterContext(socket.create_connection(("127.0.0.1", server.port), SECONDS))
            client.sendall(sent)
            return client

        server = Server(self, "m", "--threads", 1, "--max-connections", 16, "--time-limit", "1h")
        question = f"/recommend?user={self.users[0]}"
        for sent in (b"", b"GET /reco", b"POST /recommend HTTP/1.1\r\nContent-Length: 9\r\n\r\n{") * 20:
            begin(server, sent)
        server.answer(question)
        self.assertIn(b" 408 ", begin(Server(self, "m", "--time-limit", "0.2s"), b"GET /reco").recv(100))

    def test_sigterm_lets_a_request_that_has_begun_end(self):
        self.train()
        server = Server(self, "m", "--time-limit", "1h")
        server.answer("/health")  # an idle connection
        body = json.dumps({"user": self.users[0]}).encode()
        with socket.create_connection(("127.0.0.1", server.port), SECONDS) as client, client.makefile("rb") as lines:
            client.sendall(b"POST /recommend HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\n")
            client.sendall(b"Content-Length: %d\r\n\r\n" % len(body))
            self.assertIn(b" 100 ", lines.readline())
            server.process.terminate()
            while "stopping" not in server.said():
                time.sleep(0.02)
            client.sendall(body)
            self.assertIn(b'"items"', lines.read())
        server.await_end()

    def test_beyond_loopback_it_needs_tls_and_tokens(self):
        self.train()
        self.run_well("token", "new", "tokens", "shop", "--out", "shop.token")
        self.assertEqual((self.scratch / "shop.token").stat().st_mode & 0o777, 0o600)
        self.assertEqual(self.call("token", "new", "tokens", "more", "--out", "shop.token").returncode, 2)
        tls = self.make_certificate()
        for words in ([], ["--tokens", "tokens"], tls):
            finished = self.call("serve", "m", "--listen", "0.0.0.0:0", *words)
            self.assertEqual(finished.returncode, 2)
            self.assertRegex(finished.stderr, "--certificate.*--tokens")

    def make_certificate(self):
        if not shutil.which("openssl"):
            print("SKIPPED: no openssl to make a certificate")
            self.skipTest("no openssl")
        words = ("req -x509 -newkey ed25519 -nodes -days 1 -subj /CN=localhost -addext subjectAltName=DNS:localhost "
                 "-keyout key.pem -out certificate.pem")
        subprocess.run(["openssl", *words.split()], cwd=self.scratch, check=True, capture_output=True)
        return ["--certificate", "certificate.pem", "--private-key", "key.pem"]

    def test_every_cell_of_the_matrix_and_every_bad_token_is_refused_and_logged(self):
        self.train()

        def new(name, *words, file="tokens"):
            return self.run_well("token", "new", file, name, *words).strip()

        tokens = {role: new(role, "--role", role) for role in ("reader", "operator")}
        brief, foreign, gone = new("brief", "--expires", "1s"), new("reader", file="other"), new("gone")
        with (self.scratch / "tokens").open("a") as file:  # no command gives these roles a token
            for role in ("launcher", "rank"):
                tokens[role] = new(role, file=role)
                file.write((self.scratch / role).read_text().replace(" reader ", f" {role} "))
        server = Server(self, "m", *self.make_certificate(), "--tokens", "tokens", "--audit-log", "audit.log",
                        tls=ssl.create_default_context(cafile=self.scratch / "certificate.pem"))
        table = (SOURCE / "src/comm/roles.hpp").read_text()
        queries = [query.format(user=self.users[0], item=self.items[0]) for query in QUERIES]
        statuses = []
        for privilege, paths in (("kQuery", queries), ("kReadMetrics", ["/metrics"])):
            cells = re.findall("true|false", re.search(rf"{privilege},\s*\{{(.*?)\}}", table)[1])
            for path in paths:
                for role, cell in zip(("launcher", "rank", "operator", "reader"), cells, strict=True):
                    statuses.append(server.ask(path, token=tokens[role]).status)
                    self.assertEqual(statuses[-1], 200 if cell == "true" else 403, (role, path))

        def is_refused(reply):
            statuses.append(reply.status)
            return reply.status == 401

        self.assertTrue(all(is_refused(server.ask(queries[0], token=one)) for one in (None, foreign, gone[:-1])))
        server.answer(queries[0], token=gone)
        self.run_well("token", "revoke", "tokens", "gone")
        self.assertIn("revoked", server.await_reply(queries[0], is_refused, token=gone)["error"]["message"])
        self.assertIn("expired", server.await_reply(queries[0], is_refused, token=brief)["error"]["message"])
        server.answer("/health")
        self.write("head.json", server.stop())
        self.run_well("audit", "verify", "audit.log", "--report", "head.json")
        log = (self.scratch / "audit.log").read_text()
        events = [json.loads(line)["event"] for line in log.splitlines()]
        self.assertEqual((events.count("refused"), events.count("read"), events.count("revoked")),
                         (len(statuses) - statuses.count(200), len(queries), 1))
        self.assertFalse([one for one in (*tokens.values(), foreign, gone) if one in log + server.said()])

    def test_the_description_has_every_path_and_the_metrics_pass_promtool(self):
        self.train()
        server = Server(self, "m")
        self.assertIn("openapi.json", server.answer("/docs"))
        paths = server.answer("/openapi.json")["paths"]
        self.assertEqual(set(paths), {"/health", "/livez", "/readyz", "/metrics", "/audience", "/explain", "/history",
                                      "/items", "/model", "/interactions", "/merge", "/users/{id}",
                                      *(query.partition("?")[0] for query in QUERIES)})
        self.assertEqual({server.ask(path).status for path in paths}, {200, 404, 422})
        metrics = server.answer("/metrics")
        self.assertIn('concerto_requests_total{path="/score",code="422"} 1\n', metrics)
        promtool = shutil.which("promtool", path=f"{SOURCE}/build/promtool:{os.environ['PATH']}")
        if not promtool:
            print("SKIPPED: no promtool to check the metrics")
            self.skipTest("no promtool")
        checked = subprocess.run([promtool, "check", "metrics"], input=metrics, text=True, capture_output=True)
        self.assertEqual(checked.returncode, 0, checked.stderr)


if __name__ == "__main__":
    unittest.main()
