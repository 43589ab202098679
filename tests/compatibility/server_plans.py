"""The routes and event stores that release 0.4.0 added. plans.py explains the fields of the steps."""
import shop
from answers import Json
from plans import CATALOG, KEY, STOP, TRAIN, ask, counts, reported, run, serve
from scenarios import Step

# Pruning compares these times with the clock. In the past, they give the same answers on any day and any machine.
BACKDATING = ("UPDATE concerto_events SET received = time / 1000000; "
              f"UPDATE concerto_erasure_times SET time = {shop.END * 1000000} + position;")


def event(user: str, item: str, kind: str, minute: int, **fields: Json) -> Json:
    return {"user": user, "item": item, "type": kind, "time": shop.END + 60 * minute, **fields}


def routes() -> list[Step]:
    history = [{"item": "p3", "value": 2, "time": shop.END}, {"item": "p8", "value": 1, "time": "2024-01-20"}]
    return [
        serve(f"models/shop {CATALOG} --overlap 0.95"),
        ask("/docs"), ask("/model", variable=["example_users", "example_items", "categories", "age_seconds"]),
        ask("/recommend?user=u0&top=3&where=brand=b1&cap=brand=2"),
        ask("/recommend", {"user": "u0", "top": 3, "where": {"brand": ["b0", "b2"]}, "cap": {"brand": 2}}),
        ask("/recommend?user=u3&top=3&recent=p3,p8,absent"),
        ask("/recommend", {"user": "guest", "top": 3, "recent": [{"item": "p3", "type": "purchase"}, "p8"]}),
        ask("/recommend", {"history": history, "top": 3}),
        ask("/similar?item=p5&top=3&where=brand=b1&cap=brand=2"),
        ask("/score?user=u3&items=p5,p6&recent=p8"),
        ask("/audience?item=p5&top=3"), ask("/audience", {"item": "p5", "top": 3, "include_seen": True}),
        ask("/audience?item=absent", status=404),
        ask("/explain?user=u3&items=p5&top=2"), ask("/explain", {"history": history, "items": ["p5"]}),
        ask("/history?user=u3&top=3"), ask("/items?search=tray&top=1"),
        STOP,
    ]


def writes() -> list[Step]:
    """Writes to a new store, with a stored token of the role writer."""
    writer, reader = {"token": "access/writer.token"}, {"token": "access/reader.token"}
    batch = {"events": [event("u3", "p8", "cart", 1), event("u3", "p21", "view", 2)], "key": "basket"}
    metrics = ("events_recorded_total", "events_duplicate_total", "erasures_total", "event_commits_total",
               "event_store_up", "event_staleness_seconds", "events_queued", "events_behind", "search_overlap")
    return [
        serve("models/shop --event-store new.db --tokens access/tokens --overlap 0.95"),
        ask("/openapi.json", read="routes"),
        ask("/interactions", batch, 403, **reader), ask("/users/u3", status=403, method="DELETE", **reader),
        ask("/interactions", batch, **writer), ask("/interactions", batch, **writer),
        ask("/interactions", event("u3", "p8", "unlisted", 3), 422, **writer),
        ask("/interactions?level=eventual", event("guest", "p3", "view", 3), 202, **writer),
        ask("/recommend?user=u3&top=3&level=strong", **writer),
        ask("/recommend?user=u0&top=1&max_staleness=100", **reader),
        ask("/users/u3", method="DELETE", **writer),
        ask("/recommend?user=u3&level=strong", status=404, **reader),
        ask("/metrics", read="series", token="access/monitor.token",
            only=[f"concerto_{name}" for name in metrics]),
        STOP,
    ]


def filling(name: str, store: str, key: str = "") -> list[Step]:
    """Fills a store, and writes the model `name`, which has learned a part of it.

    The event of u0 is pruned, those of u1 are learned, and those of u3 and the guest are not. The model has learned
    the erasure of u4, but neither that of u5 nor that of u6, who has returned.
    """
    model, options = f"models/{name}", f"--event-store {store} {key}"
    return [
        run(f"{TRAIN} --out {model} --set model.trend=7d --set model.recency=1 {key}"),
        serve(f"{model} {options}"),
        ask("/interactions", event("u0", "p3", "view", 0)),
        run(f"concerto update {model} {options} --out {model}"),
        run(f"concerto prune {store} {model} --older-than 0 {key}"),
        ask("/interactions", [event("u1", "p8", "cart", 1, value=2.5), event("u1", "p41", "purchase", 2)]),
        ask("/users/u4", method="DELETE"),
        run(f"concerto update {model} {options} --out {model}"),
        ask("/users/u5", method="DELETE"), ask("/users/u6", method="DELETE"),
        ask("/interactions", [event("u3", "p8", "purchase", 3, key="order-1"), event("u3", "p21", "view", 4),
                              event("g\u00e4st", "p3", "cart", 5), event("u6", "p5", "view", 6)],
            write_token=f"access/{name}.write"),
        STOP,
    ]


def stored_events(name: str, store: str, key: str = "") -> list[Step]:
    """Uses what `filling` wrote. No user has both learned and new events, because their blend may change."""
    model, options = f"models/{name}", f"--event-store {store} {key}"
    return [
        serve(f"{model} {options}"),
        ask("/recommend?user=u3&top=3", after=f"access/{name}.write"),
        ask("/recommend", {"users": ["u1", "g\u00e4st", "u4", "u5", "u6"], "top": 3, "level": "strong"}),
        ask("/history?user=u6&level=strong"),
        ask("/interactions", [event("u3", "p8", "purchase", 3, key="order-1"), event("u7", "p8", "view", 7)]),
        STOP,
        reported(f"{TRAIN} --epochs 1 {options}", ["trained.users", "trained.items", "trained.entries"]),
        run(f"concerto update {model} {options} --out next --threads 1"), counts("next", key),
        run(f"concerto prune {store} {model} --older-than 1d --out pruned.csv {key}", read="records",
            file="pruned.csv"),
    ]


def encrypted_events() -> list[Step]:
    """Here a command opens the stored file before any server has."""
    store = "stores/encrypted.db"
    return [
        run(f"cp {store} copy.db"),
        run(f"{TRAIN} --event-store copy.db", 2),
        run("concerto key new new.key"), run(f"concerto key change copy.db {KEY} --to new.key"),
        reported(f"{TRAIN} --epochs 1 --event-store copy.db --at-rest-key new.key --out other",
                 ["trained.entries", "trained.event_positions", "config.data.event_store"])
        | {"variable": ["event_positions"]},
        *stored_events("encrypted", store, KEY),
    ]


def scenarios() -> dict[str, list[Step]]:
    return {"serving": routes(), "writes": writes(), "event store": stored_events("sqlite", "stores/plain.db"),
            "encrypted event store": encrypted_events()}


def storing() -> list[Step]:
    """Writes the files that the scenarios work on. A century is the longest life of a token."""
    return [
        run("concerto key new access/test.key"),
        *(run(f"concerto token new access/tokens {role} --role {role} --expires 36525d --out access/{role}.token")
          for role in ("reader", "writer", "monitor")),
        *filling("sqlite", "stores/plain.db"), *filling("encrypted", "stores/encrypted.db", KEY),
    ]
