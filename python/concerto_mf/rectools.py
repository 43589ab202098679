"""The ALS model as a subclass of the `implicit` library's, for tools that accept only that class, such as RecTools.

Importing this module requires `implicit`.
"""

from __future__ import annotations

from . import als

try:
    from implicit.cpu.als import AlternatingLeastSquares as _ImplicitModel  # type: ignore[import-not-found]
except ImportError as error:
    raise ImportError("concerto_mf.rectools needs the implicit library; run pip install rectools") from error

__all__ = ["AlternatingLeastSquares"]


class AlternatingLeastSquares(als.AlternatingLeastSquares, _ImplicitModel):  # type: ignore[misc]
    """`concerto_mf.als.AlternatingLeastSquares`, with the same parameters, for RecTools' `ImplicitALSWrapperModel`."""
