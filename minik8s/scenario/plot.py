"""Draws line plots as inline SVG. docs/design/dependencies.md says why this is not a plotting library."""

import math
from collections.abc import Mapping, Sequence
from html import escape

type Points = Sequence[tuple[float, float]]

_WIDTH = 920
_HEIGHT = 200
_LEFT = 62
_RIGHT = 24
_TOP = 20
_BOTTOM = 26
#: From the Okabe-Ito palette, which is safe for colour blindness.
_COLORS = ("#0072b2", "#d55e00", "#009e73")
_MIN_LABELLED_BAND = 14
_X_TICKS = 8
_Y_TICKS = 4


def plot(title: str, series: Mapping[str, Points], bands: Points, end: float, *, counts: bool = False) -> str:
    """Return an HTML figure of up to three named series over 0 to ``end`` seconds, or "" if none has a point.

    ``bands`` are the start and end times of the steps, which are shaded and numbered. With ``counts``, values are
    whole numbers.
    """
    values = [value for points in series.values() for _, value in points]
    if not values:
        return ""
    y_step = max(_tick_step(max(values) or 1, _Y_TICKS), 1 if counts else 0)
    top = y_step * max(1, math.ceil(max(values) / y_step))

    def x(time: float) -> float:
        return round(_LEFT + (_WIDTH - _LEFT - _RIGHT) * min(time, end) / end, 1)

    def y(value: float) -> float:
        return round(_HEIGHT - _BOTTOM - (_HEIGHT - _TOP - _BOTTOM) * value / top, 1)

    parts = []
    for number, (began, ended) in enumerate(bands, 1):
        if number % 2:
            size = f'width="{x(ended) - x(began):.1f}" height="{y(0) - 2}"'
            parts.append(f'<rect class="band" x="{x(began)}" y="2" {size}/>')
        if x(ended) - x(began) >= _MIN_LABELLED_BAND:
            parts.append(_text(x((began + ended) / 2), 14, "middle", str(number)))
    for value in _ticks(top, y_step):
        parts.append(f'<path class="grid" d="M{_LEFT} {y(value)}H{x(end)}"/>')
        parts.append(_text(_LEFT - 6, y(value) + 4, "end", f"{value:,.10g}"))
    unit, suffix = _time_unit(end)
    for value in _ticks(end / unit, _tick_step(end / unit, _X_TICKS)):
        parts.append(_text(x(value * unit), _HEIGHT - 8, "middle", f"{value:.10g} {suffix}"))
    legend = ""
    for color, (name, points) in zip(_COLORS, series.items(), strict=False):
        parts.append(_series([(x(time), y(value)) for time, value in points], color, dots=not counts))
        legend += f' <span style="color:{color}">&#9644; {escape(name)}</span>'
    image = f'<svg viewBox="0 0 {_WIDTH} {_HEIGHT}" role="img" aria-label="{escape(title)}">{"".join(parts)}</svg>'
    return f"<figure><figcaption><b>{escape(title)}</b>{legend}</figcaption>{image}</figure>"


def _time_unit(end: float) -> tuple[int, str]:
    """Return the seconds and the name of the largest unit that gives the time axis enough ticks."""
    for seconds, name in ((3600, "h"), (60, "min")):
        if end >= _X_TICKS * seconds:
            return seconds, name
    return 1, "s"


def _series(points: Points, color: str, *, dots: bool) -> str:
    """Draw a line, or with ``dots`` single points, for measurements that have gaps between them."""
    if dots:
        path = "".join(f"M{x} {y}h0" for x, y in points)
    else:
        path = "".join(f"{'L' if index else 'M'}{x} {y}" for index, (x, y) in enumerate(points))
    return f'<path d="{path}" fill="none" stroke="{color}" stroke-width="{5 if dots else 2}" stroke-linecap="round"/>'


def _text(x: float, y: float, anchor: str, text: str) -> str:
    return f'<text x="{x}" y="{y}" text-anchor="{anchor}">{escape(text)}</text>'


def _tick_step(most: float, ticks: int) -> float:
    """Return the smallest step of 1, 2 or 5 times a power of ten that covers ``most`` in ``ticks`` parts."""
    power = 10.0 ** math.floor(math.log10(most / ticks))
    return next(power * factor for factor in (1, 2, 5, 10) if power * factor * ticks >= most * (1 - 1e-9))


def _ticks(most: float, step: float) -> list[float]:
    return [step * number for number in range(int(most / step + 1e-9) + 1)]
