"""Runs the GPU report as a module of the installed package, or as a folder in a wheel or a checkout."""

import pathlib
import sys

if not __package__:
    sys.path[0] = str(pathlib.Path(__file__).resolve().parents[2])

from concerto_mf.gpu_report.command import main

sys.exit(main())
