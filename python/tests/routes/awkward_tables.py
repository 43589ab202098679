"""Generates a small awkward table and its training settings from a seed."""
import csv
import dataclasses
import datetime as dt
import json
import random
import unicodedata

import pyarrow as pa

USERS, ITEMS, COLD_ITEMS = 24, 18, 3
START, DAYS = dt.datetime(2024, 1, 1), 60
EXACT = {"solver.kind": "als", "solver.inner": "cholesky", "solver.epochs": 2, "model.rank": 3,
         "compute.deterministic": True, "compute.threads": 1, "compute.backend": "cpu"}
MARKERS = ["NULL", "(not set)", "N/A", "\\N", "undefined"]
WORDS = ["Zo\xeb", "caf\xe9", "\u0447\u0430\u0439", "\u62b9\u8336", "\u0634\u0627\u064a", "\ub179\ucc28", "\U0001f375"]
TEXT = pa.string()

# Each style has a type, and spells the id with the number `n`. Styles that use `draw` give one id several spellings.
WORD_IDS = {
    "plain": (TEXT, lambda prefix, n, draw: f"{prefix}{n}"),
    "padded": (TEXT, lambda prefix, n, draw: f"{prefix}{n}".ljust(6)),
    "sometimes padded": (TEXT, lambda prefix, n, draw: draw.choice(["{}", "{}", "{} ", " {}"]).format(f"{prefix}{n}")),
    "no-break spaces": (TEXT, lambda prefix, n, draw: prefix + draw.choice(" \u00a0") + str(n)),
    "other scripts": (pa.large_string(), lambda prefix, n, draw: f"{prefix}{WORDS[n % 7]}{n}"),
    "decomposed": (TEXT,
                   lambda prefix, n, draw: unicodedata.normalize(draw.choice(["NFC", "NFD"]), f"{prefix}\xe9{n}")),
    "punctuation": (TEXT, lambda prefix, n, draw: prefix + str(n) + [", large", ' 12" pot', "; a", "'s"][n % 4]),
}
IDS = WORD_IDS | {
    "leading zeros": (TEXT, lambda prefix, n, draw: f"{n // 2:03}" if n % 2 else str(n // 2)),
    "numbers as text": (TEXT, lambda prefix, n, draw: str(3 * n + 1)),
    "floats as text": (TEXT, lambda prefix, n, draw: str(n + 1) + draw.choice(["", ".0"])),
    "numbers and words": (TEXT, lambda prefix, n, draw: [f"{n}", f"{n}.0", f"{prefix}{n}"][n % 3]),
    "indices": (pa.int64(), lambda prefix, n, draw: n),
    "narrow integers": (pa.uint8(), lambda prefix, n, draw: 7 * n + 2),
    "sparse integers": (pa.int32(), lambda prefix, n, draw: 500_000 + 1009 * n),
    "around 32 bits": (pa.int64(), lambda prefix, n, draw: 2**32 - 10 + n),
    "huge integers": (pa.int64(), lambda prefix, n, draw: 2**62 + n),
    "unsigned 64 bits": (pa.uint64(), lambda prefix, n, draw: 2**64 - 1 - n),
    "negative integers": (pa.int16(), lambda prefix, n, draw: n - 9),
    "whole floats": (pa.float64(), lambda prefix, n, draw: n + 10.0),
}
# Each style converts a rating from 1 to 5.
VALUES = {
    "integers": (pa.int64(), int),
    "int8": (pa.int8(), int),
    "float32": (pa.float32(), lambda rating: rating - 0.5),
    "float64": (pa.float64(), lambda rating: rating + 0.1),
    "text": (TEXT, lambda rating: f"{rating}.0"),
    "padded text": (TEXT, lambda rating: f" {rating} "),
    "decimal commas": (TEXT, lambda rating: f"{rating},5"),
    "booleans": (pa.bool_(), lambda rating: rating > 2),
    "booleans as text": (TEXT, lambda rating: "yes" if rating > 2 else "no"),
}


def in_zone(time, hours=0):
    return time.replace(tzinfo=dt.timezone(dt.timedelta())).astimezone(dt.timezone(dt.timedelta(hours=hours)))


TEXT_TIMES = {
    "ISO": (TEXT, str),
    "ISO in UTC": (TEXT, lambda time: time.isoformat() + "Z"),
    "ISO with zones": (TEXT, lambda time: in_zone(time, [-8, 0, 5.5][time.second % 3]).isoformat()),
    "ISO dates": (TEXT, lambda time: str(time.date())),
}
TIMES = TEXT_TIMES | {
    "seconds": (pa.int64(), lambda time: int(in_zone(time).timestamp())),
    "seconds as floats": (pa.float64(), lambda time: in_zone(time).timestamp()),
    "seconds as text": (TEXT, lambda time: str(int(in_zone(time).timestamp()))),
    "milliseconds": (pa.int64(), lambda time: 1000 * int(in_zone(time).timestamp()) + time.second),
    "datetimes": (pa.timestamp("ns"), lambda time: time),
    "datetimes with a zone": (pa.timestamp("ms", "Asia/Tokyo"), in_zone),
    "dates": (pa.date32(), dt.datetime.date),
}
ROLES = ("user", "item", "value", "time", "event")
NAMES = {
    "plain": ROLES,
    "MovieLens": ("userId", "movieId", "rating", "timestamp", "action"),
    "retail": ("Customer ID", "StockCode", "Quantity", "InvoiceDate", "Event Type"),
    "upper case": ("USER_ID", "ITEM_ID", "RATING", "TIMESTAMP", "EVENT_TYPE"),
    "database": ("customer_id", "product_id", "qty", "created_at", "event_name"),
    "German": ("Kundennummer", "Artikelnummer", "Menge", "Datum", "event"),
    "warehouse": ("CustomerKey", "ProductKey", "Quantity", "transaction_date", "event"),
    "selected": ("who", "what", "how much", "when", "did"),
}
SPLITS = {by: {"data.split.test": 0.25, "data.split.by": by}
          for by in ("random", "user", "new_items", "new_users", "last", "last_basket", "time")}
SPLITS |= {"period": {"data.split.test": "14d"}, "date": {"data.split.test": "2024-02-15"}}
SPLITS_AT_ONE_TIME = ("time", "period", "date")
TIMED_SPLITS = ("last", "last_basket", *SPLITS_AT_ONE_TIME)
# The values of data.missing that each flaw is tried with. None leaves the key unset.
FLAWS = {
    "null ids": ["skip", "skip", "skip", None],
    "null values": ["skip", "skip", None],
    "rare markers": ["skip", "skip", "keep", "error"],
    "frequent marker": [None, None, None, "skip", "keep", "error"],
    "control characters": ["skip"],
    "zero dates": ["skip"],
    "missing times": [None, None, "skip"],
    "forbidden duplicates": [None],
}


@dataclasses.dataclass
class Case:
    seed: int
    traits: dict  # The choices of the generator, by name.
    settings: dict
    names: dict  # The column of each role.
    table: pa.Table
    catalog: pa.Table | None

    def __str__(self):
        traits = (name if value is True else f"{name}={value}" for name, value in self.traits.items() if value)
        return f"seed {self.seed}: {', '.join(traits)}"

    @property
    def is_readable(self):
        """Whether the table must train. Other tables may be rejected, but then by every route."""
        return not self.traits["flaw"] or self.settings.get("data.missing") in ("skip", "keep")

    @property
    def needs_times(self):
        return self.traits["split"] in TIMED_SPLITS or bool({"model.half_life", "model.trend"} & self.settings.keys())


class Generator:
    def __init__(self, seed):
        self.seed, self.draw = seed, random.Random(seed)
        self.traits, self.settings = {}, dict(EXACT)

    def choose(self, trait, options=(True,), chance=1.0):
        """Chooses and records one of the options, or None. A trait with a dot in its name is also a setting."""
        value = self.traits[trait] = self.draw.choice(list(options)) if self.draw.random() < chance else None
        if "." in trait and value is not None:
            self.settings[trait] = value
        return value

    def choose_table(self):
        # Flaws take turns, so that a short range of seeds has all of them.
        turns = [*FLAWS, *[None] * 7]
        flaw = self.choose("flaw", [turns[self.seed % len(turns)]])
        self.choose("data.missing", FLAWS.get(flaw, [None, None, None, "skip"]))
        feedback = self.choose("feedback", ["ratings", "counts"] + ["clicks", "events"] * (flaw != "null values"))
        self.flawed_side = self.draw.choice(["user", "user", "item"])
        for side in ("user", "item"):
            needs_words = side == self.flawed_side and flaw in ("rare markers", "frequent marker", "control characters")
            self.choose(side, WORD_IDS if needs_words else IDS)
        self.choose("value", VALUES, feedback in ("ratings", "counts"))
        self.choose("time", TEXT_TIMES if flaw == "zero dates" else TIMES,
                    1 if flaw in ("zero dates", "missing times") else 0.8)
        self.choose("event", ["words", "words", "codes"], feedback == "events")
        self.choose("lists", chance=0.2 * (not flaw))
        self.choose("categorical", chance=0.25)
        self.choose("pandas types", ["nullable", "objects", "Arrow"], 0.5)
        self.choose("catalog", ["file", "frame"], 0.3)

    def choose_settings(self):
        traits = self.traits
        is_implicit, has_times = traits["feedback"] != "ratings", bool(traits["time"])
        self.settings["model.objective"] = "implicit" if is_implicit else "explicit"
        self.choose("model.values", ["weight"], 0.7 * (traits["feedback"] == "counts"))
        is_forbidden = traits["flaw"] == "forbidden duplicates"
        repeated = self.choose("repeated pairs", chance=1 if is_forbidden else 0.65)
        rules = ["sum", "last", "last_line", "keep"] + ["error"] * (not repeated and not traits["flaw"])
        self.choose("data.duplicates", ["error"] if is_forbidden else rules, 1 if is_forbidden else 0.5)
        splits = ["random", "user", *TIMED_SPLITS * has_times]
        splits += ["new_items"] * 2 * bool(traits["catalog"])
        splits += ["new_users"] * (not is_implicit)  # Ranking metrics need a user whom the model knows.
        if split := self.choose("split", splits, 0.7):
            self.settings |= SPLITS[split]
            self.settings["evaluate.metrics"] = ["recall@5", "ndcg@5"] if is_implicit else ["rmse", "mae"]
        if is_implicit:
            self.choose("model.half_life", ["20d"], 0.7 if traits["flaw"] == "missing times" else 0.3 * has_times)
            self.choose("model.trend", ["7d"], 0.25 * has_times)
            self.choose("model.repeats", chance=0.25)
        self.choose("data.min_count", [3, 5], 0.2)
        if traits["value"]:
            self.choose("data.min_value", [1 if "booleans" in traits["value"] else 2], 0.3)
        self.choose("prepare splits", chance=0.3 * bool(split))
        # Merging can be left to `train` only if `prepare` does nothing that depends on it.
        merges_early = any(map(traits.get, ("prepare splits", "data.min_count", "data.min_value")))
        has_bad_times = traits["flaw"] in ("zero dates", "missing times")
        self.choose("prepare keeps duplicates", chance=0.4 * bool(repeated and not merges_early and not has_bad_times))
        self.choose("workers share the file", chance=0.7)

    def interactions(self):
        """Returns rows of user, item, rating, time and event number. There are three tastes and two rare items."""
        draw = self.draw
        pairs = [(user, item) for user in range(USERS) for item in range(ITEMS - 2)
                 if draw.random() < (0.85 if user % 3 == item % 3 else 0.25)]
        pairs += [(user, item) for item in (ITEMS - 2, ITEMS - 1) for user in draw.sample(range(USERS), 2)]
        if self.traits["repeated pairs"]:
            pairs += draw.choices(pairs, k=50)
        draw.shuffle(pairs)
        visits = [[START + dt.timedelta(seconds=draw.randrange(DAYS * 86_400)) for _ in range(5)] for _ in range(USERS)]
        return [(user, item, draw.randint(1, 3) + 2 * (user % 3 == item % 3), draw.choice(visits[user]),
                 draw.choices(range(5), [5, 2, 2, 1, 1])[0]) for user, item in pairs]

    def ids(self, side, numbers):
        kind, spell = IDS[self.traits[side]]
        return [spell(side[0], number, self.draw) for number in numbers], kind

    def columns(self):
        """Returns the cells and the type of each role."""
        users, items, ratings, times, events = zip(*self.interactions(), strict=True)
        columns = {"user": self.ids("user", users), "item": self.ids("item", items)}
        for role, styles, cells in (("value", VALUES, ratings), ("time", TIMES, times)):
            if self.traits[role]:
                kind, convert = styles[self.traits[role]]
                columns[role] = list(map(convert, cells)), kind
        if self.traits["event"]:
            has_words = self.traits["event"] == "words"
            types = ["view", "cart", "purchase", "dislike", "search"] if has_words else [1, 2, 3, 4, 5]
            columns["event"] = [types[event] for event in events], TEXT if has_words else pa.int8()
            self.settings["data.events"] = "{}=1,{}=3,{}=10,{}=0,{}=skip".format(*types)
        if self.traits["lists"]:
            baskets = {}
            for row, visit in enumerate(zip(users, times, strict=True)):
                baskets.setdefault(visit, []).append(row)
            for role, (cells, kind) in columns.items():
                lists = [[cells[row] for row in rows] for rows in baskets.values()]
                is_list = role in ("item", "value")
                columns[role] = (lists, pa.list_(kind)) if is_list else ([first for first, *_ in lists], kind)
        return columns

    def add_flaw(self, columns):
        flaw, side, marker = self.traits["flaw"], self.flawed_side, self.draw.choice(MARKERS)
        changes = {"null ids": (side, None), "null values": ("value", None), "rare markers": (side, marker),
                   "frequent marker": (side, marker), "control characters": (side, "a\x01b"),
                   "zero dates": ("time", "0000-00-00"), "missing times": ("time", None)}
        if flaw in changes:
            role, cell = changes[flaw]
            cells = columns[role][0]
            self.traits["flawed cells"] = f"{role} {cell!r}"
            for row in self.draw.sample(range(len(cells)), 35 if flaw == "frequent marker" else 3):
                cells[row] = cell

    def catalog(self, name):
        numbers = self.draw.sample(range(1, ITEMS + COLD_ITEMS), ITEMS + COLD_ITEMS - 1)
        return pa.table({name: pa.array(*self.ids("item", numbers)),
                         "category": [["black", "gr\xfcn", "white"][n % 3] for n in numbers],
                         "price": [None if n == 4 else 2.5 + 1.25 * n for n in numbers]})

    def case(self):
        self.choose_table()
        self.choose_settings()
        columns = self.columns()
        self.add_flaw(columns)
        naming = self.choose("names", NAMES)
        names = {role: name for role, name in zip(ROLES, NAMES[naming], strict=True) if role in columns}
        if naming == "selected":
            self.settings |= {f"data.columns.{role}": name for role, name in names.items()}
        arrays = {names[role]: pa.array(*column) for role, column in columns.items()}
        if self.traits["categorical"]:
            arrays |= {name: arrays[name].dictionary_encode() for role, name in names.items()
                       if role in ("user", "item", "event") and not pa.types.is_list(arrays[name].type)}
        if self.choose("extra columns", chance=0.4):
            rows = range(len(arrays[names["user"]]))
            arrays["country"] = pa.array(self.draw.choice(["Norway", "Per\xfa", None]) for _ in rows)
            arrays["note"] = pa.array(self.draw.choice(["", "late, again", 'a "gift"']) for _ in rows)
            arrays["line_no"] = pa.array(rows)
        order = list(arrays)
        if self.choose("shuffled columns", chance=0.5):
            self.draw.shuffle(order)
        return Case(self.seed, self.traits, self.settings, names, pa.table(arrays).select(order),
                    self.catalog(names["item"]) if self.traits["catalog"] else None)


def generate(seed):
    return Generator(seed).case()


def write_csv(table, path):
    """Writes nulls as empty fields, and lists as JSON."""
    with open(path, "w", encoding="utf-8", newline="") as file:
        writer = csv.writer(file, lineterminator="\n")
        writer.writerow(table.column_names)
        for row in table.to_pylist():
            writer.writerow(json.dumps(cell, ensure_ascii=False) if isinstance(cell, list) else cell
                            for cell in row.values())
