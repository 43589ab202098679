"""The scenarios of the command line that make_release.py records. scenarios.py explains their steps.

Three more fields of a step matter only while it is recorded. "status" is the status that it must have, "only" lists the
fields of the output to keep (as dotted paths), and "variable" names fields of which only the type is kept.
"""
import shlex

from answers import Json
from scenarios import Step

KEY = "--at-rest-key access/test.key"
TRAIN_KEY = "--set security.at_rest_key=access/test.key"
CPU = "--backend cpu --threads 1"
WORKERS = "concerto-launch --nproc-per-node 2 --"
ENDLESS = "--set solver.epochs=1000000 --set compute.threads=1 --set output.snapshots=new --set output.snapshot_every=2"
FIRST_SNAPSHOT = "new/0*"
RESUMED = ["snapshots.resumed_from", "snapshots.resumed_epoch", "final.metrics", "final.kept_epoch", "final.ended"]


def run(line: str, status: int = 0, **fields: Json) -> Step:
    return {"run": shlex.split(line), "status": status, **fields}


def reported(line: str, only: list[str], status: int = 0) -> Step:
    return run(f"{line} --report report.json", status, read="json", file="report.json", only=only)


def lists(model: str, options: str = "") -> Step:
    """Asks a model that was trained on the data with text ids for recommendations."""
    return run(f"concerto recommend {model} --users user-919,user-838 --top 3 --exclude data/named-train.txt {CPU} "
               f"{options}", read="tsv")


def resume(config: str, snapshots: str, options: str = "", launcher: str = "") -> Step:
    return reported(f"{launcher} concerto train runs/{config}.toml --resume --set output.snapshots={snapshots} "
                    f"--set solver.epochs=6 --set output.model=resumed {options}", RESUMED)


def versions() -> list[Step]:
    model = "models/versioned"
    listed = {"read": "json", "variable": ["bytes", "config"]}
    current = {"read": "json", "only": ["current"]}
    train = f"concerto train runs/explicit.toml --set output.model={model}"
    outcome = ["final.published", "final.model", "final.tag"]
    return [
        run(f"concerto versions {model} list --json", **listed),
        run(f"concerto versions {model} diff monday --ids 2 --json", read="json"),
        *(lists(model + version) for version in ("", "@monday", "@untagged", "@refused")),
        run(f"concerto inspect {model}@absent", 2),
        run(f"concerto versions {model} back --json", **current),
        run(f"concerto versions {model} use refused --json", **current),
        run(f"concerto versions {model} remove refused", 2),
        run(f"concerto versions {model} remove tuesday"),
        run(train, 2),
        run(f"{train} --set output.tag=monday", 2),
        reported(f"{train} --set output.tag=friday", outcome),
        reported(f"""{train} --set output.tag=weak --set 'output.publish_if=["rmse < 0.5 * previous"]'""",
                 [*outcome, "final.conditions", "final.previous"], 3),
        run(f"concerto versions {model} --json", **current),
    ]


def encryption() -> list[Step]:
    stored = "models/encrypted prepared/encrypted snapshots/encrypted"
    return [
        run("concerto inspect models/encrypted", 2),
        lists("models/encrypted", KEY),
        lists("models/encrypted") | {"variables": {"CONCERTO_AT_REST_KEY": "access/test.key"}},
        lists("models/encrypted", "--at-rest-key 'command:cat access/test.key'"),
        lists("models/encrypted-versioned@monday", KEY),
        run(f"concerto versions models/encrypted-versioned --json {KEY}", read="json", only=["current"]),
        run("concerto train runs/explicit.toml --set output.model=models/encrypted", 2),
        reported(f"concerto train runs/explicit.toml --set data.train=prepared/encrypted --set data.test= {KEY} "
                 "--set output.model=continued", ["final.metrics", "data.train_entries", "data.test_entries"]),
        run(f"concerto key show access/test.key {stored}"),
        run("concerto key new new.key"),
        run("concerto inspect models/encrypted --at-rest-key new.key", 2),
        run(f"concerto key change {stored} {KEY} --to new.key"),
        run(f"concerto inspect models/encrypted {KEY}", 2),
        lists("models/encrypted", "--at-rest-key new.key"),
        run("concerto snapshot verify snapshots/encrypted --at-rest-key new.key"),
    ]


