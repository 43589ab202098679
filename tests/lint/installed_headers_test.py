#!/usr/bin/env python3
"""Checks that the installed headers are the public API that the manual shows, and nothing else."""
import re
import unittest

from includes import include_graph
from repository import repository

ENTRY_POINTS = ("include/concerto.hpp", "include/concerto/model/versions.hpp")
MAX_HEADERS = 19


def reached_headers(tree, header):
    graph = include_graph(tree)
    reached, pending = set(), [header]
    while pending:
        path = pending.pop()
        reached.add(path)
        pending += graph[path] - reached
    return reached


class InstalledHeadersTest(unittest.TestCase):
    def test_the_guide_names_the_public_api(self):
        tree = repository()
        reached = reached_headers(tree, "include/concerto.hpp")
        rows = dict(re.findall(r"^\| `(\S+\.hpp)` \| (.*) \|$", tree.text("docs/library.md"), re.MULTILINE))
        listed = {f"include/concerto/{name}" for name in rows}
        self.assertLessEqual(include_graph(tree)["include/concerto.hpp"], listed)
        self.assertLessEqual(listed, reached)
        for header, cell in rows.items():
            for name in re.findall(r"`(\w+)`", cell):
                self.assertRegex(tree.text(f"include/concerto/{header}"), rf"(class|struct) {name}\b| {name}\(")

    def test_only_the_public_api_is_installed(self):
        tree = repository()
        public = set().union(*(reached_headers(tree, header) for header in ENTRY_POINTS))
        self.assertEqual({path for path in tree.paths if path.startswith("include/")}, public)
        self.assertLessEqual(len(public), MAX_HEADERS, "put a header of the engine beside its sources")


if __name__ == "__main__":
    unittest.main()
