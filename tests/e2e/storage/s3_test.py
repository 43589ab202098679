#!/usr/bin/env python3
"""Data, prepared data, models, versions and checkpoints on a real S3 server, in a namespace with no route out."""
import contextlib
import itertools
import json
import os
import random
import signal
import subprocess
import unittest

from launching import LAUNCHER, PROGRAM, SECONDS, LaunchingTest, children_of, clean_environment
from object_store import CREDENTIALS, MINIO, PORT, Proxy, minio, restart_with_pyarrow, restart_without_network
from program import HAS_ARROW
from serving import Server

WHY_NOT = ("SKIPPED: the Arrow module was not built" if not HAS_ARROW else
           "SKIPPED: MinIO is not installed; run scripts/test" if not MINIO else
           restart_with_pyarrow() or restart_without_network())
if not WHY_NOT:
    import pyarrow.csv
    import pyarrow.fs
    import pyarrow.parquet

QUICK = ("--set", "model.rank=4", "--set", "solver.kind=als", "--set", "solver.epochs=4", "--threads", 1)
BUCKETS = itertools.count()


@unittest.skipIf(WHY_NOT, WHY_NOT)
class S3Test(LaunchingTest):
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
        self.call("export", model, "--format", "safetensors", "--out", "factors", *options)
        return (self.scratch / "factors").read_bytes()

    def local_factors(self, *options):
        self.train("data.csv", "local", *options)
        return self.factors("local")

    def proxy(self, *judge):
        proxy = Proxy(*judge)
        self.addCleanup(proxy.close)
        return proxy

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
        # A copy that another program has downloaded opens too.
        (self.scratch / "copy").mkdir()
        pyarrow.fs.copy_files(f"{self.bucket}/model", str(self.scratch / "copy"), source_filesystem=self.store)
        self.assertEqual(self.factors("copy"), expected)
        self.assertIn("already exists", self.train("data.csv", f"{self.s3}/tree", status=2).stderr)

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
        saving = ("--set", f"output.snapshots={folder}", "--set", "output.snapshot_every=1", "--set",
                  "output.snapshot_keep=2")
        for workers in (0, 2):
            with self.subTest(workers=workers):
                self.store.delete_dir_contents(f"{self.bucket}/checkpoints", missing_dir_ok=True)
                for epochs in (2, 4, 6):
                    self.train("data.csv", "model", *saving, "--resume", "--set", f"solver.epochs={epochs}",
                               workers=workers)
                expected = self.factors("model")
                listed = json.loads(self.call("snapshot", "list", folder, "--json").stdout)["snapshots"]
                self.assertEqual(len(listed), 2)
                self.assertEqual(len({name.split("/")[1] for name in self.objects("checkpoints") if ".parts" in name}),
                                 2)
                self.call("snapshot", "verify", folder)
                self.call("snapshot", "rollback", folder, min(one["name"] for one in listed))
                said = self.train("data.csv", "model", *saving, "--resume", "--set", "solver.epochs=6", workers=workers)
                self.assertIn(f"read checkpoint {min(one['name'] for one in listed)}", said.stderr)
                self.assertEqual(self.factors("model"), expected)

    def test_encryption(self):
        self.call("key", "new", "key")
        key = ("--at-rest-key", "key")
        self.call("prepare", "data.csv", "--out", f"{self.s3}/secret/prepared", *key)
        saving = ("--set", f"output.snapshots={self.s3}/secret/checkpoints", "--set", "output.snapshot_every=1")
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