def snapshots() -> list[Step]:
    shown = {"read": "json", "variable": ["data", "config"]}
    return [
        run("concerto snapshot list snapshots/one-process --json", **shown),
        run("concerto snapshot show snapshots/two-workers --json", **shown),
        run("concerto snapshot show snapshots/sgd 2 --json", **shown),
        *(run(f"concerto snapshot verify snapshots/{name} --json {KEY}", **shown)
          for name in ("one-process", "two-workers", "sgd", "encrypted")),
        run("concerto snapshot verify snapshots/encrypted", 2),
        run("concerto train runs/explicit.toml --set output.snapshots=snapshots/one-process", 2),
        run("concerto train runs/explicit.toml --set output.snapshots=snapshots/one-process --resume "
            "--set model.rank=5", 2),
        run("concerto snapshot rollback snapshots/one-process 1 --json --audit-log access/train.audit", **shown),
        run("concerto audit verify access/train.audit --report access/train-report.json"),
        resume("explicit", "snapshots/one-process"),
    ]


def resuming(launcher: str) -> list[Step]:
    """Resumes from snapshots of one process and of two workers, plain and encrypted."""
    options = "--set compute.threads=1"
    steps = [resume("explicit", "snapshots/one-process", options, launcher),
             resume("explicit", "snapshots/two-workers", options, launcher),
             resume("explicit", "snapshots/encrypted", f"{options} {TRAIN_KEY}", launcher)]
    return steps if launcher else [resume("resumable", "snapshots/sgd"), *steps]


def access() -> list[Step]:
    return [
        run("concerto token list access/tokens", read="words", only=["shop", "reader", "monitor", "operator"]),
        run("concerto token new access/tokens shop", 2),
        run("concerto token revoke access/tokens former", 2),
        run("concerto token revoke access/tokens shop"),
        run("concerto audit verify access/train.audit"),
        run("concerto audit verify access/train.audit --report access/train-report.json"),
        run("concerto audit verify access/serve.audit"),
        run("concerto audit verify access/serve.audit --report access/train-report.json", 2),
        run("concerto train runs/explicit.toml --set output.model=audited --set security.audit_log=access/train.audit"),
        run("concerto audit verify access/train.audit --report access/train-report.json"),
        run("concerto train runs/explicit.toml --set output.model=audited --set security.audit_log=new.audit",
            read="events", file="new.audit", variable=["n", "time", "by", "what", "previous", "signature", "signer"]),
    ]


def queries() -> list[Step]:
    recommend = f"concerto recommend models/implicit --top 3 --exclude data/clicks-train.txt {CPU}"
    explain = f"concerto explain models/implicit --user 3 --item 5 --history data/clicks-train.txt --top 3 {CPU}"
    return [
        run(f"{recommend} --users 0,1 --format csv --out lists.csv", read="csv", file="lists.csv"),
        run(f"{recommend} --users 0,1 --format json --min-count 25", read="json lines"),
        run(f"{recommend} --users 0,5000 --fallback popular", read="tsv"),
        run(f"{recommend} --users 0 --scores share", read="tsv"),
        run(f"{recommend} --users-file data/some-ids.txt --items-file data/some-ids.txt", read="tsv"),
        run(f"{recommend} --users 5,9 --exclude-items-file data/some-ids.txt", read="tsv"),
        lists("models/explicit", "--scores rating"),
        run(explain, read="tsv"),
        run(f"{explain} --format json", read="json lines"),
        run(f"concerto similar models/implicit --items 5 --top 3 --min-count 25 --format csv {CPU}", read="csv"),
        run("concerto inspect models/explicit --json", read="json"),
        run("concerto inspect prepared/timed --json", read="json"),
        run("concerto inspect data/numbers-train.txt --json", read="json"),
        reported("concerto train runs/explicit.toml --set data.train=prepared/timed --set data.test= --set "
                 "data.split.test=0.2 --set data.split.by=last --set output.model=continued",
                 ["final.metrics", "data.train_entries", "data.test_entries"]),
        run("concerto doctor --json", read="json", only=["command", "findings"], variable=["findings"]),
        run("concerto train --list-keys"),
        run("concerto-launch --new-join-token"),
    ]


