#!/usr/bin/env python3
"""Data, prepared data, models, versions and checkpoints on a real S3 server, in a namespace with no route out."""
import concurrent.futures
import contextlib
import itertools
import json
import os
import random
import signal
import subprocess
import unittest
import unittest.mock

from catalogs import write_catalog
from launching import LAUNCHER, PROGRAM, SECONDS, LaunchingTest, children_of, clean_environment
from long_runs import long_only
from model_kinds import KINDS, write_dated_clicks
from object_store import CREDENTIALS, MINIO, NO_MINIO, PORT, Proxy, minio, restart_with_pyarrow, restart_without_network
from program import HAS_ARROW
from serving import Server

WHY_NOT = ("SKIPPED: the Arrow module was not built" if not HAS_ARROW else
           NO_MINIO if not MINIO else
           restart_with_pyarrow() or restart_without_network())
if not WHY_NOT:
    import pyarrow.csv
    import pyarrow.fs
    import pyarrow.parquet

QUICK = ("--set", "model.rank=4", "--set", "solver.kind=als", "--set", "solver.epochs=4", "--threads", 1)
BUCKETS = itertools.count()


@unittest.skipIf(WHY_NOT, WHY_NOT)
class BucketTest(LaunchingTest):
    @classmethod
    def setUpClass(cls):
        cls.enterClassContext(minio())
        cls.store = pyarrow.fs.S3FileSystem(endpoint_override=os.environ["AWS_ENDPOINT_URL"], region="us-east-1",
                                            allow_bucket_creation=True)

    def setUp(self):
        super().setUp()
        self.bucket = f"bucket{next(BUCKETS)}"
        self.s3 = f"s3://{self.bucket}"
        self.store.create_dir(self.bucket)
        self.write_data(6000, 300)
        (self.scratch / "tmp").mkdir()

    def tearDown(self):
        self.assertFalse((self.scratch / "s3:").exists())

    def write_data(self, count, users):
        draw = random.Random(1)
        lines = (f"customer{pair // 100},{pair % 100},{draw.randrange(1, 6)}\n"
                 for pair in draw.sample(range(users * 100), count))
        (self.scratch / "data.csv").write_text("user,item,rating\n" + "".join(lines))
        self.put("data.csv", (self.scratch / "data.csv").read_bytes())

    def put(self, key, content):
        with self.store.open_output_stream(f"{self.bucket}/{key}", compression=None) as stream:
            stream.write(content)

    def objects(self, prefix):
        found = self.store.get_file_info(pyarrow.fs.FileSelector(f"{self.bucket}/{prefix}", True, True))
        return {info.path.removeprefix(f"{self.bucket}/{prefix}/"): info.size for info in found if info.is_file}

    def prefixes(self, folder):
        return {name.partition("/")[0] for name in self.objects(folder) if name.startswith("data-")}

    def environment(self, **variables):
        merged = clean_environment(TMPDIR=str(self.scratch / "tmp"), **variables)
        return {name: value for name, value in merged.items() if value is not None}

    def call(self, *words, status=0, workers=0, **variables):
        launcher = [LAUNCHER, "--nproc-per-node", workers, "--"] if workers else []
        finished = subprocess.run(list(map(str, [*launcher, PROGRAM, *words])), cwd=self.scratch, text=True,
                                  timeout=SECONDS,
                                  stdin=subprocess.DEVNULL, capture_output=True, env=self.environment(**variables))
        self.assertEqual(finished.returncode, status, f"{words}\n{finished.stderr}")
        for secret in (*CREDENTIALS.values(), f":{PORT}"):
            self.assertNotIn(secret, finished.stdout + finished.stderr)
        return finished

    def train(self, data, model, *options, **how):
        return self.call("train", data, "--out", model, *QUICK, *options, **how)

    def factors(self, model, *options):
        self.call("export", model, "--output-format", "safetensors", "--out", "factors", *options)
        return (self.scratch / "factors").read_bytes()

    def local_factors(self, *options):
        self.train("data.csv", "local", *options)
        return self.factors("local")

    def proxy(self, *judge):
        proxy = Proxy(*judge)
        self.addCleanup(proxy.close)
        return proxy


