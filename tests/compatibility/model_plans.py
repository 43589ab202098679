"""The scenarios for the kinds of models and checkpoints that release 0.3.0 added. command_plans.py explains the fields.

Scores are recorded only if they follow from stored files. Of an update or of training with features, only the status
and the counts are recorded, because later versions compute better factors.
"""
from command_plans import CPU, KEY, RESUMED, TRAIN_KEY, WORKERS, reported, resume, run
from scenarios import Step
from server_plans import STOP, ask, serve

SEEN = "--set output.keep_seen=true"
FEATURES = "--item-features data/items.csv --user-features data/users.csv"
PARTITIONED = "--set replication.layout=partitioned --set compute.deterministic=false --set compute.threads=1"
IMPORTED = ("--set model.regularization=0.1 --set model.regularization_exponent=1 --set model.bias_regularization=0.05 "
            "--set solver.inner=cholesky")


def top(model: str, options: str = "--users 0,3") -> Step:
    return run(f"concerto recommend {model} --top 4 {CPU} {options}", read="tsv")


def counts(model: str, options: str = "") -> Step:
    return run(f"concerto inspect {model} --json {options}", read="json", only=["users", "items", "rank"])


def described(model: str) -> Step:
    return run(f"concerto inspect {model} --json", read="json", variable=["config"])


def updated(model: str, options: str = "") -> list[Step]:
    return [run(f"concerto update {model} data/clicks-test.txt --out next --threads 1 {options}"), counts("next")]


def softmax() -> list[Step]:
    model = "models/softmax"
    return [
        described(model), top(model), top(model, "--history data/clicks-few.txt"),
        run(f"concerto similar {model} --items 5 --top 3 {CPU}", read="tsv"),
        run(f"concerto explain {model} --user 3 --item 5 --top 3 --format json {CPU}", read="json lines"),
        reported(f"concerto evaluate {model} --data data/clicks-test.txt --metrics recall@5,map@5,mrr@5 {CPU}",
                 ["final.metrics", "final.popularity"]),
        reported("concerto train runs/softmax.toml --resume --set output.snapshots=snapshots/softmax --out resumed",
                 [*(path for path in RESUMED if path != "final.metrics"), "final.loss"]),
        *updated(model),
    ]


def features() -> list[Step]:
    """User 100 and item 41 have features but no interactions. User 200 and item 50 are added."""
    model = "models/features"
    return [
        described(model), top(model, "--users 0,3,100"),
        run(f"concerto similar {model} --items 41 --top 3 {CPU}", read="tsv"),
        run(f"concerto add {model} --item-features data/new-items.csv --user-features data/new-users.csv --out added"),
        counts("added"),
        serve("added"),
        ask("/factors?users=0,100,200&items=5,41,50", only=["users", "items"]),
        ask("/recommend", {"features": {"country": "c1", "age": 30}, "top": 3}, only=["items"]),
        STOP,
        *updated(model),
    ]


def seen_items() -> list[Step]:
    model = "models/seen"
    return [
        described(model), top(model), top(model, "--users 0,3 --include-seen"),
        top(model, "--users 0,3 --exclude data/clicks-test.txt"), top(model, "--users all --part 2/32"),
        top("models/encrypted-seen", f"--users 0,3 {KEY}"),
        run(f"concerto explain {model} --user 3 --item 5 --top 3 {CPU}", read="tsv"),
        run(f"concerto recommend {model} --users 0 --write-header {CPU}", read="words", only=["user", "item", "score"]),
        serve(f"{model} --allow-host shop.example"),
        ask("/livez"), ask("/readyz"),
        ask("/recommend?user=3&top=3", headers={"Host": "shop.example"}),
        ask("/recommend?user=3&top=3&include_seen=true"),
        STOP,
    ]


def updates() -> list[Step]:
    return [described("models/updated"), top("models/updated", "--users 0,3,96"), *updated("models/updated"),
            *updated("models/implicit", "--history data/clicks-train.txt"),
            run("concerto update models/implicit data/clicks-test.txt --out next", 2),
            top("models/half-life", "--users 1000,1021"),
            run("concerto update models/half-life data/numbers-test.txt --out next"), counts("next")]


def imported_and_nonnegative() -> list[Step]:
    known, new = "--users user-919 --include-seen", "--history data/named-few.txt"
    return [
        *(step for model in ("models/imported", "models/nonnegative")
          for step in (described(model), top(model, known), top(model, new))),
        *(step for form in ("npy", "text")
          for step in (run(f"concerto import exports/{form} --out again {IMPORTED}"), top("again", known))),
    ]


def partitioned_checkpoints() -> list[Step]:
    return [
        run("concerto snapshot verify snapshots/partitioned --json", read="json", variable=["data", "config"]),
        run("cp -r snapshots/partitioned copy"),
        resume("explicit", "snapshots/partitioned", PARTITIONED, WORKERS),
        resume("explicit", "copy"),
    ]


def scenarios() -> dict[str, list[Step]]:
    return {"softmax": softmax(), "features": features(), "seen items": seen_items(), "updates": updates(),
            "imported and nonnegative models": imported_and_nonnegative(),
            "partitioned checkpoints": partitioned_checkpoints()}


def storing() -> list[Step]:
    """Writes the files that the scenarios work on. It follows command_plans.storing()."""
    clicks, ratings = f"concerto train runs/implicit.toml {SEEN}", "concerto train runs/explicit.toml"
    snapshots = "--set output.snapshot_every=4 --set output.snapshots=snapshots"
    return [
        run(f"concerto train runs/softmax.toml {snapshots}/softmax"),
        run(f"{clicks} --out models/features {FEATURES}"),
        run(f"{clicks} --out models/seen"),
        run(f"{clicks} --out models/encrypted-seen {TRAIN_KEY}"),
        run(f"concerto train runs/integers.toml {SEEN} --out models/half-life --set model.half_life=200s"),
        run("concerto update models/seen data/clicks-few.txt --out models/updated"),
        run(f"{ratings} --out models/nonnegative --set model.nonnegative=true --set model.center=false"),
        *(run(f"concerto export models/explicit --format {form} --out exports/{form}") for form in ("npy", "text")),
        run(f"concerto import exports/npy --out models/imported {IMPORTED}"),
        run(f"{WORKERS} {ratings} {PARTITIONED} --out dropped --epochs 4 {snapshots}/partitioned"),
        run("concerto token new access/tokens prometheus --role monitor --expires 36525d --out access/monitor.token"),
    ]
