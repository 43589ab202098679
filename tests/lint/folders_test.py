#!/usr/bin/env python3
"""Checks that folders stay small, that they do not include each other, and that unit tests follow their sources."""
import collections
import graphlib
import posixpath
import unittest

from includes import include_graph
from repository import PlantedTree, repository

MAX_FILES = 80
CODE = ("src/", "kernels/", "launcher/", "python/", "tests/", "bench/", "scripts/", "cmake/")
STORED_DATA = ("tests/fuzz/corpus/", "tests/compatibility/releases/")
# These run the whole program on the simulated GPU, so no source folder has their name.
TESTS_WITHOUT_SOURCES = {"cli/cuda"}


def large_folders(tree):
    counts = collections.Counter(posixpath.dirname(path) for path in tree.paths
                                 if path.startswith(CODE) and not path.startswith(STORED_DATA))
    return [f"{folder}: {count} files; move some to a subfolder, so that at most {MAX_FILES} remain"
            for folder, count in sorted(counts.items()) if count > MAX_FILES]


def branches(first, second):
    """Returns the two entries of the closest common folder that hold these files; its own files count as one entry."""
    common = posixpath.commonpath([posixpath.dirname(first), posixpath.dirname(second)])

    def branch(path):
        name, slash, _ = posixpath.relpath(path, common or ".").partition("/")
        return posixpath.join(common, name) if slash else common

    return branch(first), branch(second)


def folder_cycles(tree):
    """Finds a cycle among the subfolders of any folder and its own files. A subfolder counts with all that is in it.

    The modules in src have a fixed order, which layers_test.py checks. Their subfolders only group files by topic.
    """
    uses = collections.defaultdict(dict)
    for path, headers in sorted(include_graph(tree).items()):
        for header in sorted(headers):
            user, used = branches(path, header)
            # Benchmarks borrow tests/support, and have unit tests of their own.
            is_borrowed = path.startswith("bench/") and header.startswith("tests/support/")
            if user != used and not is_borrowed and not user.startswith("src/"):
                uses[user].setdefault(used, f"{path} includes {header}")
    try:
        graphlib.TopologicalSorter(uses).prepare()
    except graphlib.CycleError as error:
        cycle = error.args[1]
        return ["folders include each other: " + "; ".join(uses[cycle[k + 1]][cycle[k]] for k in range(len(cycle) - 1))]
    return []


def stray_tests(tree):
    found = []
    for folder in sorted({posixpath.dirname(path) for path in tree.paths if path.startswith("tests/unit/")}):
        name = folder.removeprefix("tests/unit/")
        has_sources = any(path.startswith((f"src/{name}/", f"{name}/")) for path in tree.paths)
        if not has_sources and name not in TESTS_WITHOUT_SOURCES:
            found.append(f"{folder}: there is no source folder src/{name} or {name}")
    return found


def including(header):
    return f'#include "{header}"\n'


class FoldersTest(unittest.TestCase):
    def found(self, lint, files):
        with PlantedTree(files) as tree:
            return lint(tree)

    def test_this_repository(self):
        tree = repository()
        for lint in (large_folders, folder_cycles, stray_tests):
            with self.subTest(lint.__name__):
                self.assertEqual(lint(tree), [])

    def test_the_limit_of_files(self):
        for folder, count, findings in [("src/a", 80, 0), ("src/a", 81, 1), ("tests/e2e", 81, 1),
                                        ("tests/fuzz/corpus/a", 81, 0)]:
            with self.subTest(folder=folder, count=count):
                files = {f"{folder}/{k}.hpp": "" for k in range(count)}
                self.assertEqual(len(self.found(large_folders, files)), findings)

    def test_includes_in_one_direction_pass(self):
        files = {"launcher/a/x.hpp": including("a/b/y.hpp"), "launcher/a/b/y.hpp": "",
                 "launcher/a/c/z.hpp": including("a/x.hpp")}
        self.assertEqual(self.found(folder_cycles, files), [])

    def test_each_kind_of_cycle_is_caught(self):
        cycles = {"siblings": [("a", "b"), ("b", "a")], "folder and subfolder": [("a", "a/b"), ("a/b", "a")],
                  "three folders": [("a", "b"), ("b", "c"), ("c", "a")],
                  "through subfolders": [("a/m", "b"), ("b", "a/n")]}
        for kind, edges in cycles.items():
            files = {f"launcher/{used}/x.hpp": "" for _, used in edges}
            files |= {f"launcher/{user}/y.cpp": including(f"{used}/x.hpp") for user, used in edges}
            with self.subTest(kind):
                found, = self.found(folder_cycles, files)
                for user, used in edges:
                    self.assertIn(f"launcher/{user}/y.cpp includes launcher/{used}/x.hpp", found)

    def test_a_test_folder_without_sources_is_caught(self):
        files = {"src/a/b/x.cpp": "", "kernels/cpu/x.cpp": "", "tests/unit/a/b/x_test.cpp": "",
                 "tests/unit/kernels/cpu/x_test.cpp": "", "tests/unit/b/x_test.cpp": ""}
        self.assertEqual(self.found(stray_tests, files), ["tests/unit/b: there is no source folder src/b or b"])


if __name__ == "__main__":
    unittest.main()
