#!/usr/bin/env python3
"""The event stores that earlier releases kept in PostgreSQL can be read and written."""
import json
import os
import unittest

import postgres
import scenarios
import stored

WHY_NOT = "" if postgres.PROGRAMS else "SKIPPED: PostgreSQL is not installed"
RECORDINGS = sorted(stored.HERE.glob("releases/*/postgres"))


class PostgresCompatibilityTest(unittest.TestCase):
    def test_a_release_is_recorded(self):
        self.assertTrue(RECORDINGS)

    @unittest.skipIf(WHY_NOT, WHY_NOT)
    def test_a_restored_dump_gives_the_same_answers(self):
        for path in RECORDINGS:
            with self.subTest(path.parent.name), postgres.Postgres() as server, stored.workspace(path.parent) as folder:
                server.query((path / "dump.sql").read_text(encoding="utf-8"))
                words = {"concerto": os.environ["CONCERTO"], scenarios.DATABASE: server.url}
                steps = json.loads((path / "scenario.json").read_bytes())
                self.assertEqual(scenarios.first_mismatch(words, steps, folder), "")


if __name__ == "__main__":
    print(WHY_NOT)
    unittest.main()
