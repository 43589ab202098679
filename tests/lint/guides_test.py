#!/usr/bin/env python3
"""Keeps the guides short, and keeps former names out of them. The generated reference is not counted."""
import posixpath
import re
import unittest

from repository import PlantedTree, repository

MAX_WORDS = 44_600
FORMER_NAMES = re.compile(r"output\.(?:snapshot|versions)|concerto snapshot|--snapshots|--format\b")


def guides(tree):
    return [path for path in tree.paths if posixpath.dirname(path) == "docs" and path.endswith(".md")]


def excess_words(tree):
    """Counts words as `cat docs/*.md | wc -w` does."""
    return max(0, sum(len(tree.text(path).split()) for path in guides(tree)) - MAX_WORDS)


def former_names(tree):
    return [f"{path}: {name}" for path in guides(tree) for name in FORMER_NAMES.findall(tree.text(path))]


class GuidesTest(unittest.TestCase):
    def test_the_guides_are_short(self):
        self.assertIn("docs/training.md", guides(repository()))
        self.assertEqual(excess_words(repository()), 0, "shorten docs/*.md by this many words")

    def test_the_guides_use_current_names(self):
        self.assertEqual(former_names(repository()), [], "CHANGELOG.md lists the new names")

    def test_planted_violations_are_caught(self):
        pages = {"docs/a.md": "word\n" * MAX_WORDS, "docs/b.md": "--format --input-format\n",
                 "docs/reference/c.md": "word\n"}
        with PlantedTree(pages) as tree:
            self.assertEqual(excess_words(tree), 2)
            self.assertEqual(former_names(tree), ["docs/b.md: --format"])


if __name__ == "__main__":
    unittest.main()
