"""A generated tea shop, in which products go out of fashion, customers change their taste, and new ones of both arrive.

The month begins with day 1, and the days up to 0 are the shop's past. Customers do not react to recommendations.
"""
import datetime
import math
import random
from typing import NamedTuple

KINDS = ("assam", "ceylon", "darjeeling", "earl grey", "jasmine", "matcha", "mint", "oolong", "rooibos", "sencha")
STYLES = ("classic", "organic", "smoked", "spiced", "premium", "mild", "strong", "wild")
PAST, MONTH = range(-41, 1), range(1, 29)
DAY_ZERO = datetime.datetime(2025, 1, 31, tzinfo=datetime.UTC)
FIRST_CUSTOMERS, DAILY_NEW_CUSTOMERS, DAILY_VISITORS = 700, 5, 120
FIRST_PRODUCTS, WEEKLY_NEW_PRODUCTS = 400, 12


class Event(NamedTuple):
    customer_id: str
    product_id: str
    event: str
    time: datetime.datetime


class Product(NamedTuple):
    product_id: str
    title: str
    kind: str
    price: float


class Shop:
    def __init__(self, seed):
        self.catalog = []
        self._random = random.Random(seed)
        self._peak_days = []
        self._tastes = self._random.choices(KINDS, k=FIRST_CUSTOMERS)
        for _ in range(FIRST_PRODUCTS):
            self._add_product(peak_day=self._random.uniform(PAST[0] - 10, MONTH[-1] + 10))

    def launch_products(self, day):
        """Adds products to the catalog on one day of each week, and returns them."""
        count = WEEKLY_NEW_PRODUCTS if day % 7 == 3 else 0
        return [self._add_product(peak_day=day + self._random.uniform(0, 14)) for _ in range(count)]

    def events_of(self, day):
        """Returns the views and purchases of a day, in the order of their times."""
        self._tastes += self._random.choices(KINDS, k=DAILY_NEW_CUSTOMERS)
        fashion = [0.05 + math.exp(-abs(day - peak) / 7) for peak in self._peak_days]
        visitors = self._random.sample(range(len(self._tastes)), DAILY_VISITORS)
        events = [event for visitor in visitors for event in self._visit(visitor, day, fashion)]
        return sorted(events, key=lambda event: event.time)

    def _add_product(self, peak_day):
        kind, style = self._random.choice(KINDS), self._random.choice(STYLES)
        product = Product(f"p{len(self.catalog)}", f"{style} {kind}", kind, round(self._random.uniform(3, 20), 2))
        self.catalog.append(product)
        self._peak_days.append(peak_day)
        return product

    def _visit(self, customer, day, fashion):
        if self._random.random() < 0.15:
            self._tastes[customer] = self._random.choice(KINDS)
        # About two thirds of the views are of the customer's favorite kind.
        appeal = [demand * (18 if product.kind == self._tastes[customer] else 1)
                  for product, demand in zip(self.catalog, fashion, strict=True)]
        time = DAY_ZERO + datetime.timedelta(days=day, seconds=self._random.randrange(23 * 3600))
        for product in self._random.choices(self.catalog, appeal, k=self._random.randint(1, 6)):
            for event in ("view", "purchase") if self._random.random() < 0.25 else ("view",):
                time += datetime.timedelta(minutes=1)
                yield Event(f"c{customer}", product.product_id, event, time)
