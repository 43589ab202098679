"""The result of an evaluation."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

Pairs = Iterable[tuple[str, float]]
Part = tuple[Pairs, Mapping[str, Pairs], dict[str, int]]


class Metrics(dict[str, float]):
    """A dict with the value of each metric by name, which also has the baselines and the numbers of users.

    Attributes
    ----------
    baselines : dict
        The same metrics for "popularity" and, if requested, for "item_to_item". Empty if the training set is unknown.
    counts : dict
        "users_evaluated" is the number of users that the ranking metrics cover. "users_skipped" have no held-out
        interactions, and "unknown_users" are not in the training set. "unknown_entries" is the number of held-out
        interactions with an unknown user or item.
    parts : dict
        If the test set has cold users or items, the `Metrics` of its parts "warm", "cold_items" and "cold_users". The
        baselines of a cold part are "without_features" and, for the items of a test set that `fit` held out,
        "content_only".
    """

    baselines: dict[str, dict[str, float]]
    counts: dict[str, int]
    parts: dict[str, Metrics]

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update({"parts": {}} | state)  # Older pickles have no parts.


def metrics_of(values: Pairs, baselines: Mapping[str, Pairs], counts: dict[str, int],
               parts: Mapping[str, Part] | None = None) -> Metrics:
    """Converts an evaluation of the engine."""
    metrics = Metrics(values)
    metrics.baselines = {name: dict(pairs) for name, pairs in baselines.items()}
    metrics.counts = counts
    metrics.parts = {name: metrics_of(*part) for name, part in (parts or {}).items()}
    return metrics


def metrics_of_report(final: Mapping[str, Any]) -> Metrics:
    """Converts the final results in the report of `concerto train`."""
    def part_of(results: Mapping[str, Any]) -> Part:
        names = ("popularity", "item_to_item", "without_features", "content_only")
        baselines = {name: results[name].items() for name in names if results.get(name)}
        return results["metrics"].items(), baselines, results["evaluated"]

    return metrics_of(*part_of(final), {name: part_of(part) for name, part in final.get("parts", {}).items()})
