"""Marks the cases, variants and sizes that only `scripts/test --long` runs. A script that is run by hand runs all."""
import os
import unittest

IS_LONG = "CONCERTO_SHORT_TESTS" not in os.environ

long_only = unittest.skipUnless(IS_LONG, "only scripts/test --long runs this case")


def variants(*always, long):
    return [*always, *long] if IS_LONG else always


def sized(short, *, long):
    return long if IS_LONG else short
