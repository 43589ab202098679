"""The kinds of models that release 0.4.0 added, and their scenarios. plans.py explains the fields.

Scores are recorded only if they follow from stored files. Of an update, only the status and the counts are recorded,
because later versions may compute better factors.
"""
import shop
from plans import CATALOG, CPU, STOP, TRAIN, ask, counts, reported, run, serve, top
from scenarios import Step

HISTORY = "--history data/shop-visits.csv"


def described(model: str, *fields: str) -> Step:
    return run(f"concerto inspect {model} --json", read="json", only=["users", "items", *fields])


def similar(model: str, items: str) -> Step:
    return run(f"concerto similar {model} --items {items} --top 3 {CPU}", read="tsv")


def updated(model: str) -> list[Step]:
    return [run(f"concerto update {model} data/shop-visits.csv --out next --threads 1"), counts("next")]


def trend_and_recency() -> list[Step]:
    """Lists come from the adjusted factors, but fold-in and similar items from those that were trained."""
    model = "models/shop"
    return [
        described(model, "adjustment_files", "config.data.events", "config.model.trend", "config.model.recency"),
        top(model, "--users u0,u3,guest --fallback popular"), top(model, HISTORY),
        top(model, "--recent data/shop-visits.csv"), similar(model, "p5"),
        *updated(model),
        run(f"concerto update {model} --remove-users u1,u2 --remove-users-file data/former-customers.txt "
            "--remove-items p1 --remove-items-file data/former-products.txt --out fewer --threads 1"),
        counts("fewer"), top("fewer"),
    ]


def queries() -> list[Step]:
    """The catalog has every item, and no column with paths."""
    model = "models/shop"
    options = f"{CATALOG} --top 3 --output-format json {CPU}"
    evaluate = f"concerto evaluate {model} --data data/shop-test.csv --metrics recall@5,ndcg@5 {CPU}"
    return [
        run(f"concerto recommend {model} --users u0 --where brand=b0 --where brand=b1 --cap brand=2 --overlap 0.95 "
            f"{options}", read="json lines"),
        run(f"concerto similar {model} --items p5 --where brand=b1 --cap brand=2 {options}", read="json lines"),
        run(f"concerto explain {model} --user u3 --item p5 {options}", read="json lines"),
        run(f"concerto audience {model} --items p5,p6 --top 3 --threads 1", read="tsv"),
        reported(f"{evaluate} --exclude-seen --lists data/shop-lists.csv",
                 ["final.metrics", "final.standard_errors", "final.recent_popularity", "final.other_lists",
                  "final.evaluated"]),
        run(f"{evaluate} --include-seen --events purchase=1,*=skip --per-user users.csv", read="records",
            file="users.csv", only=["u3", "u20", "u34"]),
    ]


def features() -> list[Step]:
    """The cosines of added items test the stored encoding, but not the scale that `add` chooses."""
    model = "models/catalog"
    return [
        described(model, "feature_files", "config.model.cold_share"), top(model, "--users u0,u49"),
        run(f"concerto add {model} --item-features data/new-products.jsonl --out added"),
        counts("added"), similar("added", "p50,p51,p52"),
        serve(model),
        ask("/score?user=u0&items=p5,p41"),
        ask("/recommend", {"features": {"country": "c1", "age": 30}, "top": 3}, only=["items"]),
        STOP,
        *updated(model),
    ]


def other_models() -> list[Step]:
    softmax, aged = "models/softmax-repeats", "models/half-life"
    return [
        top(softmax), top(softmax, HISTORY), *updated(softmax),
        run("concerto import exports/softmax --out imported --objective implicit --set model.loss=softmax"),
        top("imported", "--users u0 --include-seen"),
        described(aged, "reference_time", "trained"), top(aged), top(aged, HISTORY),
        run(f"concerto recommend {aged} --users u1 {CPU}", 2), *updated(aged),
        top("models/nonnegative-sgd", "--history data/plain-few.txt"),
    ]


def scenarios() -> dict[str, list[Step]]:
    return {"trend and recency": trend_and_recency(), "queries": queries(), "features": features(),
            "other models": other_models()}


def storing() -> list[Step]:
    """Writes the files that the scenarios work on."""
    return [
        run(f"{TRAIN} --out models/shop --set model.trend=7d --set model.recency=1"),
        run(f"{TRAIN} --out models/catalog --item-features data/products.jsonl --user-features data/customers.csv "
            "--set model.cold_share=0.1 --set data.min_count=5"),
        run(f"concerto train data/shop-train.csv --events {shop.WEIGHTS} --loss softmax --factors 6 --epochs 6 "
            f"--repeats --set model.trend=7d --set model.temperature=0.5 --out models/softmax-repeats {CPU}"),
        run("concerto export models/softmax-repeats --output-format npy --out exports/softmax"),
        run(f"{TRAIN} --set model.half_life=14d"),
        run("concerto update trained data/shop-test.csv --remove-users u1 --remove-items p1 --out models/half-life"),
        run("concerto train runs/resumable.toml --set model.nonnegative=true --set model.center=false "
            "--out models/nonnegative-sgd"),
    ]