def signals() -> list[Step]:
    """The exit statuses that only a signal or a time limit can cause."""
    train = f"concerto train runs/explicit.toml {ENDLESS}"
    job = f"concerto-launch --fail-on-sigterm -- {train} --set output.snapshots=other --set output.model=stopped"
    return [
        {"start": shlex.split(train), "until": FIRST_SNAPSHOT},
        {"stop": "SIGTERM", "status": 4},
        run("concerto inspect models/explicit.partial"),
        {"start": shlex.split(job), "until": "other/0*"},
        {"stop": "SIGTERM", "status": 143},
        run("concerto-launch --time-limit 0.1 -- sleep 60", 124),
    ]


def scenarios() -> dict[str, list[Step]]:
    return {"versions": versions(), "encryption": encryption(), "snapshots": snapshots(),
            "resuming in one process": resuming(""), "resuming with two workers": resuming(WORKERS),
            "tokens and audit logs": access(), "queries": queries(), "signals": signals()}


def storing() -> list[Step]:
    """Writes the files that the scenarios work on. The plain models must exist."""
    train = "concerto train runs/explicit.toml"
    versioned = f"{train} --set output.model=models/versioned"
    snapshot = "--set solver.epochs=4 --set output.snapshot_every=2 --set output.model=unused --set output.snapshots="
    token = "concerto token new access/tokens --expires 36525d"  # A century, which is the longest life of a token.
    prepare = "concerto prepare --duplicates last"
    return [
        run("concerto key new access/test.key"),
        run(versioned),
        run(f"{versioned} --set output.tag=monday --set model.rank=2"),
        run(f"{versioned} --set output.tag=tuesday --set model.rank=3 --set data.min_count=30"),
        run(f"""{versioned} --set output.tag=refused --set model.rank=1 --set 'output.publish_if=["rmse < 0.1"]'""", 3),
        run(f"{train} --set output.model=models/encrypted {TRAIN_KEY}"),
        run(f"{train} --set output.model=models/encrypted-versioned --set output.tag=monday {TRAIN_KEY}"),
        run(f"{prepare} data/plain-train.txt --test data/plain-test.txt --out prepared/encrypted {KEY}"),
        run(f"{prepare} data/numbers-train.txt --keep-times --out prepared/timed"),
        run(f"{train} {snapshot}snapshots/one-process"),
        run(f"concerto train runs/resumable.toml {snapshot}snapshots/sgd"),
        run(f"{WORKERS} {train} {snapshot}snapshots/two-workers --set security.audit_log=access/train.audit "
            "--report access/train-report.json"),
        run(f"{WORKERS} {train} {snapshot}snapshots/encrypted {TRAIN_KEY}"),
        run(f"{token} shop --out access/reader.token"),
        run(f"{token} monitor --role operator --out access/operator.token"),
        run(f"{token} former --out access/revoked.token"),
        run("concerto token revoke access/tokens former"),
        {"start": shlex.split("concerto serve models/explicit --listen 127.0.0.1:0 --tokens access/tokens "
                              "--audit-log access/serve.audit")},
        {"request": "/recommend?user=user-919", "token": "access/revoked.token", "status": 401},
        {"request": "/metrics", "token": "access/operator.token", "status": 200},
        {"stop": "SIGTERM", "status": 0},
    ]
