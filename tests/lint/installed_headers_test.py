#!/usr/bin/env python3
"""Freezes the list of installed headers: none of a release may go, and a new one needs a reason."""
import re
import unittest

from includes import include_graph
from repository import PlantedTree, repository

RELEASED = "tests/compatibility/releases/0.4.0/headers.txt"
# Headers since that release, each with what programs outside Concerto call in it. Any other header belongs beside its
# sources, because an installed one can never be removed.
ADDED = {}


def changed_headers(tree, added):
    expected = set(tree.text(RELEASED).split()) | set(added)
    present = {path.removeprefix("include/") for path in tree.paths if path.startswith("include/")}
    return ([f"include/{name}: missing, but programs outside Concerto may include it"
             for name in sorted(expected - present)] +
            [f"include/{name}: new; put it beside its sources, or list it in ADDED if it is for outside programs"
             for name in sorted(present - expected)])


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
        self.assertLessEqual(len(reached), 27, "concerto.hpp must not expose more of the engine")
        rows = dict(re.findall(r"^\| `(\S+\.hpp)` \| (.*) \|$", tree.text("docs/library.md"), re.MULTILINE))
        listed = {f"include/concerto/{name}" for name in rows}
        self.assertLessEqual(include_graph(tree)["include/concerto.hpp"], listed)
        self.assertLessEqual(listed, reached)
        for header, cell in rows.items():
            for name in re.findall(r"`(\w+)`", cell):
                self.assertRegex(tree.text(f"include/concerto/{header}"), rf"(class|struct) {name}\b| {name}\(")

    def test_this_repository(self):
        self.assertEqual(changed_headers(repository(), ADDED), [])

    def test_a_moved_header_is_caught_at_both_places(self):
        with PlantedTree({RELEASED: "concerto/a.hpp\n", "include/concerto/b.hpp": ""}) as tree:
            missing, new = changed_headers(tree, {})
        self.assertIn("include/concerto/a.hpp: missing", missing)
        self.assertIn("include/concerto/b.hpp: new", new)

    def test_a_listed_header_passes(self):
        with PlantedTree({RELEASED: "a.hpp\n", "include/a.hpp": "", "include/b.hpp": ""}) as tree:
            self.assertEqual(changed_headers(tree, {"b.hpp": "a reason"}), [])


if __name__ == "__main__":
    unittest.main()