class S3Test(BucketTest):
    def test_all_forms_of_data_give_the_same_factors(self):
        table = pyarrow.csv.read_csv(self.scratch / "data.csv")
        pyarrow.parquet.write_table(table, f"{self.bucket}/a b+c.parquet", filesystem=self.store, row_group_size=1000)
        pyarrow.parquet.write_to_dataset(table, f"{self.bucket}/tree", ["rating"], filesystem=self.store)
        expected = self.local_factors()
        for data in ("data.csv", "a b+c.parquet", "tree/", "tree/rating=[1-5]"):
            with self.subTest(data):
                self.train(f"{self.s3}/{data}", f"{self.s3}/model", "--report", f"{self.s3}/report.json")
                self.assertEqual(self.factors(f"s3a://{self.bucket}/model/"), expected)
        self.assertEqual(len(self.prefixes("model")), 2)
        self.assertEqual(list((self.scratch / "tmp").iterdir()), [])
        self.assertIn("final", json.loads(self.store.open_input_stream(f"{self.bucket}/report.json").read()))
        self.call("recommend", f"{self.s3}/model", "--users", "all", "--out", f"{self.s3}/top.parquet")
        self.assertEqual(pyarrow.parquet.read_table(f"{self.bucket}/top.parquet", filesystem=self.store).num_rows, 3000)
        self.call("recommend", f"{self.s3}/model", "--users", "all", "--out", f"{self.s3}/day=1/", status=2)
        # A copy that another program has downloaded opens too.
        (self.scratch / "copy").mkdir()
        pyarrow.fs.copy_files(f"{self.bucket}/model", str(self.scratch / "copy"), source_filesystem=self.store)
        self.assertEqual(self.factors("copy"), expected)
        self.assertIn("already exists", self.train("data.csv", f"{self.s3}/tree", status=2).stderr)

    @long_only
    def test_every_kind_of_model_is_trained_and_updated_as_on_a_disk(self):
        write_catalog(self.scratch)
        write_dated_clicks(self.scratch)
        (self.scratch / "new.csv").write_text("user,item,rating,date\nu9005,i5,5,2026-02-01\nu1,i17,4,2026-02-01\n")
        (self.scratch / "run.toml").write_text('model.rank = 8\ncompute = {threads = 1, backend = "cpu"}\n')
        for file in self.scratch.glob("*.csv"):
            self.put(file.name, file.read_bytes())

        def lists(place, number, kind):
            model = f"{place}/model{number}"
            settings = [one.replace("=", f"={place}/") if one.endswith(".csv") else one
                        for one in ("data.train=ratings.csv", "output.keep_seen=true", *kind)]
            self.call("train", "run.toml", "--out", model, *(word for one in settings for word in ("--set", one)),
                      workers=2 * (number % 2))
            self.call("update", model, f"{place}/new.csv", "--remove-users", "u0", "--out", model)
            return self.call("recommend", model, "--users", "u1,u2,u9005").stdout

        for number, (name, kind) in enumerate(KINDS.items()):
            with self.subTest(name):
                self.assertEqual(lists(self.s3, number, kind), lists(".", number, kind))

    def test_workers_read_their_own_rows_of_prepared_data(self):
        self.write_data(200_000, 20_000)
        for place in (f"{self.s3}/prepared", "prepared"):
            self.call("prepare", f"{self.s3}/data.csv", "--out", place)
        proxy = self.proxy()
        self.train(f"{self.s3}/prepared", f"{self.s3}/model", workers=3, AWS_ENDPOINT_URL=proxy.url)
        self.train("prepared", "local", workers=3)
        self.assertEqual(self.factors(f"{self.s3}/model"), self.factors("local"))
        read = sum(count for path, count in proxy.downloaded.items() if path.endswith("by_item.columns"))
        self.assertLess(read, 1.5 * 4 * 200_000)

    def test_versions(self):
        model = f"{self.s3}/model"
        self.train("data.csv", model)
        plain = self.factors(model)
        self.train("data.csv", model, "--set", "output.tag=v2", "--set", "model.seed=2")
        self.assertEqual(self.factors(f"{model}@untagged"), plain)
        self.assertEqual(self.factors(model), self.local_factors("--set", "model.seed=2"))
        self.assertEqual(self.prefixes("model"), set())
        self.assertIn("already exists", self.train("data.csv", model, "--set", "output.tag=v2", status=2).stderr)
        self.call("versions", model, "remove", "v2", status=2)
        self.call("versions", model, "use", "untagged")
        self.put("model/versions/v2/notes.txt", b"mine")
        self.assertIn("notes.txt", self.call("versions", model, "remove", "v2", status=2).stderr)
        self.store.delete_file(f"{self.bucket}/model/versions/v2/notes.txt")
        self.call("versions", model, "remove", "v2")
        self.assertEqual(self.objects("model/versions/v2"), {})
        self.assertEqual(self.factors(model), plain)

    def test_checkpoints_are_kept_rolled_back_and_resumed(self):
        folder = f"{self.s3}/checkpoints"
        saving = ("--set", f"output.checkpoints={folder}", "--set", "output.checkpoint_every=1", "--set",
                  "output.checkpoint_keep=2")
        for workers in (0, 2):
            with self.subTest(workers=workers):
                self.store.delete_dir_contents(f"{self.bucket}/checkpoints", missing_dir_ok=True)
                for epochs in (2, 4, 6):
                    self.train("data.csv", "model", *saving, "--resume", "--set", f"solver.epochs={epochs}",
                               workers=workers)
                expected = self.factors("model")
                listed = json.loads(self.call("checkpoint", "list", folder, "--json").stdout)["snapshots"]
                self.assertEqual(len(listed), 2)
                self.assertEqual(len({name.split("/")[1] for name in self.objects("checkpoints") if ".parts" in name}),
                                 2)
                self.call("checkpoint", "verify", folder)
                self.call("checkpoint", "rollback", folder, min(one["name"] for one in listed))
                said = self.train("data.csv", "model", *saving, "--resume", "--set", "solver.epochs=6", workers=workers)
                self.assertIn(f"read checkpoint {min(one['name'] for one in listed)}", said.stderr)
                self.assertEqual(self.factors("model"), expected)

    def test_encryption(self):
        self.call("key", "new", "key")
        key = ("--at-rest-key", "key")
        self.call("prepare", "data.csv", "--out", f"{self.s3}/secret/prepared", *key)
        saving = ("--set", f"output.checkpoints={self.s3}/secret/checkpoints", "--set", "output.checkpoint_every=1")
        self.train(f"{self.s3}/secret/prepared", f"{self.s3}/secret/model", *key, *saving)
        self.train(f"{self.s3}/secret/prepared", f"{self.s3}/secret/model", *key, *saving, "--resume", "--set",
                   "solver.epochs=5")
        for name in self.objects("secret"):
            self.assertNotIn(b"customer", self.store.open_input_stream(f"{self.bucket}/secret/{name}").read(), name)
        self.assertNotIn("NOT", self.call("key", "show", f"{self.s3}/secret/model").stdout)
        self.assertIn("key", self.call("inspect", f"{self.s3}/secret/model", status=2).stderr)
        self.call("prepare", "data.csv", "--out", "prepared")
        self.train("prepared", "local", "--set", "solver.epochs=5")
        self.assertEqual(self.factors(f"{self.s3}/secret/model", *key), self.factors("local"))
        self.train("data.csv", f"{self.s3}/secret/model", status=2)

    def test_a_follower_keeps_removals_and_notices_a_loss(self):
        data, model = f"{self.s3}/data.csv", f"{self.s3}/model"
        follow = ("--follow", "once", "--set", 'output.publish_if=["entries > 0"]')
        self.train(data, model, *follow)
        self.call("update", model, "--remove-users", "customer299", "--out", model)
        self.train(data, model, *follow)
        self.call("recommend", model, "--users", "customer299", status=2)
        for name in self.objects("model.follow"):
            with self.store.open_input_stream(f"{self.bucket}/model.follow/{name}") as stream:
                self.assertNotIn(b"customer299", stream.read(), name)
        self.write_data(4000, 300)
        self.assertIn(f"{model}.follow/data.train.accept", self.train(data, model, *follow, status=3).stderr)
        self.put("model.follow/data.train.accept", b"")
        self.train(data, model, *follow)
        self.assertEqual({name.partition("/")[0] for name in self.objects("model.follow")},
                         {"candidate", "candidate.json", "data.train.sizes", "state.json"})

    def test_the_server_follows_the_model(self):
        self.train("data.csv", f"{self.s3}/model")
        server = Server(self, f"{self.s3}/model")
        first = server.answer("/recommend?user=customer1")
        self.train("data.csv", f"{self.s3}/model", "--set", "model.seed=2")
        self.assertNotEqual(server.answer("/recommend?user=customer1&level=strong")["items"], first["items"])
        server.stop()

    def test_two_launchers_without_a_shared_folder_are_killed_while_they_write(self):
        model = f"{self.s3}/model"
        self.train("data.csv", model, "--set", "model.seed=2")
        old, new = self.factors(model), self.local_factors()
        for held, expected in (("user_ids.bin", old), ("concerto.pointer", old), ("report.json", new)):
            with self.subTest(held):
                proxy = self.proxy(lambda method, path, held=held: "hold" if method == "PUT" and held in path else None)
                launchers = [self.start_node(node, proxy, model) for node in (0, 1)]
                self.assertTrue(proxy.holding.wait(SECONDS))
                for launcher in launchers:
                    self.kill_node(launcher)
                self.assertEqual(self.factors(model), expected)

    def kill_node(self, launcher):
        """Kills the workers first, so that nothing can clean up."""
        family = [launcher.pid] if launcher.poll() is None else []
        for process in family:
            family.extend(children_of(process))
        for process in reversed(family):
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
        launcher.wait()
        self.assert_gone(*family)

    def start_node(self, node, proxy, model):
        """The other launcher gets the first one's token as text, and has folders of its own."""
        folder = self.scratch / f"node{node}-{proxy.url.rpartition(':')[2]}"
        folder.mkdir()
        first = self.scratch / folder.name.replace("node1", "node0") / "join"
        if node:
            self.await_that(first.exists, "the join file")
        token = {"CONCERTO_JOIN_TOKEN": first.read_text().strip()} if node else {}
        words = [LAUNCHER, "--nnodes", 2, "--node-rank", node, *([] if node else ["--join-file", "join"]),
                 "--rendezvous",
                 f"127.0.0.1:{int(proxy.url.rpartition(':')[2]) % 10000 + 10000}", "--", PROGRAM, "train",
                 f"{self.s3}/data.csv", "--out", model, "--report", f"{self.s3}/report.json", *QUICK]
        launcher = subprocess.Popen(list(map(str, words)), cwd=folder, stdout=subprocess.DEVNULL,
                                    stderr=subprocess.DEVNULL,
                                    env={**self.environment(AWS_ENDPOINT_URL=proxy.url, **token),
                                         "TMPDIR": str(folder)})
        self.addCleanup(self.kill_node, launcher)
        return launcher

    def test_passing_errors_are_retried(self):
        requests = itertools.count()
        proxy = self.proxy(lambda method, path: "fail" if next(requests) % 7 == 0 else None)
        self.train(f"{self.s3}/data.csv", f"{self.s3}/model", AWS_ENDPOINT_URL=proxy.url)
        self.assertEqual(self.factors(f"{self.s3}/model"), self.local_factors())

    def test_lasting_errors_are_one_clear_line(self):
        data, model = f"{self.s3}/data.csv", f"{self.s3}/model"
        cases = [(2, "access denied", data, "model", {"AWS_SECRET_ACCESS_KEY": "wrong"}),
                 (2, "access denied", "data.csv", model, {"AWS_ACCESS_KEY_ID": "wrong"}),
                 (2, "bucket does not exist", "s3://missing/data.csv", "model", {}),
                 (2, "bucket does not exist", "data.csv", "s3://missing/model", {}),
                 (2, "does not exist", f"{self.s3}/other.csv", "model", {}),
                 (2, "pip install", data, "model", {"CONCERTO_ARROW_MODULE": "none.so"}),
                 (2, "cannot contain credentials", f"s3://me:{CREDENTIALS['AWS_SECRET_ACCESS_KEY']}@shop/x", "model",
                  {}),
                 (2, "access denied", f"{self.s3}/SSL.csv", "model", {"AWS_SECRET_ACCESS_KEY": "wrong"}),
                 (2, "would overwrite", data, f"s3a://{self.bucket}/data.csv/model", {}),
                 (2, "whole bucket", "data.csv", self.s3, {}),
                 (1, "cannot reach the object store", data, model, {"AWS_ENDPOINT_URL": "http://127.0.0.1:9001"})]
        for status, words, source, target, variables in cases:
            with self.subTest(words):
                said = self.train(source, target, "--quiet", status=status, **variables).stderr
                self.assertIn(words, said)
                self.assertEqual(said.count("\n"), 1, said)
                self.assertNotIn("127.0.0.1", said)

    def test_a_model_that_cannot_be_uploaded_is_kept(self):
        proxy = self.proxy(lambda method, path: "deny" if method == "PUT" and "user_ids" in path else None)
        errors = [self.train("data.csv", f"{self.s3}/model", *options, status=2, AWS_ENDPOINT_URL=proxy.url).stderr
                  for options in ((), ("--set", "output.tag=v1"))]
        for error in errors:
            self.assertEqual(self.factors(error.partition("is kept in ")[2].strip()), self.local_factors())

    def test_a_model_that_cannot_be_checked_is_kept(self):
        has_trained = (self.scratch / "checkpoints").exists
        proxy = self.proxy(lambda method, path: "deny" if has_trained() else None)
        said = self.train("data.csv", f"{self.s3}/model", "--set", "output.checkpoints=checkpoints", "--set",
                          'output.publish_if=["entries >= 0.9 * previous"]', status=2, AWS_ENDPOINT_URL=proxy.url)
        self.assertEqual(self.factors(said.stderr.partition("is kept in ")[2].strip()), self.local_factors())

    def test_write_permission_is_tested_before_the_data_is_read(self):
        proxy = self.proxy(lambda method, path: "deny" if method != "GET" else None)
        for words in (("train", "--out", f"{self.s3}/model"), ("prepare", "--out", f"{self.s3}/prepared"),
                      ("train", "--out", "model", "--report", f"{self.s3}/report.json"),
                      ("train", "--out", "model", "--set", f"output.checkpoints={self.s3}/checkpoints")):
            said = self.call(words[0], "data.csv", *words[1:], status=2, AWS_ENDPOINT_URL=proxy.url).stderr
            self.assertIn("cannot write: access denied", said)
            self.assertNotIn("interactions", said)

    def test_other_schemes_are_rejected(self):
        self.train("data.csv", "model")
        for words in ("train {} --out m", "train data.csv --out {}", "train data.csv --out m --report {}", "serve {}",
                      "train data.csv --out m --set output.checkpoints={}", "prepare data.csv --out {}",
                      "synth --out {}",
                      "recommend model --users all --out {}", "export model --out {}.parquet", "versions {}",
                      "update model data.csv --out {}", "inspect {}", "key new {}"):
            with self.subTest(words):
                said = self.call(*words.format("gs://bucket/name").split(), status=2).stderr
                self.assertIn("gs:// are not supported", said)
        self.assertFalse((self.scratch / "gs:").exists())

    def test_data_that_is_replaced_at_any_moment_gives_one_version_or_an_error(self):
        old, new = ("".join(f"{word}{k % 500},{k // 500},{k % 7 % 5 + 1}\n" for k in range(20_000)).encode()
                    for word in ("old", "new"))
        self.put("latest.csv", old)
        proxy = self.proxy()
        command = [PROGRAM, "prepare", f"{self.s3}/latest.csv", "--out", "prepared"]
        self.call(*command[1:], AWS_ENDPOINT_URL=proxy.url)
        for moment in range(1, len(proxy.requests) + 1):
            self.put("latest.csv", old)
            proxy.requests.clear()
            proxy.judge = lambda *_, at=moment: self.put("latest.csv", new) if len(proxy.requests) == at else None
            done = subprocess.run(command, cwd=self.scratch, text=True, capture_output=True,
                                  env=self.environment(AWS_ENDPOINT_URL=proxy.url))
            self.assertIn("while it was being read" if done.returncode else "prepared 500 users",
                          done.stderr + done.stdout)

    def test_simultaneous_updates_keep_each_other(self):
        self.assertFalse(self.update_simultaneously(has_conditions=True))

    def test_simultaneous_updates_take_turns_without_conditional_writes(self):
        self.assertTrue(self.update_simultaneously(has_conditions=False))

    def update_simultaneously(self, has_conditions):
        """Returns whether the writers listed claims."""
        model = f"{self.s3}/model"
        self.train("data.csv", model)
        for k in range(4):
            (self.scratch / f"new{k}.csv").write_text(f"user,item,rating\nnew{k},1,5\n")
        proxy = self.proxy()
        proxy.delay, proxy.has_conditions = 0.05, has_conditions
        with concurrent.futures.ThreadPoolExecutor(4) as threads:
            list(threads.map(lambda k: self.call("update", model, f"new{k}.csv", "--out", model,
                                                 AWS_ENDPOINT_URL=proxy.url), range(4)))
        self.assertEqual(json.loads(self.call("inspect", model, "--json").stdout)["users"], 304)
        self.assertEqual(self.objects("model/.claims"), {})
        return any("list-type" in request and ".claims" in request for request in proxy.requests)

    @long_only
    def test_large_models_and_many_parts_take_few_requests(self):
        self.write_data(200_000, 150_000)
        large = ("--set", "model.rank=64", "--set", "solver.epochs=1", "--objective", "implicit")
        self.train("data.csv", f"{self.s3}/model", *large, "--set", "output.tag=v1")
        for day in range(100):
            self.put(f"tree/day={day}/part-\u00e4 +%41&.csv", f"user,item,rating\n{day},{day % 7},3\n".encode())
        self.put("tree/day=0/part-empty.csv", b"")
        proxy = self.proxy()
        for most, words in ((30, ("recommend", f"{self.s3}/model", "--users", "customer1")),
                            (10, ("versions", f"{self.s3}/model")),
                            (120, ("prepare", f"{self.s3}/tree/day=*", "--out", "prepared"))):
            proxy.requests.clear()
            said = self.call(*words, AWS_ENDPOINT_URL=proxy.url).stdout
            self.assertLessEqual(len(proxy.requests), most, "\n".join(proxy.requests))
        self.assertIn("100 interactions", said)
        self.assertTrue(self.factors(f"{self.s3}/model") == self.local_factors(*large))

    @long_only
    def test_only_a_server_that_needs_the_store_is_unready_without_it(self):
        self.write_data(40_000, 20_000)
        self.train("data.csv", f"{self.s3}/model", "--set", "model.rank=32", "--set", "solver.epochs=1")
        proxy = self.proxy()
        with unittest.mock.patch.dict(os.environ, AWS_ENDPOINT_URL=proxy.url):
            whole, paged = (Server(self, f"{self.s3}/model", *options) for options in ((), ("--cache", "1MiB")))
        for server in (whole, paged):
            server.await_reply("/readyz")
        proxy.requests.clear()
        self.await_that(lambda: len(proxy.requests) >= 2, "two polls")
        self.assertEqual(len(set(proxy.requests)), 1, proxy.requests)
        proxy.judge = lambda method, path: "fail"
        paged.await_reply("/readyz", lambda reply: reply.status == 503)
        whole.await_reply("/health", lambda reply: reply.body["status"] == "stale")
        self.assertEqual([whole.ask(path).status for path in ("/readyz", "/recommend?user=customer1")], [200, 200])
        proxy.judge = lambda method, path: None
        paged.await_reply("/readyz")
        paged.answer("/recommend?user=customer1")

    def test_settings_come_from_the_aws_files(self):
        (self.scratch / "config").write_text(f"[default]\nendpoint_url = http://127.0.0.1:9001\n[profile work]\n"
                                             f"region = us-east-1\nendpoint_url = http://127.0.0.1:{PORT}\n")
        (self.scratch / "credentials").write_text("[work]\n" + "".join(f"{name.lower()} = {value}\n"
                                                                       for name, value in CREDENTIALS.items()))
        self.call("inspect", f"{self.s3}/data.csv", AWS_PROFILE="work", AWS_CONFIG_FILE="config",
                  AWS_SHARED_CREDENTIALS_FILE="credentials",
                  **dict.fromkeys([*CREDENTIALS, "AWS_ENDPOINT_URL", "AWS_REGION"]))


if __name__ == "__main__":
    unittest.main()
