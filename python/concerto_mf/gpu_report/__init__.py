"""Tests Concerto on a machine with NVIDIA GPUs, and saves a report. It uses only Python's standard library."""
