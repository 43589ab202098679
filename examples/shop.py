#!/usr/bin/env python3
"""Write the orders.csv and catalog.csv of a generated tea shop into the current directory.

Each customer prefers one kind of tea, and some change their taste. Each product is in fashion for some weeks. The last
twelve products of the catalog have not been sold yet.
"""
import datetime
import itertools
import math
import os
import random
import sys

KINDS = ("assam", "ceylon", "darjeeling", "earl grey", "jasmine", "matcha", "mint", "oolong", "pu-erh", "rooibos",
         "sencha", "yunnan")
STYLES = ("classic", "organic", "smoked", "spiced", "premium", "mild", "strong", "wild")
PACKS = ("tin", "bags", "pouch", "gift box", "sampler")
CUSTOMERS, DAYS, DAILY_ORDERS, UNSOLD = 2000, 180, 70, 12


def main() -> None:
    for name in ("orders.csv", "catalog.csv"):
        if os.path.exists(name):
            sys.exit(f"{name} already exists; use it, or run this script in an empty directory")
    draw = random.Random(1)
    products = list(itertools.product(PACKS, STYLES, KINDS))
    with open("catalog.csv", "w") as file:
        file.write("product_id,title,price\n")
        for number, (pack, style, kind) in enumerate(products):
            file.write(f"p{number},{style.title()} {kind} ({pack}),${3 + 17 * draw.random():.2f}\n")

    peaks = [draw.uniform(-10, DAYS + 10) for _ in products[:-UNSOLD]]
    tastes = [customer % len(KINDS) for customer in range(CUSTOMERS)]
    with open("orders.csv", "w") as file:
        file.write("customer_id,product_id,date\n")
        for day in range(DAYS):
            date = datetime.date(2026, 1, 1) + datetime.timedelta(day)
            demand = [0.05 + math.exp(-abs(day - peak) / 20) for peak in peaks]
            for customer in draw.sample(range(CUSTOMERS), DAILY_ORDERS):
                if draw.random() < 0.1:
                    tastes[customer] = draw.randrange(len(KINDS))
                for _ in range(draw.randint(1, 4)):
                    first = tastes[customer] if draw.random() < 0.7 else draw.randrange(len(KINDS))
                    number, = draw.choices(range(first, len(peaks), len(KINDS)), demand[first::len(KINDS)])
                    file.write(f"c{customer},p{number},{date}\n")


if __name__ == "__main__":
    main()
