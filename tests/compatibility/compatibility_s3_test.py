#!/usr/bin/env python3
"""The models, prepared data and checkpoints that earlier releases wrote to S3 can be read and replaced."""
import json
import os
import unittest

import bucket
import scenarios
import stored
from program import HAS_ARROW

WHY_NOT = bucket.obstacle() if HAS_ARROW else "SKIPPED: the Arrow module was not built"
PROGRAMS = {"concerto": os.environ["CONCERTO"], "concerto-launch": os.environ["CONCERTO_LAUNCH"]}
RECORDINGS = sorted(stored.HERE.glob("releases/*/s3"))


class S3CompatibilityTest(unittest.TestCase):
    def test_a_release_is_recorded(self):
        self.assertTrue(RECORDINGS)

    @unittest.skipIf(WHY_NOT, WHY_NOT)
    def test_the_objects_give_the_same_answers(self):
        for path in RECORDINGS:
            with self.subTest(path.parent.name), bucket.empty() as objects, stored.workspace(path.parent) as folder:
                objects.upload(path / "objects")
                steps = json.loads((path / "scenario.json").read_bytes())
                self.assertEqual(scenarios.first_mismatch(PROGRAMS, steps, folder), "")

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
