"""The page's plot: one bar for each headline row, as SVG."""

from collections.abc import Sequence
from xml.sax.saxutils import escape

from tables import factor

TOP, BAR, GAP, LABELS, WIDTH, MARGIN = 58, 18, 10, 390, 400, 60
# Longer bars are cut off; their number says how long they are.
RATIO_MAX = 2.0
BETTER, WORSE = "#2b7a78", "#c0562f"


def shares_of_kafka(rows: Sequence[tuple[str, float]]) -> str:
    """One bar for each (label, ratio); a line marks Kafka."""
    scale = WIDTH / max([1.0, *(min(ratio, RATIO_MAX) for _, ratio in rows)])
    width, height, one = LABELS + WIDTH + MARGIN, TOP + len(rows) * (BAR + GAP) + GAP, LABELS + scale
    out = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" font-family="sans-serif" font-size="13">',
        '<rect width="100%" height="100%" fill="white"/>',
        '<text x="12" y="24" font-size="15" font-weight="bold">Dohle as a share of Apache Kafka (shorter is better)</text>',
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
