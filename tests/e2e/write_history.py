"""Clients that record their writes and reads, and the checker of such a history."""
import collections
import dataclasses
import http.client
import json
import math
import random
import time

ITEMS = 30
ERASURE = ""  # It takes the place of an item.


@dataclasses.dataclass
class Receipt:
    token: str
    committed: float  # The time of the acknowledgment if it was strong; otherwise infinite.


@dataclasses.dataclass
class Write:
    item: str
    began: float
    receipts: list = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class Read:
    began: float
    since: float  # It must reflect what was committed before this time.
    ended: float
    counts: collections.Counter
    required: str = ""  # The item whose token it carried.
    receipt: Receipt | None = None


@dataclasses.dataclass
class User:
    name: str
    writes: list = dataclasses.field(default_factory=list)
    reads: list = dataclasses.field(default_factory=list)
    erasure: Write = dataclasses.field(default_factory=lambda: Write(ERASURE, math.inf))
    called_lost: list = dataclasses.field(default_factory=list)  # The tokens that a server has reported as lost.


@dataclasses.dataclass
class Failover:
    """What the databases themselves say that a failover has lost. The sets hold pairs of a user and an item."""

    began: float  # The former primary was alive until then.
    settled: float  # By then, each server had read the new primary and written to it.
    sequences: dict  # The range of the lost writes of each writer.
    lost: set
    learned: set  # Those that an update may have put into the model, where they stay.
    gone: set  # Those that nobody has written again.

    def has_lost(self, token):
        writer, sequence = token.split("-")
        return int(sequence) in self.sequences.get(writer, ())


def loss_of(token, failovers):
    return next((one for one in failovers if one.has_lost(token)), None)


def promises(write, failovers):
    """Yields the periods in which the receipts of a write hold."""
    for receipt in write.receipts:
        loss = loss_of(receipt.token, failovers)
        yield receipt.committed, loss.began if loss else math.inf


def erased_periods(user, failovers):
    """A lost erasure holds again after the failover, if a server had read it."""
    for start, end in promises(user.erasure, failovers):
        yield start, end
        if end < math.inf and any(start < read.since and read.ended < end for read in user.reads):
            yield next(one.settled for one in failovers if one.began == end), math.inf


def excesses(user, read, item_losses):
    """Yields a word for each item that a read counts too often. `item_losses` has the failovers that have lost it."""
    if read.counts.keys() - {write.item for write in user.writes if write.began < read.ended}:
        yield "invented"
    for item, count in read.counts.items():
        losses = [one for one in item_losses.get(item, ()) if one.began < read.ended]
        is_gone = losses and (user.name, item) in losses[-1].gone and losses[-1].settled < read.began
        if count > (not is_gone) + sum((user.name, item) in one.learned for one in losses):
            yield "resurrected" if is_gone else "doubled"


def violations(user, failovers=()):
    """Yields a word for each broken promise. Each write of a user has another item."""
    losses = {write.item: [one for one in failovers if (user.name, write.item) in one.lost] for write in user.writes}
    periods = {(write.item, *period) for write in user.writes for period in promises(write, failovers)}
    erased, seen = list(erased_periods(user, failovers)), set()
    if any(not loss_of(token, failovers) for token in user.called_lost):
        yield "token refused"
    for read in sorted(user.reads, key=lambda one: one.ended):
        yield from excesses(user, read, losses)
        if read.counts and any(start < read.since and read.ended < end for start, end in erased):
            yield "not erased"
        # A server repeats an eventual write whose commit it could not confirm, so its token may still succeed.
        loss = read.receipt and read.receipt.committed < math.inf and loss_of(read.receipt.token, failovers)
        if loss and loss.settled < read.began:
            yield "lost token accepted"
        if user.erasure.began < read.ended:
            continue
        if any(start < read.since and read.ended < end and item not in read.counts for item, start, end in periods):
            yield "missed"
        if read.required and read.required not in read.counts:
            yield "token ignored"
        # What a read has shown is committed, until a failover loses it.
        periods |= {(item, read.ended, losses[item][0].began if losses.get(item) else math.inf)
                    for item in read.counts.keys() - seen}
        seen |= read.counts.keys()


