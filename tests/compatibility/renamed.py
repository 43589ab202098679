"""Applies the changelog's lists of renamed and removed names to recordings."""
import itertools
import re

from answers import Json

OUTPUT_KEYS = {"snapshots": "checkpoints", "snapshot_every": "checkpoint_every", "snapshot_keep": "checkpoint_keep",
               "versions": "factor_log"}
NAMES = {f"output.{old}": f"output.{new}" for old, new in OUTPUT_KEYS.items()} | {"--snapshots": "--checkpoints"}
WRITING_COMMANDS = {"recommend", "similar", "explain", "export"}
REMOVED_KEYS = ("replication.items.hot.rows", "replication.items.hot.max_lag", "replication.users.hot.rows",
                "replication.users.hot.max_lag", "replication.sentinel.max_loss_gap")
# Places in a new report, or in the status of a running job. Stored files keep all their fields.
REMOVED_FIELDS = re.compile(r"""
    \.replication\.(consistency_skew_ms | hot_rows | (changes\[\d*\]\.)?(items|users)\.steps
                    | bytes_by_kind\.(put|delta|fence|fetch|state)
                    | sentinel\.(bytes | watchers | samples | measured\.(max_drift|longest_held_ms)))$
    | ^\.config\.replication\.((items|users)\.hot | sentinel\.max_loss_gap)$""", re.VERBOSE)


def current_call(call: list[str]) -> list[str]:
    names = NAMES | {"--format": "--output-format" if WRITING_COMMANDS.intersection(call) else "--input-format"}
    words: list[str] = []
    for before, word in itertools.pairwise(["", *call]):
        name, equals, value = word.partition("=")
        if (before, word) == ("concerto", "snapshot"):
            words.append("checkpoint")
        elif before == "--set" and name in REMOVED_KEYS:
            words.pop()
        else:
            words.append(names.get(name, name) + equals + value)
    return words


def current(recorded: Json) -> Json:
    """Returns a recording, or a part of one, with the present names of commands, options and keys."""
    if isinstance(recorded, list):
        is_call = all(isinstance(word, str) for word in recorded)
        return current_call(recorded) if is_call else [current(element) for element in recorded]
    if not isinstance(recorded, dict):
        return recorded
    return {name: current(value) for name, value in recorded.items()}
