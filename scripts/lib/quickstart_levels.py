#!/usr/bin/env python3
"""Prints the quick start's comparison of consistency levels from the reports of its jobs. The first is the baseline."""
import json
import pathlib
import sys


def main() -> None:
    reports = [json.loads(pathlib.Path(path).read_text()) for path in sys.argv[1:]]
    baseline = reports[0]["replication"]["seconds"]
    print(f"\n  {'level':<10}{'seconds':>9}{'relative time':>15}{'training loss':>15}{'Recall@20':>11}")
    for report in reports:
        job, final = report["replication"], report["final"]
        print(f"  {job['level']:<10}{job['seconds']:>9.1f}{job['seconds'] / baseline:>15.2f}{final['loss']:>15,.0f}"
              f"{final['metrics']['recall@20']:>11.4f}")
    print("\nUnder strong, all workers wait for the slow one. Under eventual, they continue after a deadline.\n")


if __name__ == "__main__":
    main()
