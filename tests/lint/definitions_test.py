#!/usr/bin/env python3
"""Checks that no two files of the product define a C++ type or an inline variable with the same qualified name.

That breaks the one-definition rule, which neither the compiler nor the linker reports. The linker keeps one of the two
destructors, for example, and calls it for both types.

The check relies on the layout of scripts/format, in which the members of a namespace start in the first column.
"""
import collections
import re
import unittest

from includes import SOURCES
from repository import PlantedTree, repository

PRODUCT = ("include/", "src/", "kernels/", "launcher/", "python/engine/")
NAMESPACE = re.compile(r"(?:inline )?namespace ([\w:]*) ?\{$")
TYPE = re.compile(r"(?:class|struct|union|enum(?: class)?) (?:\[\[\w+\]\] |alignas\(\w+\) )?"
                  r"([\w:]+)(?: final)?(?: :| \{|$)")
INLINE_VARIABLE = re.compile(r"inline [^(=]*?(\w+)(?:\[\w*\])?(?: =|\{|;)")


def shared_definitions(tree, path):
    """Yields the qualified name and the line of each type and inline variable outside of anonymous namespaces."""
    namespaces = []
    for number, line in tree.lines(path):
        if opened := NAMESPACE.match(line):
            namespaces.append(opened[1])
        elif re.match(r"\} +// namespace", line):
            namespaces.pop()
        elif all(namespaces) and (defined := TYPE.match(line) or INLINE_VARIABLE.match(line)):
            yield "::".join([*namespaces, defined[1]]), number


def repeated_definitions(tree):
    places = collections.defaultdict(dict)
    for path in tree.with_suffix(*SOURCES):
        if path.startswith(PRODUCT):
            for name, number in shared_definitions(tree, path):
                places[name][path] = f"{path}:{number}"
    return [f"{' and '.join(files.values())}: each defines {name}; rename one, or move it to an anonymous namespace"
            for name, files in sorted(places.items()) if len(files) > 1]


def within(namespace, code):
    return f"namespace {namespace}{' ' if namespace else ''}{{\n{code}\n}}  // namespace {namespace}\n"


class DefinitionsTest(unittest.TestCase):
    def found(self, first, second):
        with PlantedTree({"src/a/x.hpp": first, "src/b/y.cpp": second}) as tree:
            return repeated_definitions(tree)

    def test_the_repository_defines_each_name_once(self):
        self.assertEqual(repeated_definitions(repository()), [])

    def test_each_kind_of_definition_is_caught(self):
        for code in ["struct Rows {\n};", "class [[nodiscard]] Rows final : public Base {\n};",
                     "enum class Rows { kA };", "class Rows\n    : public Base {\n};",
                     "inline constexpr int Rows = 1;"]:
            with self.subTest(code):
                found, = self.found(within("a::b", "struct Rows {};"), within("a", within("b", code)))
                self.assertIn("src/a/x.hpp:2 and src/b/y.cpp:3: each defines a::b::Rows;", found)

    def test_declarations_and_other_scopes_pass(self):
        for code in ["struct Rows;", within("", "struct Rows {};"), within("b", "struct Rows {};"),
                     "struct Table {\n  struct Rows {};\n};", "template <>\nstruct Rows<int> {};"]:
            with self.subTest(code):
                self.assertEqual(self.found(within("a", "struct Rows {};"), within("a", code)), [])


if __name__ == "__main__":
    unittest.main()
