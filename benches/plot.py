"""The page's plots as SVG: one bar for each headline row, and latency against the offered rate."""

import math
from collections.abc import Callable, Mapping, Sequence
from xml.sax.saxutils import escape

from plan import LATENCY_MAX_MS
from tables import COLUMNS, factor

TOP, BAR, GAP, LABELS, WIDTH, MARGIN = 58, 18, 10, 390, 400, 60
# Longer bars are cut off; their number says how long they are.
RATIO_MAX = 10.0
BETTER, WORSE = "#2b7a78", "#c0562f"


def heading(width: int, height: int, title: str) -> list[str]:
    return [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" font-family="sans-serif" font-size="13">',
        '<rect width="100%" height="100%" fill="white"/>',
        f'<text x="12" y="24" font-size="15" font-weight="bold">{title}</text>',
    ]


def shares_of_kafka(rows: Sequence[tuple[str, float]]) -> str:
    """One bar for each (label, ratio); a line marks Kafka."""
    scale = WIDTH / max([1.0, *(min(ratio, RATIO_MAX) for _, ratio in rows)])
    width, height, one = LABELS + WIDTH + MARGIN, TOP + len(rows) * (BAR + GAP) + GAP, LABELS + scale
    out = [
        *heading(width, height, "Dohle as a share of Apache Kafka (shorter is better)"),
        f'<text x="{one:.1f}" y="{TOP - 12}" text-anchor="middle" fill="#444">Kafka = 1</text>',
        f'<line x1="{one:.1f}" y1="{TOP - 6}" x2="{one:.1f}" y2="{height - GAP}" stroke="#444" stroke-dasharray="3 3"/>',
    ]
    for number, (label, ratio) in enumerate(rows):
        y, length = TOP + number * (BAR + GAP), max(1.0, min(ratio, RATIO_MAX) * scale)
        end = LABELS + length
        out.append(f'<text x="{LABELS - 10}" y="{y + 14}" text-anchor="end">{escape(label)}</text>')
        out.append(f'<rect x="{LABELS}" y="{y}" width="{length:.1f}" height="{BAR}" fill="{BETTER if ratio <= 1 else WORSE}"/>')
        if ratio > RATIO_MAX:
            out.append(f'<path d="M{end - 26:.1f} {y + BAR + 2}l8 -{BAR + 4}" stroke="white" stroke-width="4"/>')
        # The outline keeps a number legible where it crosses the line.
        out.append(f'<text x="{end + 6:.1f}" y="{y + 14}" stroke="white" stroke-width="4" paint-order="stroke">{factor(ratio)}</text>')
    return "\n".join([*out, "</svg>", ""])


def log_axis(values: Sequence[float], start: int, end: int) -> tuple[Callable[[float], float], list[float]]:
    """Maps a value to its coordinate. The ticks enclose all values."""
    steps = [digit * 10.0**power for power in range(-3, 8) for digit in (1, 2, 5)]
    low, high = max(step for step in steps if step <= min(values)), min(step for step in steps if step > max(values))
    return lambda value: round(start + (end - start) * math.log(value / low, high / low), 1), [at for at in steps if low <= at <= high]


def latency_by_rate(curves: Mapping[tuple[str, str], Sequence[tuple[int, float]]]) -> str:
    """One line of (records per second, milliseconds) for each column and client."""
    left, right, top, bottom = 80, 640, 50, 370
    rates, latencies = zip(*(point for points in curves.values() for point in points), strict=True)
    (x, rate_ticks), (y, latency_ticks) = log_axis(rates, left, right), log_axis([*latencies, LATENCY_MAX_MS], bottom, top)
    out = heading(850, bottom + 55, "End-to-end p99 against the offered rate (lower is better)")
    for tick in rate_ticks:
        out.append(f'<path d="M{x(tick)} {top}V{bottom}" stroke="#ddd"/>')
        out.append(f'<text x="{x(tick)}" y="{bottom + 20}" text-anchor="middle">{tick:,.0f}</text>')
    for tick in latency_ticks:
        out.append(f'<path d="M{left} {y(tick)}H{right}" stroke="{"#444" if tick == LATENCY_MAX_MS else "#ddd"}"/>')
        out.append(f'<text x="{left - 8}" y="{y(tick)}" dy="4" text-anchor="end">{tick:,g} ms</text>')
    out.append(f'<text x="{(left + right) // 2}" y="{bottom + 42}" text-anchor="middle">records per second</text>')
    for number, ((name, client), points) in enumerate(curves.items()):
        color, legend = BETTER if name == "dohle" else WORSE, top + 10 + 22 * number
        style = f'fill="none" stroke="{color}" stroke-width="2" stroke-dasharray="{"6 4" if client == "Java" else "none"}"'
        out.append(f'<polyline points="{" ".join(f"{x(rate)},{y(ms)}" for rate, ms in points)}" {style}/>')
        out += [f'<circle cx="{x(rate)}" cy="{y(ms)}" r="3" fill="{color}"/>' for rate, ms in points]
        out.append(f'<path d="M{right + 20} {legend}h28" {style}/>')
        out.append(f'<text x="{right + 56}" y="{legend + 4}">{COLUMNS[name]}, {escape(client)}</text>')
    return "\n".join([*out, "</svg>", ""])
