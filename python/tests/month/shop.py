"""A generated tea shop, in which products go out of fashion, customers change their taste, and new ones of both arrive.

The month begins with day 1, and the days up to 0 are the shop's past. Customers do not react to recommendations.
Customers have numbers, and visitors who have not logged in have UUIDs.
"""
import datetime
import math
import random
import uuid
from typing import NamedTuple

KINDS = ("assam", "ceylon", "darjeeling", "earl grey", "jasmine", "matcha", "mint", "oolong", "rooibos", "sencha")
STYLES = ("classic", "organic", "smoked", "spiced", "premium", "mild", "strong", "wild")
PAST, MONTH = range(-41, 1), range(1, 29)
DAY_ZERO = datetime.datetime(2025, 1, 31, tzinfo=datetime.UTC)
FIRST_CUSTOMERS, DAILY_NEW_CUSTOMERS, DAILY_VISITORS = 700, 5, 120
FIRST_PRODUCTS, WEEKLY_NEW_PRODUCTS = 400, 12
DAILY_ANONYMOUS_VISITORS, DAILY_PRE_ORDERS = 10, 2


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


class Login(NamedTuple):
    day: int
    visitor: str
    customer: str


def bot_views(bot, product, day, count):
    """Returns the events of a client that loads one page every two seconds."""
    return [Event(bot, product, "view", DAY_ZERO + datetime.timedelta(days=day, seconds=2 * k)) for k in range(count)]


def id_of(customer):
    return str(1000 + customer)


class Shop:
    def __init__(self, seed):
        self.catalog, self.logins = [], []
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
        """Returns the customers' views and purchases of a day. Pre-orders are dated months or years ahead."""
        self._tastes += self._random.choices(KINDS, k=DAILY_NEW_CUSTOMERS)
        fashion = self._fashion(day)
        visitors = self._random.sample(range(len(self._tastes)), DAILY_VISITORS)
        events = [event for visitor in visitors for event in self._visit(visitor, day, fashion)]
        for index in self._random.sample(range(len(events)), DAILY_PRE_ORDERS):
            delay = datetime.timedelta(days=self._random.randint(90, 1100 if day in PAST else 180))
            events[index] = events[index]._replace(event="purchase", time=events[index].time + delay)
        return sorted(events, key=lambda event: event.time)

    def anonymous_events_of(self, day):
        """Returns the events of customers who have not logged in. Half of them do within a week; see `logins`."""
        events, fashion = [], self._fashion(day)
        for number, customer in enumerate(self._random.sample(range(len(self._tastes)), DAILY_ANONYMOUS_VISITORS)):
            visitor = str(uuid.UUID(int=self._random.getrandbits(128), version=4))
            visitor = "07" + visitor[2:] if number < 2 else visitor  # It begins like a number with a leading zero.
            events += [event._replace(customer_id=visitor) for event in self._visit(customer, day, fashion)]
            if number % 2 == 0:
                self.logins.append(Login(day + self._random.choice((0, 0, 1, 7)), visitor, id_of(customer)))
        return events

    def outmoded_products(self):
        """Returns the ids of the two products that went out of fashion first."""
        return [product.product_id for _, product in sorted(zip(self._peak_days, self.catalog, strict=True))[:2]]

    def _fashion(self, day):
        return [0.05 + math.exp(-abs(day - peak) / 7) for peak in self._peak_days]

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
                yield Event(id_of(customer), product.product_id, event, time)
