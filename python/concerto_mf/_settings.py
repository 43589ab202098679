"""Converts between the parameters of `Factorization` and the configuration keys of the engine."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np

from . import _engine

KEYS = {  # The configuration key of each parameter that has one.
    "objective": "model.objective", "solver": "solver.kind", "rank": "model.rank", "epochs": "solver.epochs",
    "regularization": "model.regularization", "alpha": "model.alpha", "unobserved_weight": "model.unobserved_weight",
    "seed": "model.seed", "threads": "compute.threads"}
_NAMES = {key: name for name, key in KEYS.items()}


def engine_settings(parameters: Mapping[str, Any],
                    settings: Mapping[str, Any] | None) -> list[tuple[str, _engine.SettingValue]]:
    """Returns (key, value) for each of the parameters in `KEYS` and each of `settings` that is not None."""
    found = {key: parameters[name] for name, key in KEYS.items() if parameters[name] is not None}
    for key, value in (settings or {}).items():
        if value is None:
            continue
        if key in found:
            raise ValueError(f"settings: {key} is already set by the parameter {_NAMES[key]}; use that parameter")
        found[key] = value
    return [(key, _plain(key, value)) for key, value in found.items()]


def tuned_parameters(found: list[tuple[str, _engine.SettingValue]],
                     settings: Mapping[str, Any] | None) -> dict[str, Any]:
    """Returns the parameters that store the result of a search, including an updated copy of `settings`."""
    parameters: dict[str, Any] = {}
    others = dict(settings or {})
    for key, value in found:
        if key in _NAMES:
            parameters[_NAMES[key]] = value
        elif key.startswith(("model.", "solver.")):
            others[key] = value
    return {**parameters, "settings": others or None}


def parse_number(text: str) -> int | float | str:
    """Converts the text of a setting to a number if it is one."""
    for kind in (int, float):
        try:
            return kind(text)
        except ValueError:
            pass
    return text


def _plain(key: str, value: Any) -> _engine.SettingValue:
    """Converts NumPy scalars and tuples to the types that the engine accepts."""
    if isinstance(value, np.generic):
        value = value.item()
    if isinstance(value, tuple):
        value = list(value)
    if not isinstance(value, (bool, int, float, str, list)):
        raise ValueError(f"settings: {key} must be a number, a string, a bool or a list, not {value!r}; use dotted "
                         "keys, such as \"solver.cg_steps\"")
    plain: _engine.SettingValue = value
    return plain
