"""`python -m concerto_mf` runs the `concerto` command."""

from ._programs import concerto

concerto()
