"""Draws the rates of two systems as bars in SVG, for light and dark backgrounds."""

from xml.sax.saxutils import escape

from bench_picture import STYLE, STYLE_DARK

WIDTH, LEFT, RIGHT, TOP, BAR, GAP = 620, 100, 130, 46, 20, 14
COLORS = ("#2f81f7", "#8b949e")


def bars(title: str, rates: dict[int, dict[str, float]]) -> str:
    """Returns a picture with a group of bars for each number of clients."""
    most = max(rate for group in rates.values() for rate in group.values())
    lines, y = [f'<text class="title" x="12" y="26">{escape(title)}</text>'], TOP
    for clients, group in rates.items():
        lines.append(
            f'<text x="{LEFT - 10}" y="{y + BAR + 4}" text-anchor="end">{clients} client{"s" * (clients > 1)}</text>'
        )
        for (name, rate), color in zip(group.items(), COLORS, strict=True):
            width = (WIDTH - LEFT - RIGHT) * rate / most
            lines.append(
                f'<rect x="{LEFT}" y="{y}" width="{width:.0f}" height="{BAR - 3}" fill="{color}"/>'
            )
            lines.append(
                f'<text class="small" x="{LEFT + width + 6:.0f}" y="{y + BAR - 7}">{escape(name)} {round(rate, -1):,.0f}</text>'
            )
            y += BAR
        y += GAP
    head = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {y}" width="{WIDTH}" height="{y}" role="img" aria-label="{escape(title)}">',
        f"<style>{STYLE}@media (prefers-color-scheme: dark) {{ {STYLE_DARK} }}</style>",
        f'<rect class="ground" width="{WIDTH}" height="{y}"/>',
    ]
    return "\n".join([*head, *lines, "</svg>"]) + "\n"
