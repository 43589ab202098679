#!/usr/bin/env python3
"""The models, prepared data and checkpoints that earlier releases wrote to S3 can be read and replaced."""
import json
import os
import unittest

import answers
import bucket
import scenarios
import stored
from program import HAS_ARROW

WHY_NOT = bucket.obstacle() if HAS_ARROW else "SKIPPED: the Arrow module was not built"
PROGRAMS = {"concerto": os.environ["CONCERTO"], "concerto-launch": os.environ["CONCERTO_LAUNCH"]}
RECORDINGS = sorted(stored.HERE.glob("releases/*/s3"))


class S3CompatibilityTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.objects = None if WHY_NOT else cls.enterClassContext(bucket.empty())

    def test_a_release_is_recorded(self):
        self.assertTrue(RECORDINGS)

    @unittest.skipIf(WHY_NOT, WHY_NOT)
    def test_the_objects_give_the_same_answers(self):
        for path in RECORDINGS:
            with self.subTest(path.parent.name), stored.workspace(path.parent) as folder:
                self.objects.upload(path / "objects")
                steps = json.loads((path / "scenario.json").read_bytes())
                self.assertEqual(scenarios.first_mismatch(PROGRAMS, steps, folder), "")

    @unittest.skipIf(WHY_NOT, WHY_NOT)
    def test_a_writer_takes_turns_with_one_of_an_earlier_release(self):
        """The recorded claim is fresh after its upload. It is removed once the writer has given way to it."""
        objects = stored.HERE / "releases/0.4.0/s3/objects"
        (claim,) = (path.relative_to(objects) for path in objects.glob("model/.claims/*"))
        self.objects.upload(objects)
        steps = []

        def watch(method, target):
            if bucket.is_switch(method, target):
                steps.append("switch")
            elif method in ("PUT", "DELETE") and target.startswith(f"/{bucket.NAME}/{claim.parent}/"):
                steps.append("steal" if claim.name in target else "claim" if method == "PUT" else "release")
            elif method == "GET" and claim.parent.name in target:
                steps.append("list")
                if steps.count("list") == 2:
                    self.objects.remove(claim)

        model = f"s3://{bucket.NAME}/model"
        with bucket.without_conditions(watch) as proxy, stored.workspace() as folder:
            finished = answers.run(PROGRAMS, ["concerto", "update", model, "--remove-users", "u1", "--out", model],
                                   folder, {"AWS_ENDPOINT_URL": proxy.url})
        self.assertEqual(finished.returncode, 0, finished.stderr)
        self.assertNotIn("steal", steps)
        self.assertRegex(" ".join(steps[:steps.index("switch")]), r"list .*claim( list)+$")
        self.assertIn("release", steps[steps.index("switch"):])

    def test_a_copy_on_a_disk_gives_the_same_recommendations(self):
        for path in RECORDINGS:
            with self.subTest(path.parent.name), stored.workspace(path.parent) as folder:
                (folder / "copy").symlink_to(path / "objects")
                text = (path / "scenario.json").read_text(encoding="ascii").replace(f"s3://{bucket.NAME}", "copy")
                steps = [pair for pair in json.loads(text) if "recommend" in pair[0].get("run", [])]
                self.assertTrue(steps)
                self.assertEqual(scenarios.first_mismatch(PROGRAMS, steps, folder), "")


if __name__ == "__main__":
    print(WHY_NOT)
    unittest.main()
