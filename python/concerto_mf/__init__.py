"""Matrix factorization for recommender systems, on the Concerto engine.

`Factorization` is a scikit-learn style estimator for ratings and implicit feedback. It accepts files, data frames,
sparse matrices and arrays, and uses the same model format as the `concerto` command.
`concerto_mf.als.AlternatingLeastSquares` is a drop-in replacement for the ALS model of the `implicit` library.

Attributes
----------
__version__ : str
    The version of the package and its engine.

Examples
--------
>>> from concerto_mf import Factorization
>>> likes = [("ann", "assam"), ("bob", "assam"), ("bob", "keemun"), ("gus", "bancha"), ("gus", "sencha")]
>>> model = Factorization("implicit", rank=2).fit(likes)
>>> items, scores = model.recommend("ann", n=1)
>>> items.tolist()
['keemun']
"""

from __future__ import annotations

import importlib
import os
import sys

TYPE_CHECKING = False  # Importing `typing` would delay the start of the commands.
if TYPE_CHECKING:
    from typing import Any

    from ._engine import __version__
    from ._frames import split_by_time, split_by_user
    from ._messages import ConflictError
    from ._versions import list_checkpoints, list_versions, use_version
    from .factorization import ConcertoWarning, Factorization, Metrics, NotFittedError

__all__ = ["ConcertoWarning", "ConflictError", "Factorization", "Metrics", "NotFittedError", "__version__",
           "list_checkpoints", "list_versions", "split_by_time", "split_by_user", "use_version"]

_MODULES = {"__version__": "_engine", "split_by_time": "_frames", "split_by_user": "_frames",
            "list_checkpoints": "_versions", "list_versions": "_versions", "use_version": "_versions",
            "ConflictError": "_messages"}

# NVIDIA's packages may be in any folder of sys.path. This variable tells the engine where they are, both in this
# process and in the programs that it starts.
if _nvidia := [os.path.abspath(f"{folder}/nvidia") for folder in sys.path
               if folder and os.path.isdir(f"{folder}/nvidia")]:
    os.environ.setdefault("CONCERTO_NVIDIA_PATH", os.pathsep.join(_nvidia))


def __getattr__(name: str) -> Any:
    """Import the public names on first use."""
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(importlib.import_module("." + _MODULES.get(name, "factorization"), __name__), name)


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
