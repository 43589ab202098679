"""A table gives the same ids, lists, metrics and warnings by every route, or every route rejects it.

Each route is compared with the command on a CSV file. pytest runs the first seeds. To run others:

    python routes_test.py --seeds 0:1000 [--routes pandas,job] [--keep DIR] [--verbose]

CONCERTO_PROGRAM names the command. The default is the one in the installed package.
"""
import argparse
import collections
import dataclasses
import pathlib
import re
import shutil
import sys
import tempfile
import unicodedata

import pytest
from awkward_tables import SPLITS_AT_ONE_TIME, generate
from table_routes import ROUTES, follow, write_files

SEEDS = [*range(30), 581, 596, 659, 701, 721, 813, 950]  # The last ones have rare combinations.
FRAMES = ("pandas", "polars")
TYPED_ROUTES = ("python-parquet", *FRAMES)
PYTHON_ROUTES = ("python-csv", *TYPED_ROUTES)
SCORE_TOLERANCE, METRIC_TOLERANCE = 1e-4, 1e-5
KEPT_MARKER, MISSING_TIMES = "a marker is kept as an id", "some times are missing"
# Warnings that the test expects, or that begin with a quoted error, are recognized by a pattern.
WARNING_KINDS = {
    "the times are ignored": r"ignoring timestamps|timestamps are ignored",
    KEPT_MARKER: r"stands for a missing|looks like a missing",
    MISSING_TIMES: r"ha(ve|s) no timestamp\b|older than all others",
}


def key_of(label):
    """Returns the form in which ids are compared: " 15", "15.0" and 15 are equal, but "015" is another id."""
    text = unicodedata.normalize("NFC", str(label)).replace("\u00a0", " ").strip()
    return re.sub(r"^(-?\d+)\.0$", r"\1", text)


def kind_of(message):
    """Removes the file names, places, examples, numbers and remedies from a message."""
    for kind, pattern in WARNING_KINDS.items():
        if re.search(pattern, message):
            return kind
    text = re.sub(r'"(\\.|[^"\\])*"', "_", message)
    text = re.sub(r"\S*\.(csv|parquet|prepared)\b(:\d+)*|\b(X|(data\.)?item_features|the data)\b", "DATA", text)
    text = re.sub(r",? (at |in |on )?\(?(line|row|position) \d+\)?", "", text)
    text = re.sub(r"\buser .+? and item \S+", "a pair", text)
    text = re.split(r"; |,? \(?such as ", re.sub(r"^(DATA: )+", "", text))[0]
    return re.sub(r"-?\d+([.,]\d+)*", "N", text)


def cells_of(table, name):
    return {one for cell in table[name].to_pylist() for one in (cell if isinstance(cell, list) else [cell])}


def some(values):
    return f"{len(values)} {sorted(values, key=str)[:3]}" if values else "none"


def number_difference(got, wanted, tolerance):
    if got.keys() != wanted.keys():
        return f"extra: {some(got.keys() - wanted.keys())}, lacking: {some(wanted.keys() - got.keys())}"
    for key, value in wanted.items():
        if got[key] != value and got[key] != pytest.approx(value, rel=tolerance, abs=tolerance, nan_ok=True):
            return f"{key} is {got[key]} instead of {value}"
    return None


def result_difference(got, wanted):
    """Returns the kind and the details of the first difference, because the later ones follow from it."""
    for side in ("user", "item"):
        ours, theirs = (collections.Counter(map(key_of, outcome.ids[side])) for outcome in (got, wanted))
        if ours != theirs:
            return "ids", (f"{ours.total()} {side}s instead of {theirs.total()}, extra: {some(ours - theirs)}, "
                           f"lacking: {some(theirs - ours)}")
    # The lists hold every candidate, so equal scores give an equal order, except among ties.
    ours, theirs = ({(key_of(user), key_of(item)): score for (user, item), score in outcome.scores.items()}
                    for outcome in (got, wanted))
    if details := number_difference(ours, theirs, SCORE_TOLERANCE):
        return "scores" if ours.keys() == theirs.keys() else "listed items", details
    if details := number_difference(got.metrics, wanted.metrics, METRIC_TOLERANCE):
        return "metrics", details
    return None


def differences(got, wanted):
    if got.failure:
        yield "fails", got.failure
    elif got.rejection and not wanted.rejection:
        yield f"rejects: {kind_of(got.rejection)[:70]}", got.rejection
    elif wanted.rejection and not got.rejection:
        yield f"accepts: {kind_of(wanted.rejection)[:70]}", wanted.rejection
    elif not got.rejection:
        if difference := result_difference(got, wanted):
            yield difference
        ours, theirs = ({kind_of(line): line for line in outcome.warnings} for outcome in (got, wanted))
        for kind in sorted(ours.keys() ^ theirs.keys()):
            yield f"{'extra' if kind in ours else 'no'} warning: {kind[:70]}", (ours | theirs)[kind]


