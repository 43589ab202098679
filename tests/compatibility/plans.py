"""Builds the steps of the scenarios to record. scenarios.py explains the steps.

Three more fields of a step matter only while it is recorded. "status" is the status that it must have, "only" lists the
fields of the output to keep (as dotted paths), and "variable" names fields of which only the type is kept.
"""
import shlex

from answers import Json
from scenarios import Step

KEY = "--at-rest-key access/test.key"
CPU = "--backend cpu --threads 1"
WORKERS = "concerto-launch --nproc-per-node 2 --"
TRAIN = "concerto train runs/shop.toml"
CATALOG = "--catalog data/products.jsonl"
STOP: Step = {"stop": "SIGTERM", "status": 0}


def run(line: str, status: int = 0, **fields: Json) -> Step:
    return {"run": shlex.split(line), "status": status, **fields}


def reported(line: str, only: list[str]) -> Step:
    return run(f"{line} --report report.json", read="json", file="report.json", only=only)


def top(model: str, options: str = "--users u0,u3") -> Step:
    return run(f"concerto recommend {model} --top 4 {CPU} {options}", read="tsv")


def counts(model: str, options: str = "") -> Step:
    return run(f"concerto inspect {model} --json {options}", read="json", only=["users", "items", "rank"])


def serve(options: str) -> Step:
    """The time limit is generous, so that a busy machine does not change an answer."""
    return {"start": shlex.split(f"concerto serve {options} --listen 127.0.0.1:0 --threads 1 --time-limit 100s")}


def ask(target: str, body: Json = None, status: int = 200, **fields: Json) -> Step:
    step = {"request": target, "status": status, "variable": ["message", "age_seconds", "token"], **fields}
    return step if body is None else step | {"body": body}
