#!/usr/bin/env python3
"""Draw one of the README's charts: time to a loss or recall over time against other libraries, or the levels.

    bench/chart.py EQUAL_QUALITY.json > docs/speed.svg
    bench/chart.py SOFTMAX.json > docs/images/gowalla.svg
    bench/chart.py VIRTUAL_LEVELS.json > levels.svg
"""
import argparse
import html
import json
import math
import pathlib
import re
import sys
from typing import Any

ROW = re.compile(r"ALS to equal loss, f=64, (.+), against (\w+)")
WIDTH, LEFT, LONGEST, BAR = 760, 230, 340, 15


def text(x: float, y: float, words: str, weight: str = "normal") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" font-weight="{weight}">{html.escape(words)}</text>'


def chart(rows: list[dict[str, Any]], threads: int, data_scale: float) -> str:
    names = {"ml-1m-rank": "MovieLens likes", "synthetic 90M": f"Dense ({90 * data_scale:.0f} million, generated)",
             "synthetic sparse": f"Sparse ({36 * data_scale:.0f} million, generated)"}
    cases = [(match[1], match[2], row) for row in rows if (match := ROW.fullmatch(row["name"]))]
    scale = LONGEST / max(row["times_better"] for _, _, row in cases)
    parts = [text(16, 26, f"Training time to the loss of the other library's 15 epochs (64 factors, {threads} threads)",
                  "bold")]
    y = 44
    for data, peer, row in cases:
        parts.append(text(16, y + 11, names.get(data, data)))
        ratio = row["times_better"]
        for length, color, label in ((1.0, "#0b62c4", f"Concerto: {row['ours']:.2g} s"),
                                     (ratio, "#a9b1ba", f"{peer}: {ratio:.0f} times as long")):
            parts.append(f'<rect x="{LEFT}" y="{y}" width="{length * scale:.0f}" height="{BAR - 2}" fill="{color}"/>')
            parts.append(text(LEFT + length * scale + 6, y + 11, label))
            y += BAR
        y += 12
    return picture(parts, y + 2)


def recall_chart(curves: dict[str, Any]) -> str:
    def x_of(seconds: float) -> float:
        return 60 + 230 * math.log10(seconds / 0.4)

    def y_of(recall: float) -> float:
        return 320 - 1400 * recall

    parts = [text(16, 26, "Recall@20 on Gowalla against training time (64 factors, 2 threads)", "bold")]
    for recall in (0, 0.05, 0.1, 0.15, 0.2):
        parts += [f'<path d="M60 {y_of(recall):.0f}H{WIDTH - 16}" stroke="#e1e4e8"/>',
                  text(24, y_of(recall) + 4, f"{recall:.2f}")]
    parts += [text(x_of(seconds) - 10, 340, f"{seconds:g} s") for seconds in (1, 3, 10, 30, 100)]
    for (label, curve), color in zip(curves.items(), ("#0b62c4", "#5aa2ee", "#57606a", "#9a6700"), strict=False):
        places = [(x_of(point["seconds"]), y_of(point["recall@20"])) for point in curve["points"]]
        line = " ".join(f"{x:.0f},{y:.0f}" for x, y in places)
        parts.append(f'<g fill="{color}"><polyline points="{line}" fill="none" stroke="{color}" stroke-width="2"/>')
        parts += [f'<circle cx="{x:.0f}" cy="{y:.0f}" r="3"/>' for x, y in places]
        parts.append(text(places[-1][0] + 8, places[-1][1] + 4, label, "bold") + "</g>")
    return picture(parts, 352)


def levels_chart(cells: dict[str, Any]) -> str:
    scenarios = {"equal": "Equal workers", "slow": "One is 3 times slower", "jitter": "Random slowdowns",
                 "pauses": "Random pauses", "thin": "Thin link, with 8 bits"}
    colors = {"strong": "#a9b1ba", "bounded": "#9a6700", "eventual": "#5aa2ee", "auto": "#0b62c4"}
    parts = [text(16, 26, "Time to the same loss, relative to the default (implicit ALS, simulated; lower is better)",
                  "bold")]
    for place, (level, color) in enumerate(colors.items()):
        parts += [f'<rect x="{96 + 90 * place}" y="38" width="12" height="12" fill="{color}"/>',
                  text(113 + 90 * place, 48, level)]
    for workers, floor in ((4, 150), (16, 250)):
        parts += [text(16, floor - 30, f"{workers} workers"), f'<path d="M90 {floor}H{WIDTH - 8}" stroke="#57606a"/>']
        for column, scenario in enumerate(scenarios):
            for place, (level, color) in enumerate(colors.items()):
                name = f"{workers} workers, {scenario}, {level}{'-int8' if scenario == 'thin' else ''}"
                ratio = 1.0 if name.endswith("strong") else cells[name]["to_loss"]
                x, height = 96 + 133 * column + 29 * place, round(72 * ratio)
                parts += [f'<rect x="{x}" y="{floor - height}" width="26" height="{height}" fill="{color}"/>',
                          f'<g font-size="10">{text(x + 2, floor - height - 4, f"{ratio:.2f}")}</g>']
    parts += [f'<g text-anchor="middle" font-size="11">{text(152 + 133 * column, 268, title)}</g>'
              for column, title in enumerate(scenarios.values())]
    return picture(parts, 280)


def picture(parts: list[str], height: int) -> str:
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" '
                      'font-family="sans-serif" font-size="12" fill="#1f2328">',
                      '<rect width="100%" height="100%" fill="#fff"/>', *parts, "</svg>"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("result", type=pathlib.Path, help="from bench/run, bench/softmax or bench/virtual-levels")
    path = parser.parse_args().result
    try:
        result = json.loads(path.read_text())
        if "virtual_time" in result:
            print(levels_chart(result["virtual_time"]))
        elif "curves" in result:
            print(recall_chart(result["curves"]))
        else:
            print(chart(result["rows"], result["threads"], result["scale"]))
    except OSError as error:
        sys.exit(f"bench/chart.py: {error}")
    except (ValueError, KeyError, TypeError):
        sys.exit(f"bench/chart.py: {path} has no comparison; make it with `bench/run equal_quality --out FILE`")


if __name__ == "__main__":
    main()
