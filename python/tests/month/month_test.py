"""A shop's month on a follower and a server, whose features must work together. `pytest -s` shows the figures."""
import collections
import datetime
import json
import random
import re

import pandas as pd
from deployment import (
    ARCHIVE,
    CANDIDATE,
    CATALOG,
    MODEL,
    STORE,
    Bucket,
    Follower,
    Server,
    concerto,
    steady_traffic,
    versions,
)
from ledger import Ledger
from shop import MONTH, PAST, Shop, bot_views

# Two of the follower's reasons to keep the model. The threshold is half of the previous candidate's NDCG.
SHRUNK, CORRUPT = r"the input has shrunk", r"ndcg@20 > 0\.\d+ is not satisfied"


def test_a_month(object_store, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TMPDIR", str(tmp_path))  # The follower's lock must not be shared with another run of this test.
    shop, bucket, days = Shop(seed=1), Bucket(), []
    for day in PAST:
        shop.launch_products(day)
        days.append(shop.events_of(day))
    past, ledger = [event for events in days for event in events], Ledger(days)
    bot = bot_views("999", shop.outmoded_products()[0], day=-3, count=20_000)
    bucket.export_catalog(shop.catalog)
    bucket.export_log(past + bot)

    with Follower(bucket) as follower:
        first = train(follower, killed_rank=1, moment="epoch")
        with (Server("--event-store", STORE, "--catalog", CATALOG) as server, Server() as plain_server,
              steady_traffic(server, past[0].customer_id) as answers):
            month = Month(shop, bucket, ledger, follower, server, plain_server)
            month.live_until(7)

            # The export goes wrong twice. The gate rejects both models, and the follower keeps updating the old one.
            month.fail_gate(with_mixed_up_customers(past) + bot, CORRUPT)
            month.fail_gate(past[len(past) // 2:] + bot, SHRUNK)
            bucket.export_log(past + bot)
            month.live_until(10)

            # A customer is erased. The shop goes back to versions that still have that customer, then and two days on.
            before = plain_server.version()
            month.erase_a_regular(past)
            month.roll_back(before, "back")
            month.live_until(12)
            month.roll_back(first, "use", first)
            month.live_until(14)

            # The log on S3 also still has the customer.
            month.retrain(killed_rank=0, moment="epoch")
            month.live_until(17)
            month.suffer_a_bot(views=30_000)
            month.live_until(21)
            month.retrain(killed_rank=0, moment="upload")

            # Once the first version is removed, the events that the others have learned move to the archive.
            follower.wait_for(lambda: bucket.files(ARCHIVE))
            assert first not in versions()
            month.live_until(MONTH[-1] - 1)
            month.retrain(killed_rank=1, moment="upload")
            month.expire_visitors(past)

    recalls = pd.DataFrame(month.recalls)
    weeks = recalls.groupby("week").mean()
    weeks["error of the lead"] = (recalls["served"] - recalls["bestsellers"]).groupby(recalls["week"]).sem()
    print(f"\nRecall@10 of {len(recalls)} visits:\n{weeks.round(3)}\n{len(month.posted)} events were posted, and "
          f"{len(set(answers))} versions answered {len(answers)} requests in the background.\n"
          f"{len(month.merged)} visitors were merged. A bot's product was in at most {max(month.bot_shares):.1%} of "
          "the lists.")
    assert list(weeks.index) == [1, 2, 3, 4]
    assert all(weeks["served"] > weeks["bestsellers"] + 2 * weeks["error of the lead"])
    for lists in ("served", "model alone"):
        assert all((weeks[lists] > weeks["first model"]).loc[2:]), "the models do not follow the changing tastes"
    assert len(set(answers)) > 1


def train(follower, killed_rank, moment, meanwhile=lambda: None):
    """Waits until the follower has trained on all data, although a worker is killed. Returns the new version."""
    follower.kill_worker(killed_rank, moment)
    meanwhile()
    report = follower.finish_training()
    assert [change["rank"] for change in report["membership"]["changes"] if change["change"] == "lost"] == [killed_rank]
    assert report["final"]["published"]
    assert report["choices"]
    return max(version for version in versions() if version.startswith("train-"))


def with_mixed_up_customers(events):
    others = random.Random(0).sample(events, len(events))
    return [event._replace(customer_id=other.customer_id) for event, other in zip(events, others, strict=True)]


def body_of(event):
    return {"user": event.customer_id, "item": event.product_id, "type": event.event, "time": event.time.isoformat()}


def lists_of(server, **parameters):
    results = server.ask("/recommend", fallback="popular", **parameters)["results"]
    return {result["user"]: [entry["item"] for entry in result["items"]] for result in results}


def users_of(server):
    return {entry["user"] for entry in server.ask("/audience", item="p0", top=10_000, include_seen=True)["users"]}


def check_unknown(server, users):
    for user in users:
        server.ask("/recommend", user=user, status=404)
        server.ask("/history", user=user, status=404)
    assert not users & users_of(server)


class Month:
    """The shop's routines. Customers use `server`. `plain_server` has no event store, so it shows the model alone."""

    def __init__(self, shop, bucket, ledger, follower, server, plain_server):
        self.shop, self.bucket, self.ledger, self.follower = shop, bucket, ledger, follower
        self.server, self.plain_server = server, plain_server
        self.day, self.recalls, self.posted, self.erased, self.merged = 0, [], [], set(), {}
        self.bots, self.bot_shares, self.rejections = ["999"], [], 0
        self.check_contents(plain_server)
        # The follower will remove the first version, so its lists are saved, with room for what customers see later.
        self.first_lists = lists_of(plain_server, users=[*ledger.weights, "guest"], top=100)

    def live_until(self, last_day):
        while self.day < last_day:
            self.post(self.begin_day())
            self.await_update()

    def stop_follower(self):
        self.follower.stop(self.rejections)
        self.rejections = 0

    def fail_gate(self, log, reason):
        def standing():  # The candidate may still lose the visitors who have logged in.
            return concerto("inspect", MODEL, "--json"), json.loads(concerto("inspect", CANDIDATE, "--json"))["metrics"]

        before = standing()
        self.stop_follower()
        self.bucket.export_log(log)
        self.follower.begin_test()
        assert not self.follower.await_verdict()
        self.rejections = 1
        assert re.search(reason, self.follower.said())
        assert standing() == before

    def retrain(self, killed_rank, moment):
        """Lives through a day whose clicks arrive, and are learned, after a job has read the store."""
        def meanwhile():
            self.post(events)
            self.await_update()

        events = self.begin_day()
        self.stop_follower()
        self.follower.begin_test()
        version = train(self.follower, killed_rank, moment, meanwhile)
        self.check_contents(self.server)
        # The follower may have updated the new version already, so it gets servers of its own.
        with Server("--event-store", STORE, model=f"{MODEL}@{version}") as server:
            assert server.metric("events_behind") > len(events)
            self.check_contents(server)
        with Server(model=f"{MODEL}@{version}") as server:
            check_unknown(server, self.erased)
        self.await_update()

    def roll_back(self, version, *action):
        """The follower is stopped meanwhile, because it would update the older version before it can be checked."""
        self.stop_follower()
        concerto("versions", MODEL, *action)
        assert self.server.version() == self.plain_server.version() == version
        assert all(self.plain_server.ask("/history", user=customer)["count"] > 0 for customer in self.erased)
        self.check_contents(self.server)
        self.follower.start()
        self.await_update()

    def erase_a_regular(self, past):
        """Erases a customer who is in the log, has posted events and has logged in, and who does not come back."""
        customer = max({event.customer_id for event in past} & {event.customer_id for event in self.posted}
                       & set(self.merged.values()))
        assert self.server.ask(f"/users/{customer}", method="DELETE")["was_known"]
        self.erased.add(customer)
        del self.ledger.weights[customer]
        self.check_contents(self.server)
        self.await_update()

    def suffer_a_bot(self, views):
        product = self.shop.outmoded_products()[1]
        events = [body_of(event) for event in bot_views("bot", product, self.day, views)]
        for start in range(0, views, 5000):
            assert self.server.ask("/interactions", events=events[start:start + 5000])["recorded"] == 5000
        self.bots.append("bot")
        self.await_update()

    def expire_visitors(self, past):
        """Everybody has been idle for long enough. Only the customers in the log and those who have logged in stay."""
        idle = {*self.ledger.weights, "bot"} - {event.customer_id for event in past} - set(self.merged.values())
        assert any(user.startswith("07") for user in idle)
        self.stop_follower()
        self.follower.start("--keep-visitors", "1s")
        self.follower.wait_for(lambda: self.plain_server.version() and not idle & users_of(self.plain_server))
        self.ledger.weights = {user: weights for user, weights in self.ledger.weights.items() if user not in idle}
        self.check_contents(self.plain_server)
        self.check_contents(self.server)
        self.stop_follower()

    def begin_day(self):
        """Scores the morning's lists against the day's events, and returns those events, which are not yet posted."""
        self.day += 1
        if products := self.shop.launch_products(self.day):
            self.add_products([product.product_id for product in products])
        events = [event for event in self.shop.events_of(self.day) if event.customer_id not in self.erased]
        wanted, bestsellers = self.ledger.discoveries(events), self.ledger.bestsellers()
        served, alone = (lists_of(server, users=list(wanted)) for server in (self.server, self.plain_server))
        for customer, products in wanted.items():
            seen = self.ledger.seen_by(customer)
            assert len(set(served[customer]) - seen) == 10
            outdated = self.first_lists.get(customer, self.first_lists["guest"])
            lists = {"served": served[customer], "model alone": alone[customer],
                     "first model": [product for product in outdated if product not in seen][:10],
                     "bestsellers": [product for product in bestsellers if product not in seen][:10]}
            recalls = {name: len(products.intersection(listed)) / len(products) for name, listed in lists.items()}
            self.recalls.append({"week": (self.day + 6) // 7, **recalls})
        return events + self.shop.anonymous_events_of(self.day)

    def add_products(self, ids):
        before = self.server.version()
        self.bucket.export_catalog(self.shop.catalog)
        self.follower.wait_for(lambda: self.server.version() != before)
        customer = min(self.ledger.weights)
        assert set(lists_of(self.server, users=[customer], allow=ids, top=len(ids))[customer]) == set(ids)

    def post(self, events):
        """Posts the events, and then some of them again, as a client does that has missed the response."""
        batch = [{**body_of(event), "key": f"{self.day}-{number}"} for number, event in enumerate(events)]
        too_early = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=2)
        self.server.ask("/interactions", events=[*batch, body_of(events[0]._replace(time=too_early))], status=422)
        assert self.server.ask("/interactions", events=batch)["recorded"] == len(events)
        assert self.server.ask("/interactions", events=batch[-20:])["duplicates"] == 20
        self.ledger.record_day(events)
        self.posted += events
        for day, visitor, customer in self.shop.logins:
            if day == self.day and customer not in self.erased:
                assert self.server.ask("/merge", visitor=visitor, user=customer)["moved"] > 0
                self.ledger.merge(visitor, customer)
                self.merged[visitor] = customer

    def await_update(self):
        self.follower.wait_for(lambda: self.server.version() and self.server.metric("events_behind") == 0)
        assert self.plain_server.version() == self.server.version()
        assert self.server.metric("events_skipped") == 0
        self.check_contents(self.plain_server)
        check_unknown(self.server, {*self.erased, *self.merged})
        self.check_bots()

    def check_contents(self, server):
        self.ledger.check(server)
        check_unknown(server, {*self.erased, *self.merged})

    def check_bots(self):
        """A few real views put an outmoded product in up to 3 % of the lists, and a bot must not do much more."""
        lists = lists_of(self.plain_server, users=list(self.ledger.weights)).values()
        counts = collections.Counter(product for products in lists for product in products)
        self.bot_shares.append(max(counts[product] for product in self.shop.outmoded_products()) / len(lists))
        assert self.bot_shares[-1] < 0.06, self.bot_shares
        for bot in self.bots:
            (views,) = self.plain_server.ask("/history", user=bot)["items"]
            assert views["value"] < 1000, "the bot's weight is not capped"
