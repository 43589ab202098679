"""Reads the table of what each solver supports from its header, for the manual and for the test of combinations."""
import re
from pathlib import Path
from typing import NamedTuple

HEADER = "src/train/solvers/support.hpp"
_TEXT = (Path(__file__).resolve().parents[2] / HEADER).read_text(encoding="utf-8")


class Row(NamedTuple):
    key: str
    value: str
    support: dict[str, str]


def solvers() -> dict[str, str]:
    """Returns the key that selects each solver, by the solver's name."""
    return {name: key for key, name in re.findall(r'SolverKind::\w+, "\w+", "([\w.]+)", "(\w+)"', _TEXT)}


def rows() -> list[Row]:
    return [Row(key, value, dict(zip(solvers(), cells.split(", "), strict=True)))
            for key, cells, value in re.findall(r'\{"([\w.]+)", \{(.*?)\}(?:, "(\w+)")?\}', _TEXT)]
