#!/usr/bin/env python3
"""Draw one of the README's charts, which compare Concerto with other libraries: epoch times, or recall against time.

    bench/chart.py SPEED.json > docs/speed.svg
    bench/chart.py SOFTMAX.json > docs/images/gowalla.svg
"""
import argparse
import html
import json
import math
import pathlib
import re
import sys
from typing import Any

ROW = re.compile(r"(ALS epoch, cg|ALS epoch, cholesky|SGD updates), [fk]=(\d+), (.+), against (\w+)")
SOLVERS = {"ALS epoch, cg": "ALS, conjugate gradient", "ALS epoch, cholesky": "ALS, exact", "SGD updates": "SGD"}
DATA = {"ml-1m-rank": "MovieLens 1M clicks", "ml-1m": "MovieLens 1M", "synthetic 9M": "9M interactions",
        "synthetic 90M": "90M interactions", "synthetic sparse": "4M users, 36M clicks"}
WIDTH, LEFT, LONGEST, BAR = 760, 250, 400, 15

Cases = dict[str, dict[str, dict[str, float]]]  # by solver, data and program


def cases_of(rows: list[dict[str, Any]]) -> Cases:
    cases: Cases = {}
    for row in rows:
        if match := ROW.fullmatch(row["name"]):
            solver, rank, data, peer = match.groups()
            of_solver = cases.setdefault(SOLVERS[solver], {})
            label = f"{DATA.get(data, data)}, {rank} factors"
            of_solver.setdefault(label, {"Concerto": 1.0})[peer] = row["times_better"]
    return cases


def text(x: float, y: float, words: str, weight: str = "normal") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" font-weight="{weight}">{html.escape(words)}</text>'


def chart(cases: Cases, threads: int) -> str:
    scale = LONGEST / max(max(times.values()) for of_solver in cases.values() for times in of_solver.values())
    parts = [text(16, 26, f"Time per epoch relative to Concerto ({threads} threads; shorter is better)", "bold")]
    y = 36
    for solver, of_solver in cases.items():
        parts.append(text(16, y + 16, solver, "bold"))
        y += 24
        for case, times in of_solver.items():
            parts.append(text(16, y + 11, case))
            for program, time in sorted(times.items(), key=lambda pair: pair[1]):
                color = "#0b62c4" if program == "Concerto" else "#a9b1ba"
                parts.append(f'<rect x="{LEFT}" y="{y}" width="{time * scale:.0f}" height="{BAR - 2}" fill="{color}"/>')
                parts.append(text(LEFT + time * scale + 6, y + 11, f"{program}: {time:.1f}x"))
                y += BAR
            y += 8
    return picture(parts, y + 6)


def recall_chart(curves: dict[str, Any]) -> str:
    def x_of(seconds: float) -> float:
        return 60 + 230 * math.log10(seconds / 0.25)

    def y_of(recall: float) -> float:
        return 320 - 1400 * recall

    parts = [text(16, 26, "Recall@20 on Gowalla against training time (64 factors, 2 threads)", "bold")]
    for recall in (0, 0.05, 0.1, 0.15, 0.2):
        parts += [f'<path d="M60 {y_of(recall):.0f}H{WIDTH - 16}" stroke="#e1e4e8"/>',
                  text(24, y_of(recall) + 4, f"{recall:.2f}")]
    parts += [text(x_of(seconds) - 10, 340, f"{seconds:g} s") for seconds in (0.3, 1, 3, 10, 30, 100)]
    for (label, curve), color in zip(curves.items(), ("#0b62c4", "#5aa2ee", "#57606a", "#9a6700"), strict=False):
        places = [(x_of(point["seconds"]), y_of(point["recall@20"])) for point in curve["points"]]
        line = " ".join(f"{x:.0f},{y:.0f}" for x, y in places)
        parts.append(f'<g fill="{color}"><polyline points="{line}" fill="none" stroke="{color}" stroke-width="2"/>')
        parts += [f'<circle cx="{x:.0f}" cy="{y:.0f}" r="3"/>' for x, y in places]
        parts.append(text(places[-1][0] + 8, places[-1][1] + 4, label, "bold") + "</g>")
    return picture(parts, 352)


def picture(parts: list[str], height: int) -> str:
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" '
                      'font-family="sans-serif" font-size="12" fill="#1f2328">',
                      '<rect width="100%" height="100%" fill="#fff"/>', *parts, "</svg>"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("result", type=pathlib.Path, help="result of `bench/run speed sgd` or `bench/softmax curves`")
    path = parser.parse_args().result
    try:
        result = json.loads(path.read_text())
        print(recall_chart(result["curves"]) if "curves" in result
              else chart(cases_of(result["rows"]), result["threads"]))
    except OSError as error:
        sys.exit(f"bench/chart.py: {error}")
    except (ValueError, KeyError, TypeError):
        sys.exit(f"bench/chart.py: {path} has no epochs beside a peer; make it by `bench/run speed --out FILE`")


if __name__ == "__main__":
    main()
