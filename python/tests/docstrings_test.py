"""The docstrings of the public API are complete, and their examples work. The manual's reference is built from them."""
import doctest
import inspect
import re

import concerto_mf
import concerto_mf._queries
import concerto_mf.als
import concerto_mf.factorization
import pytest

MODULES = [concerto_mf, concerto_mf.factorization, concerto_mf.als]


def public_objects():
    """Maps qualified names to the public classes, functions, methods and properties."""
    found = {}
    for module in MODULES:
        for name in set(module.__all__) - {"__version__"}:
            thing = found[name] = getattr(module, name)
            if inspect.isclass(thing):
                members = [member for base in thing.__mro__ if base.__module__.startswith("concerto_mf")
                           for member, value in vars(base).items() if member[0] != "_" and not isinstance(value, str)]
                found |= {f"{name}.{member}": getattr(thing, member) for member in members}
    return found


PUBLIC = public_objects()
WITH_SIGNATURE = [name for name, thing in PUBLIC.items()
                  if callable(thing) and not (inspect.isclass(thing) and issubclass(thing, (Exception, dict)))]


def documented_parameters(thing):
    """Returns (name, type) for each entry of the section Parameters that has a description."""
    section = re.search(r"^Parameters\n-+\n(.*?)(?:\n\n|\Z)", inspect.getdoc(thing), re.DOTALL | re.MULTILINE)
    return re.findall(r"^\*{0,2}(\w+) : (.+)\n    \S", section[1], re.MULTILINE) if section else []


@pytest.mark.parametrize("module", [*MODULES, concerto_mf._queries], ids=lambda module: module.__name__)
def test_examples_work(module):
    failed, attempted = doctest.testmod(module, verbose=False, extraglobs={"Factorization": concerto_mf.Factorization})
    assert attempted > 0 and failed == 0


@pytest.mark.parametrize("name", sorted(PUBLIC))
def test_starts_with_a_summary_line(name):
    lines = inspect.cleandoc(PUBLIC[name].__doc__ or "").split("\n")
    assert lines[0].endswith(".") and lines[1:2] in ([], [""])


@pytest.mark.parametrize("name", sorted(WITH_SIGNATURE))
def test_parameters_are_documented_in_order_with_their_defaults(name):
    parameters = [one for one in inspect.signature(PUBLIC[name]).parameters.values() if one.name != "self"]
    documented = documented_parameters(PUBLIC[name])
    assert [parameter for parameter, _ in documented] == [one.name for one in parameters]
    for one, (_, kind) in zip(parameters, documented, strict=True):
        default = f"numpy.{one.default.__name__}" if inspect.isclass(one.default) else repr(one.default)
        assert kind.partition(", default=")[2] == ("" if one.default is one.empty else default.replace("'", '"'))