def foreign_ids(case, route, outcome):
    """Checks that results have only ids of the right column. Those of typed tables must keep type and spelling."""
    read = case.table
    if "event" in case.names:  # An item that has only skipped events comes from the catalog.
        read = read.filter([f"{event}=skip" not in case.settings["data.events"]
                            for event in read[case.names["event"]].to_pylist()])
    for side, ids in outcome.ids.items():
        cells = cells_of(case.table, case.names[side])
        listed = cells_of(case.catalog, case.names[side]) if side == "item" and case.catalog is not None else set()
        keys = set(map(key_of, cells_of(read, case.names[side])))
        if route == "csv" and (unknown := set(map(key_of, ids)) - keys - set(map(key_of, listed))):
            yield "ids are not from their column", f"{side}s: {some(unknown)}"
        if route in TYPED_ROUTES:
            has_frame = route in FRAMES and case.traits["catalog"] == "frame"
            if lost := [one for one in ids - cells if key_of(one) in keys or (has_frame and one not in listed)]:
                yield "ids do not join back", f"{side}s: {some(lost)}"


def with_warning(outcome, message):
    return dataclasses.replace(outcome, warnings=[*outcome.warnings, message])


def exceptions(case, outcomes, folder):
    """Returns the expected outcomes of the routes on which Python only warns about what the command rejects."""
    if case.settings.get("data.missing") == "skip" or not outcomes["csv"].rejection:
        return {}

    def command_with(missing):
        return follow("csv", dataclasses.replace(case, settings=case.settings | {"data.missing": missing}), folder)

    if case.traits["flaw"] in ("frequent marker", "rare markers"):
        return dict.fromkeys(TYPED_ROUTES, with_warning(command_with("keep"), KEPT_MARKER))
    if "control character" in outcomes["csv"].rejection:
        typed = [outcomes[route] for route in TYPED_ROUTES if route in outcomes]
        return dict.fromkeys(TYPED_ROUTES, with_warning(typed[0], KEPT_MARKER)) if typed else {}
    # A split at one point in time cannot place an interaction without a time, so Python rejects it too.
    if case.traits["flaw"] == "missing times" and case.traits["split"] not in SPLITS_AT_ONE_TIME:
        # The command cannot train on these rows, so Python's routes are compared with the first one that does.
        trained = [outcomes[route] for route in PYTHON_ROUTES if route in outcomes and outcomes[route].ids]
        expected = trained[0] if trained else command_with("skip")
        return dict.fromkeys(PYTHON_ROUTES, with_warning(expected, MISSING_TIMES))
    return {}


def check(case, routes, folder):
    """Returns the (route, kind, details) of each disagreement, and whether the command trained on the CSV file."""
    write_files(case, folder)
    outcomes = {route: follow(route, case, folder) for route in dict.fromkeys(["csv", *routes])}
    reference = outcomes["csv"]
    if reference.failure:
        return [("csv", "fails", reference.failure)], False
    found = []
    if reference.rejection and case.is_readable:
        found.append(("csv", f"rejects a readable table: {kind_of(reference.rejection)[:70]}", reference.rejection))
    expected = exceptions(case, outcomes, folder)
    for route, outcome in outcomes.items():
        wanted = expected.get(route, reference)
        if wanted.failure:
            found.append(("csv", "fails", wanted.failure))
        else:
            found += [(route, *one) for one in (*differences(outcome, wanted), *foreign_ids(case, route, outcome))]
    return found, not reference.rejection


def describe(case, found):
    routes = collections.defaultdict(list)
    for route, kind, details in found:
        routes[f"{kind.split(':')[0]}: {details[:240]}"].append(route)
    return "\n".join([str(case), *(f"  {', '.join(names)}: {text}" for text, names in routes.items())])


@pytest.mark.parametrize("seed", SEEDS)
def test_all_routes_agree(seed, tmp_path):
    case = generate(seed)
    found, _ = check(case, ROUTES, tmp_path)
    if found:
        pytest.fail(describe(case, found), pytrace=False)


def seed_range(text):
    first, _, end = text.partition(":")
    return range(int(first), int(end) if end else int(first) + 1)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seeds", type=seed_range, default=SEEDS, metavar="A:B", help="seeds from A to B - 1, or one")
    parser.add_argument("--routes", type=lambda text: text.split(","), default=list(ROUTES), help=", ".join(ROUTES))
    parser.add_argument("--keep", type=pathlib.Path, metavar="DIR", help="copy the files of failed cases to DIR/SEED")
    parser.add_argument("--verbose", action="store_true", help="print the traits and differences of each failed case")
    options = parser.parse_args()
    if unknown := set(options.routes) - set(ROUTES):
        parser.error(f"unknown routes: {', '.join(sorted(unknown))}")
    groups = {route: collections.defaultdict(set) for route in ROUTES}
    trained = failed = 0
    for seed in options.seeds:
        case = generate(seed)
        with tempfile.TemporaryDirectory() as folder:
            found, has_trained = check(case, options.routes, pathlib.Path(folder))
            if found and options.keep:
                pathlib.Path(folder, "case.txt").write_text(describe(case, found) + "\n", encoding="utf-8")
                shutil.copytree(folder, options.keep / str(seed), dirs_exist_ok=True)
        trained += has_trained
        failed += bool(found)
        for route, kind, _ in found:
            groups[route][kind].add(seed)
        if found and (options.verbose or len(options.seeds) == 1):
            print(describe(case, found), flush=True)
    for route, kinds in groups.items():
        if kinds:
            print(f"{route}: {len(set().union(*kinds.values()))} of {len(options.seeds)}")
        for kind, seeds in sorted(kinds.items(), key=lambda group: -len(group[1])):
            print(f"{len(seeds):6}  {kind} (seeds {', '.join(map(str, sorted(seeds)[:5]))})")
    print(f"The routes disagree on {failed} of {len(options.seeds)} cases. The command trained on {trained}.")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
