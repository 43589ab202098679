"""Compares a recorded JSON value with a present one, which may have more fields."""
from collections.abc import Collection

import answers
from answers import Json

# A recording has one of these in place of a value that is wording, or that differs from run to run.
TYPES = {"<text>": (str,), "<number>": (int, float), "<boolean>": (bool,), "<list>": (list,)}
FIRST = "<first>"  # An object with this field stands for a list of any length whose first element matches it.


def type_of(value: Json) -> Json:
    """Replaces a value by the name of its type. An object keeps its fields, and a list its first element."""
    if isinstance(value, list) and value:
        return {FIRST: type_of(value[0])}
    if isinstance(value, dict):
        return {name: type_of(member) for name, member in value.items()}
    return next((name for name, types in TYPES.items() if type(value) in types), value)


def generalized(value: Json, variable: Collection[str]) -> Json:
    """Keeps only the type of every field, at any depth, whose name is in `variable`."""
    if isinstance(value, dict):
        return {name: type_of(member) if name in variable else generalized(member, variable)
                for name, member in value.items()}
    return [generalized(member, variable) for member in value] if isinstance(value, list) else value


def is_ranking(value: Json) -> bool:
    return isinstance(value, list) and all(
        isinstance(one, dict) and "item" in one and type(one.get("score")) in TYPES["<number>"] for one in value)


def ranking_mismatches(kept: Json, now: Json, path: str) -> list[str]:
    """Compares the scores place by place, and other fields, such as titles, item by item."""
    if problem := answers.other_list(*([[one["item"], one["score"]] for one in items] for items in (kept, now))):
        return [f"{path}: {problem}"]
    present = {one["item"]: one for one in now}
    return [problem for place, one in enumerate(kept) if one["item"] in present
            for problem in mismatches(one | {"score": "<number>"}, present[one["item"]], f"{path}[{place}]")]


def mismatches(kept: Json, now: Json, path: str = "") -> list[str]:
    """Describes every place where `now` lacks or contradicts something in `kept`.

    Floating-point numbers have the tolerance of metrics. Items of a ranking may swap places if their scores are equal
    within the tolerance of scores.
    """
    if isinstance(kept, dict) and FIRST in kept and isinstance(now, list) and now:
        return mismatches(kept[FIRST], now[0], f"{path}[0]")
    if isinstance(kept, dict) and isinstance(now, dict):
        return [problem for name, value in kept.items() for problem in (
            mismatches(value, now[name], f"{path}.{name}") if name in now else [f"{path}.{name} is missing"])]
    if is_ranking(kept) and is_ranking(now):
        return ranking_mismatches(kept, now, path)
    if isinstance(kept, list) and isinstance(now, list) and len(kept) == len(now):
        return [problem for index, (one, other) in enumerate(zip(kept, now, strict=True))
                for problem in mismatches(one, other, f"{path}[{index}]")]
    if isinstance(kept, str) and kept in TYPES:
        is_same = type(now) in TYPES[kept]
    elif isinstance(kept, float):
        is_same = type(now) in TYPES["<number>"] and answers.near(kept, now, answers.METRIC_SHARE, answers.SCORE)
    else:
        is_same = kept == now and isinstance(kept, bool) == isinstance(now, bool)
    return [] if is_same else [f"{path}: {now!r}, not {kept!r}"]