class Client:
    """Sends each request to any of the ports. `sabotage` may change its path and body, to plant a bug."""

    def __init__(self, name, ports, sabotage=lambda path, body: (path, body)):
        self.name, self.ports, self.sabotage = name, ports, sabotage
        self.draw, self.users = random.Random(name), []

    def send(self, method, path, body=None):
        """Returns None unless there is an answer. The refusal of a lost token is one."""
        path, body = self.sabotage(path, body)
        connection = http.client.HTTPConnection("127.0.0.1", self.draw.choice(self.ports), timeout=60)
        try:
            connection.request(method, path, body and json.dumps(body).encode())
            response = connection.getresponse()
            answer = json.load(response)
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()
        assert response.status in (200, 202, 404, 503), answer
        return None if response.status == 503 and answer["error"]["code"] != "lost" else answer

    def insist(self, *request):
        deadline = time.monotonic() + 300
        while (answer := self.send(*request)) is None:
            assert time.monotonic() < deadline, request
            time.sleep(0.01)
        return answer

    def read(self, user, level, send, write=None):
        """The level "after=" takes the last token of `write`."""
        receipt = write.receipts[-1] if level == "after=" else None
        began = time.monotonic()
        since = began - {"strong": 0, "max_staleness=0.02": 0.02}.get(level, math.inf)
        answer = send("GET", f"/history?user={user.name}&top=1000&{level}{receipt.token if receipt else ''}")
        if answer is None:
            return
        if answer.get("error", {}).get("code") == "lost":
            user.called_lost.append(receipt.token)
            return
        counts = collections.Counter()
        for one in answer.get("items", []):
            counts[one["item"]] += one.get("value", 1)
        user.reads.append(Read(began, since, time.monotonic(), counts, write.item if receipt else "", receipt))

    def write(self, write, level, *request):
        token = self.insist(*request)["token"]
        write.receipts.append(Receipt(token, time.monotonic() if level == "strong" else math.inf))

    def step(self):
        if not self.users or len(self.users[-1].writes) == ITEMS:
            self.users.append(User(f"{self.name}-{len(self.users)}"))
        user, is_erased = self.users[-1], len(self.users) % 3 == 1
        user.writes.append(write := Write(f"i{len(user.writes)}", time.monotonic()))
        level = "eventual" if not is_erased and self.draw.random() < 0.3 else "strong"
        event = {"user": user.name, "item": write.item, "key": write.item}
        for _ in range(self.draw.choice((1, 1, 1, 2))):
            self.write(write, level, "POST", f"/interactions?{level}", event)
        if is_erased and len(user.writes) == ITEMS:
            user.erasure.began = time.monotonic()
            self.write(user.erasure, "strong", "DELETE", f"/users/{user.name}")
            self.read(user, "strong", self.send)
        self.read(user, self.draw.choice(("strong", "after=", "max_staleness=0.02", "eventual")), self.send, write)
        self.read(self.draw.choice(self.users), "strong", self.send)
        # A failover may have lost a recent write.
        earlier = self.draw.choice(self.users[-2:])
        if (write := self.draw.choice(earlier.writes)).receipts[-1].committed < math.inf:
            self.read(earlier, "after=", self.send, write)

    def verdict(self, failovers=()):
        """Reads each user once more, also with each lost token and the last surviving one. Counts the violations."""
        for user in self.users:
            self.read(user, "strong", self.insist)
            strong = [write for write in user.writes if write.receipts[-1].committed < math.inf]
            lost = [write for write in strong if loss_of(write.receipts[-1].token, failovers)]
            for write in lost + [write for write in strong if write not in lost][-1:]:
                self.read(user, "after=", self.send if write in lost else self.insist, write)
        return collections.Counter(word for user in self.users for word in violations(user, failovers))
