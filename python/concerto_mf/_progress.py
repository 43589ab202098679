"""Optional progress bars, which need tqdm."""

from __future__ import annotations

from typing import Any


class _NoBar:
    def __enter__(self) -> _NoBar:
        return self

    def __exit__(self, *reason: object) -> None:
        pass

    def update(self, steps: int) -> None:
        pass

    def set_postfix(self, values: dict[str, float | None]) -> None:
        pass


def progress_bar(total: int | None, shows: bool) -> Any:
    """Returns a tqdm progress bar, or one that does nothing if `shows` is False or tqdm is not installed."""
    if not shows:
        return _NoBar()
    try:
        from tqdm.auto import tqdm
    except ImportError:
        return _NoBar()
    return tqdm(total=total)
