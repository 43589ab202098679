"""Renders a fitted model for a notebook, as a summary table and learning curves."""

from __future__ import annotations

import html
import math
from collections.abc import Mapping, Sequence
from typing import Any

_WIDTH, _HEIGHT, _LEFT, _TOP, _BOTTOM, _RIGHT = 280, 170, 66, 28, 24, 12
_MAX_CURVES = 4


def model_html(title: str, facts: Mapping[str, Any], history: Sequence[Mapping[str, Any]]) -> str:
    """Returns the HTML for a model. It has no scripts, and its labels and axes use the page's text color."""
    rows = "".join(f'<tr><th style="text-align:left">{html.escape(name)}</th>'
                   f'<td style="text-align:left">{html.escape(str(value))}</td></tr>' for name, value in facts.items())
    names = dict.fromkeys(name for epoch in history for name in epoch if name not in ("epoch", "seconds"))
    curves = [curve for name in names if (curve := _curve_svg(name, history))][:_MAX_CURVES]
    return (f'<div><code>{html.escape(title)}</code><div style="display:flex;flex-wrap:wrap;gap:12px;'
            f'align-items:flex-start;margin-top:8px"><table>{rows}</table>{"".join(curves)}</div></div>')


def _curve_svg(name: str, history: Sequence[Mapping[str, Any]]) -> str:
    """Returns an SVG plot of a metric by epoch, or an empty string if it has fewer than two finite values."""
    points = [(epoch["epoch"], epoch[name]) for epoch in history
              if epoch.get(name) is not None and math.isfinite(epoch[name])]
    if len(points) < 2:
        return ""
    first, last = points[0][0], points[-1][0]
    low, high = min(value for _, value in points), max(value for _, value in points)
    right, bottom = _WIDTH - _RIGHT, _HEIGHT - _BOTTOM
    line = " ".join(f"{_LEFT + (right - _LEFT) * (epoch - first) / (last - first or 1):.1f},"
                    f"{bottom - (bottom - _TOP) * (value - low) / (high - low or 1):.1f}" for epoch, value in points)
    labels = [(_LEFT, 14, "start", name.replace("_", " ", 1)), (_LEFT - 6, _TOP + 4, "end", f"{high:.3g}"),
              (_LEFT - 6, bottom, "end", f"{low:.3g}"), (_LEFT, bottom + 16, "start", str(first)),
              ((_LEFT + right) // 2, bottom + 16, "middle", "epoch"), (right, bottom + 16, "end", str(last))]
    texts = "".join(f'<text x="{x}" y="{y}" text-anchor="{anchor}">{html.escape(text)}</text>'
                    for x, y, anchor, text in labels)
    return (f'<svg width="{_WIDTH}" height="{_HEIGHT}" role="img" aria-label="{html.escape(name)} by epoch" '
            f'font-family="sans-serif" font-size="11" fill="currentColor">{texts}'
            f'<path d="M{_LEFT} {_TOP}V{bottom}H{right}" fill="none" stroke="currentColor" opacity="0.4"/>'
            f'<polyline points="{line}" fill="none" stroke="#2b7bba" stroke-width="2"/></svg>')
