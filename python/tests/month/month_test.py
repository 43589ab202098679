"""A shop's month with default settings, in which the features must work together. `pytest -s` shows the figures."""
import json
import random

import pandas as pd
from deployment import CANDIDATE, CATALOG, MODEL, STORE, Bucket, Server, Training, concerto, steady_traffic
from ledger import Ledger
from shop import MONTH, PAST, Shop

# The manual recommends a condition on a baseline, one on the size of the data, and a fixed threshold.
NOT_SHRUNK, NOT_CORRUPT = "entries >= 0.9 * previous", "ndcg@20 > 0.1"
GATE = "output.publish_if=" + json.dumps(["ndcg@20 > recent_popularity", NOT_SHRUNK, NOT_CORRUPT])


def test_a_month(object_store, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shop, bucket, past = Shop(seed=1), Bucket(), []
    for day in PAST:
        shop.launch_products(day)
        past += shop.events_of(day)
    bucket.export_catalog(shop.catalog)
    bucket.export_log(past)
    pass_gate()
    train("first", killed_rank=1, moment="epoch")

    with (Server("--event-store", STORE, "--catalog", CATALOG) as server, Server() as plain_server,
          steady_traffic(server, past[0].customer_id) as answers):
        month = Month(shop, bucket, Ledger(past), server, plain_server)
        month.live_until(7)

        # The export goes wrong twice. The gate rejects both models, and the shop keeps updating the one it has.
        bucket.export_log(with_mixed_up_customers(past))
        fail_gate(NOT_CORRUPT)
        bucket.export_log(past[len(past) // 2:])
        fail_gate(NOT_SHRUNK)
        bucket.export_log(past)
        month.live_until(10)

        # A customer is erased. Two days later, the shop goes back to a version that still has that customer.
        customer = month.erase_a_regular(past)
        month.live_until(12)
        month.roll_back("day-11")
        month.roll_back("day-10")
        assert plain_server.ask("/history", user=customer)["count"] > 0
        month.live_until(14)

        # The log on S3 also still has the customer.
        month.retrain("second", killed_rank=0, moment="epoch")
        month.live_until(21)
        month.retrain("third", killed_rank=0, moment="upload")
        month.live_until(MONTH[-1])

    recalls = pd.DataFrame(month.recalls)
    weeks = recalls.groupby("week").mean()
    weeks["error of the lead"] = (recalls["served"] - recalls["bestsellers"]).groupby(recalls["week"]).sem()
    print(f"\nRecall@10 of {len(recalls)} visits:\n{weeks.round(3)}\n{len(month.posted)} events were posted, and "
          f"{len(set(answers))} versions answered {len(answers)} requests in the background.")
    assert list(weeks.index) == [1, 2, 3, 4]
    assert all(weeks["served"] > weeks["bestsellers"] + 2 * weeks["error of the lead"])
    assert all((weeks["served"] > weeks["first model"]).loc[2:]), "the models do not follow the changing tastes"
    assert len(set(answers)) > 1


def try_candidate(status):
    with Training("--split", "7d", "--set", GATE, "--out", CANDIDATE) as job:
        return job.finish(status)


def pass_gate():
    assert try_candidate(status=0)["final"]["published"]


def fail_gate(condition):
    before = concerto("inspect", CANDIDATE, "--json")
    report = try_candidate(status=3)
    assert condition in [judged["condition"] for judged in report["final"]["conditions"] if not judged["holds"]]
    assert concerto("inspect", CANDIDATE, "--json") == before


def train(version, killed_rank, moment, meanwhile=lambda: None):
    """Trains on all data and publishes the model, although a worker is killed."""
    with Training("--set", f"output.tag={version}", "--out", MODEL) as job:
        job.kill_worker(killed_rank, moment)
        meanwhile()
        report = job.finish()
    assert [change["rank"] for change in report["membership"]["changes"] if change["change"] == "lost"] == [killed_rank]
    assert report["final"]["published"]
    assert report["choices"]


def with_mixed_up_customers(events):
    others = random.Random(0).sample(events, len(events))
    return [event._replace(customer_id=other.customer_id) for event, other in zip(events, others, strict=True)]


class Month:
    """The shop's routines. Customers use `server`. `plain_server` has no event store, so it shows the model alone."""

    def __init__(self, shop, bucket, ledger, server, plain_server):
        self.shop, self.bucket, self.ledger = shop, bucket, ledger
        self.server, self.plain_server = server, plain_server
        self.day, self.recalls, self.posted, self.erased = 0, [], [], set()
        self.expect_version("first")
        self.check_contents(plain_server)

    def live_until(self, last_day):
        while self.day < last_day:
            self.post(self.begin_day())
            self.update()

    def retrain(self, version, killed_rank, moment):
        """Lives through a day whose clicks arrive after a job has read the store, and before it publishes."""
        events = self.begin_day()
        pass_gate()
        train(version, killed_rank, moment, meanwhile=lambda: self.post(events))
        self.expect_version(version)
        self.check_erasures(self.plain_server)
        self.check_contents(self.server)
        self.update()

    def roll_back(self, version):
        concerto("versions", MODEL, "back")
        self.expect_version(version)
        self.check_contents(self.server)

    def erase_a_regular(self, past):
        """Erases a customer who is both in the log and in the event store, and who does not come back."""
        customer = max({event.customer_id for event in past} & {event.customer_id for event in self.posted})
        assert self.server.ask(f"/users/{customer}", method="DELETE")["was_known"]
        self.erased.add(customer)
        del self.ledger.weights[customer]
        self.check_contents(self.server)
        return customer

    def begin_day(self):
        """Scores the morning's lists against the day's events, and returns those events, which are not yet posted."""
        self.day += 1
        if products := self.shop.launch_products(self.day):
            self.add_products([product.product_id for product in products])
        events = [event for event in self.shop.events_of(self.day) if event.customer_id not in self.erased]
        wanted, bestsellers = self.ledger.discoveries(events), self.ledger.bestsellers()
        served = self.lists(users=list(wanted))
        outdated = self.lists(level="at=first", batch=[
            {"user": customer, "exclude": sorted(self.ledger.seen_by(customer))} for customer in wanted])
        for customer, products in wanted.items():
            seen = self.ledger.seen_by(customer)
            assert len(served[customer] - seen) == 10
            lists = {"served": served[customer], "first model": outdated[customer],
                     "bestsellers": [product for product in bestsellers if product not in seen][:10]}
            recalls = {name: len(products.intersection(listed)) / len(products) for name, listed in lists.items()}
            self.recalls.append({"week": (self.day + 6) // 7, **recalls})
        return events

    def lists(self, **parameters):
        results = self.server.ask("/recommend", fallback="popular", **parameters)["results"]
        return {result["user"]: {entry["item"] for entry in result["items"]} for result in results}

    def add_products(self, ids):
        self.bucket.export_catalog(self.shop.catalog)
        self.server.reload_catalog()
        concerto("add", MODEL, "--item-features", CATALOG, "--tag", f"catalog-{self.day}")
        self.expect_version(f"catalog-{self.day}")
        customer = min(self.ledger.weights)
        assert self.lists(users=[customer], allow=ids, top=len(ids)) == {customer: set(ids)}

    def post(self, events):
        """Posts the events, and then some of them again, as a client does that has missed the response."""
        batch = [{"user": event.customer_id, "item": event.product_id, "type": event.event,
                  "time": event.time.isoformat(), "key": f"{self.day}-{number}"} for number, event in enumerate(events)]
        assert self.server.ask("/interactions", events=batch)["recorded"] == len(events)
        assert self.server.ask("/interactions", events=batch[-20:])["duplicates"] == 20
        self.ledger.record(events)
        self.posted += events

    def update(self):
        concerto("update", MODEL, "--event-store", STORE, "--out", MODEL, "--tag", f"day-{self.day}")
        self.expect_version(f"day-{self.day}")
        self.check_contents(self.plain_server)
        self.check_erasures(self.server)

    def expect_version(self, version):
        """A strong read waits until the server has loaded the current version."""
        for server in (self.server, self.plain_server):
            assert server.ask("/recommend", user="guest", fallback="popular", level="strong")["version"] == version

    def check_contents(self, server):
        self.ledger.check(server)
        self.check_erasures(server)

    def check_erasures(self, server):
        for customer in self.erased:
            server.ask("/recommend", user=customer, status=404)
            server.ask("/history", user=customer, status=404)
            audience = server.ask("/audience", item="p0", top=10_000, include_seen=True)["users"]
            assert customer not in [entry["user"] for entry in audience]
