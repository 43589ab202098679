#!/usr/bin/env python3
"""Keeps losses and side features from spreading through the code again."""
import re
import unittest

from repository import PlantedTree, repository

PRODUCT = ("src/", "include/", "launcher/", "python/concerto_mf/", "python/engine/")
SOLVERS = ("src/train/solvers/", "src/compute/")
SOFTMAX = re.compile(r'is_softmax|k(Implicit)?Softmax|[=!]= "(implicit_)?softmax"|"softmax"[)}]')
# This code exists only for side features.
OF_FEATURES = re.compile(r"feature|/cold_|/item_table")  # A catalog is read as a file of features.
FEATURES = re.compile(r"(\b(if|for|while)\b|&&|\|\||\bbool\b.*=).*(feature|prior(?!it))"
                      r"|(feature|prior(?!it)).*( \? |&&|\|\|)")
ROW_KERNELS = re.compile(r"(?<!_engine)(\.|->)(solve_rows|solve_slices|solve_ranges|softmax_step|draw_negatives)\(")


def files_with(tree, pattern):
    def code(line):
        return re.sub(r'"(?:[^"\\]|\\.)*"', lambda text: "" if " " in text[0] else text[0], line).split("//")[0]

    def lines(path):
        return re.sub(r'(?s)""".*?"""', "", "\n".join(line for _, line in tree.lines(path))).splitlines()

    return [path for path in tree.with_suffix(".cpp", ".hpp", ".py")
            if path.startswith(PRODUCT) and not path.startswith(SOLVERS)
            and any(pattern.search(code(line)) for line in lines(path))]


class SolversTest(unittest.TestCase):
    def test_few_files_branch_on_the_softmax_loss(self):
        files = files_with(repository(), SOFTMAX)
        self.assertLessEqual(len(files), 10, files)

    def test_few_files_branch_on_features(self):
        files = [path for path in files_with(repository(), FEATURES) if not OF_FEATURES.search(path)]
        files.remove("src/machine/self_check.cpp")  # It must know which kernels a run launches.
        self.assertLessEqual(len(files), 22, files)

    def test_only_solvers_and_the_self_check_call_the_kernels_that_compute_rows(self):
        self.assertEqual(files_with(repository(), ROW_KERNELS), ["src/machine/self_check.cpp"])

    def test_planted_branches_are_found(self):
        for pattern, line in ((SOFTMAX, 'if (loss == "softmax") {'), (FEATURES, "if (!features.empty()) {"),
                              (ROW_KERNELS, "backend.solve_rows(step);")):
            with PlantedTree({"src/a.cpp": line, "src/b.cpp": f"// {line}", "src/train/solvers/a.cpp": line}) as tree:
                self.assertEqual(files_with(tree, pattern), ["src/a.cpp"])


if __name__ == "__main__":
    unittest.main()
