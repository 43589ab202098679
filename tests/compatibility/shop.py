"""A shop's event log and catalog, for the recordings since release 0.4.0. These files must never change.

The log is tidy on purpose. It has plain column names, evenly spread times, and no returns, bots or stray dates.
"""
import json
import pathlib

import ratings

USERS = 48
WEIGHTS = "view=1,cart=2,purchase=4,dislike=0,search=skip"
DAY = 86400
START = 1704067200  # 2024-01-01
END = START + 28 * DAY
Event = tuple[str, str, str, int]  # user, item, type, Unix time


def events(held_out: bool = False) -> list[Event]:
    """The training events cover the four weeks before END, and the held-out ones the day after it."""
    first, hours = (END, 24) if held_out else (START, 28 * 24)
    found = []
    for user, item, value in ratings.entries(held_out):
        time = first + (user * 131 + item // 2 * 197) % hours * 3600
        kinds = {1.0: ["dislike"], 2.0: ["search"], 3.5: ["view"], 4.0: ["cart"], 4.5: ["purchase"],
                 5.0: ["view", "purchase"]}.get(value, []) if user < USERS else []
        found += [(f"u{user}", f"p{item}", kind, time + 60 * step) for step, kind in enumerate(kinds)]
    return sorted(found, key=lambda event: event[3])


def log(rows: list[Event]) -> str:
    return "user,item,event,time\n" + "".join(",".join(map(str, row)) + "\n" for row in rows)


def products(items: range) -> str:
    """JSON lines with words, a nested price with a decimal comma, units, and dates that begin with the day."""
    colors, things = ("Red", "Green", "Blue"), ("mug", "teapot", "tray", "kettle", "spoon")
    return "".join(json.dumps({
        "item": f"p{item}", "title": f"{colors[item % 3]} {things[item % 5]} number {item}",
        "brand": f"b{item * 11 % 13 // 4}", "offer": {"price": f"{3 + item * 7 % 41},50 EUR"},
        "mass": f"{100 + item * 37 % 800} g" if item % 2 else f"{1 + item % 3} kg",
        "released": f"{1 + item % 25:02}/{1 + item % 12:02}/2023"}) + "\n" for item in items)


def write(folder: pathlib.Path) -> None:
    """The products from p40 on and the customers from u48 on have no events."""
    visit = [("p3", "view"), ("p8", "purchase"), ("p21", "cart")]
    files = {
        "shop-train.csv": log(events()), "shop-test.csv": log(events(held_out=True)),
        "shop-visits.csv": log([(user, item, kind, END + 60 * step)
                                for user in ("u3", "guest") for step, (item, kind) in enumerate(visit)]),
        "shop-lists.csv": "user,item,rank\n" + "".join(f"u{user},p{(user + 7 * rank) % ratings.ITEMS},{rank}\n"
                                                       for user in range(USERS) for rank in range(1, 6)),
        "products.jsonl": products(range(ratings.ITEMS + 4)), "new-products.jsonl": products(range(50, 53)),
        "customers.csv": "user,country,age\n" + "".join(f"u{user},c{user * 37 % 19 // 5},{20 + user * 5 % 47}\n"
                                                        for user in range(USERS + 2)),
        "former-customers.txt": "u10\nu11\n", "former-products.txt": "p10\np11\n",
    }
    for name, text in files.items():
        (folder / name).write_text(text, encoding="ascii")
