"""The workers of a job upload the large files of a model themselves."""
import re
import unittest

from launching import PROGRAM
from long_runs import long_only
from object_store import Gateway
from s3_test import QUICK, BucketTest

LARGE = ("--objective", "implicit", "--set", "model.rank=128", "--set", "solver.epochs=1",
         "--set", "cluster.collectives=channel")
DENIED = (403, {}, b"<Error><Code>AccessDenied</Code></Error>")


class S3JobsTest(BucketTest):
    def setUp(self):
        super().setUp()
        self.write_data(90_000, 200_000)
        self.model = f"{self.s3}/model"
        self.gateways = [Gateway() for _ in range(3)]
        for rank, gateway in enumerate(self.gateways):
            self.addCleanup(gateway.close)
            (self.scratch / f"url.{rank}").write_text(gateway.url)
        self.run_job("local")
        self.expected = hash(self.factors("local"))

    def run_job(self, model, *options, status=0):
        script = 'AWS_ENDPOINT_URL=$(cat url.$CONCERTO_RANK) exec "$@"'
        done = self.launch("--nproc-per-node", 3, "--max-restarts", 0, "--", "sh", "-c", script, "sh", PROGRAM, "train",
                           "data.csv", "--out", model, *QUICK, *LARGE, *options, environment=self.environment())
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stderr

    def parts_by_worker(self):
        return [[len(body) for _, path, _, body in gateway.seen if "user_factors" in path and "partNumber" in path]
                for gateway in self.gateways]

    def test_the_workers_share_the_equal_parts_of_an_encrypted_version(self):
        self.call("key", "new", "key")
        self.run_job(self.model, "--set", "security.at_rest_key=key", "--set", "output.tag=v1")
        parts = self.parts_by_worker()
        self.assertLessEqual(max(map(len, parts)), sum(map(len, parts)) / 2, parts)
        self.assertEqual(len(set(sorted(size for some in parts for size in some)[1:])), 1, parts)
        self.assertEqual(hash(self.factors(f"{self.model}@v1", "--at-rest-key", "key")), self.expected)

    @long_only
    def test_a_worker_that_may_not_upload_sends_its_rows_to_the_others(self):
        self.gateways[1].judge = lambda request: DENIED if "partNumber" in request.path else None
        self.run_job(self.model)
        self.assertEqual(self.parts_by_worker()[1], [])
        self.assertEqual(hash(self.factors(self.model)), self.expected)
        self.assertEqual(len(self.prefixes("model")), 1)

    @long_only
    def test_a_failed_upload_keeps_both_models(self):
        self.train("data.csv", self.model)
        before = self.objects("model")
        for rank, name in ((2, "user_factors"), (0, "manifest")):
            with self.subTest(name):
                self.gateways[rank].judge = lambda request, name=name: (
                    DENIED if request.command == "PUT" and name in request.path else None)
                kept = re.search(r"kept in ([^\s;,]+)", self.run_job(self.model, status=2))[1]
                self.gateways[rank].judge = lambda _: None
                self.assertEqual(hash(self.factors(kept)), self.expected)
                self.assertEqual(self.objects("model"), before)


if __name__ == "__main__":
    unittest.main()
