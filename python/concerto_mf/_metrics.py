"""The result of an evaluation."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

Pairs = Iterable[tuple[str, float]]
Part = tuple[Pairs, Mapping[str, Pairs], dict[str, int], Pairs]


class Metrics(dict[str, float]):
    """A dict with the value of each metric by name, which also has the baselines and the numbers of users.

    Attributes
    ----------
    baselines : dict
        The same metrics for "popularity", for "recent_popularity" if training has read timestamps, for
        "own_most_frequent" if it also had "model.repeats", and on request for "item_to_item" and "other_lists". Empty
        if the training set is unknown.
    standard_errors : dict
        The standard error of each metric except coverage.
    per_user : dict
        On request, the columns of a table with a row for each evaluated user: "user", each ranking metric, and the
        baselines' metrics under names such as "popularity_ndcg@20".
    counts : dict
        "users_evaluated" is the number of users that the ranking metrics cover. "users_skipped" have no held-out
        interactions, and "unknown_users" are not in the training set. "unknown_entries" is the number of held-out
        interactions with an unknown user or item. "ranked_one_in" is above 1 if the users were sampled.
    parts : dict
        If the test set has cold users or items, the `Metrics` of its parts "warm", "cold_items" and "cold_users". The
        baselines of a cold part are "without_features" and, for the items of a test set that `fit` held out,
        "content_only". The part "new_users" covers users without training interactions, whose first three items are
        folded in to predict their others. Its baselines are "popularity" and "recent_popularity".
    """

    baselines: dict[str, dict[str, float]]
    counts: dict[str, int]
    parts: dict[str, Metrics]
    standard_errors: dict[str, float]
    per_user: dict[str, Any]

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update({"parts": {}, "standard_errors": {}, "per_user": {}} | state)  # Older pickles lack these.


def metrics_from_engine(values: Pairs, baselines: Mapping[str, Pairs], counts: dict[str, int], errors: Pairs,
                        parts: Mapping[str, Part] | None = None) -> Metrics:
    """Converts an evaluation of the engine."""
    metrics = Metrics(values)
    metrics.baselines = {name: dict(pairs) for name, pairs in baselines.items()}
    metrics.counts = counts
    metrics.standard_errors, metrics.per_user = dict(errors), {}
    metrics.parts = {name: metrics_from_engine(*part) for name, part in (parts or {}).items()}
    return metrics


def metrics_from_report(final: Mapping[str, Any]) -> Metrics:
    """Converts the final results in the report of `concerto train`."""
    def part_of(results: Mapping[str, Any]) -> Part:
        names = ("popularity", "recent_popularity", "item_to_item", "without_features", "content_only",
                 "own_most_frequent")
        baselines = {name: results[name].items() for name in names if results.get(name)}
        counts = results.get("evaluated", {})
        return results["metrics"].items(), baselines, counts, results.get("standard_errors", {}).items()

    return metrics_from_engine(*part_of(final), {name: part_of(part) for name, part in final.get("parts", {}).items()})
