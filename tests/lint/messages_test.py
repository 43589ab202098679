#!/usr/bin/env python3
"""Checks that the product does not search the text of an error. It finds the direct forms, but not a copied text."""
import re
import unittest

from repository import PlantedTree, repository

PRODUCT = ("src/", "include/", "kernels/", "launcher/", "python/concerto_mf/", "python/engine/")
SEARCH = re.compile(
    r'\b(what|message|cause)\(\)\)?(\.(r?find|starts_with|ends_with|contains)\(| [=!]= ")'
    r"|\.message\.(r?find|starts_with|ends_with|contains)\(|\b(strstr|regex_search)\(.*\b(what|message)\(\)"
    r'|" (not )?in (str\(error\)|message\b|\w+\["message"\])|(str\(error\)|message|\["message"\])\.(starts|ends)with\("'
    r'|\bre\.(search|match|fullmatch)\(.*(str\(error\)|\bmessage\b)')
# These read messages of etcd and curl, for cases that have no code of their own.
THIRD_PARTIES = ("src/comm/etcd/",)


def searched_messages(tree):
    return [f"{path}:{number}: decides by the wording of a message; test the error's code or reason"
            for path in tree.with_suffix(".cpp", ".hpp", ".cu", ".py")
            if path.startswith(PRODUCT) and not path.startswith(THIRD_PARTIES)
            for number, line in tree.lines(path) if SEARCH.search(line)]


class MessagesTest(unittest.TestCase):
    def test_this_repository(self):
        self.assertEqual(searched_messages(repository()), [])

    def test_planted_searches_are_caught(self):
        lines = ['error.message().find("kept")', "std::string(error.what()).starts_with(kWords)",
                 'strstr(error.what(), "kept")', 'failure.message.ends_with("refused")', 'error.cause() == "full"',
                 '"diverged" not in str(error)', 'str(error).startswith("no")', 're.search("no", event["message"])']
        for line in lines:
            with PlantedTree({"src/a.cpp": line, "tests/a.cpp": line, "src/b.cpp": "log.warn(error.what());"}) as tree:
                self.assertEqual([found.split(":")[0] for found in searched_messages(tree)], ["src/a.cpp"], line)


if __name__ == "__main__":
    unittest.main()
