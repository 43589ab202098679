"""Clients that record their writes and reads, and the checker of such a history."""
import collections
import dataclasses
import http.client
import json
import math
import random
import time

ITEMS = 30


@dataclasses.dataclass
class Write:
    item: str
    began: float
    committed: float = math.inf  # The time of a strong acknowledgment.
    token: str = ""


@dataclasses.dataclass
class Read:
    since: float  # It must reflect what was committed before this time.
    required: str  # The item whose token it carried.
    ended: float
    counts: collections.Counter


@dataclasses.dataclass
class User:
    writes: list = dataclasses.field(default_factory=list)
    reads: list = dataclasses.field(default_factory=list)
    erasure: Write = dataclasses.field(default_factory=lambda: Write("", math.inf))


def violations(user):
    """Yields a word for each broken promise. Each write of a user has another item."""
    committed = {write.item: write.committed for write in user.writes}
    for read in sorted(user.reads, key=lambda one: one.ended):
        if any(count > 1 for count in read.counts.values()):
            yield "doubled"
        if read.counts.keys() - {write.item for write in user.writes if write.began < read.ended}:
            yield "invented"
        if user.erasure.committed < read.since and read.counts:
            yield "not erased"
        if user.erasure.began < read.ended:
            continue
        if any(when < read.since and item not in read.counts for item, when in committed.items()):
            yield "missed"
        if read.required and read.required not in read.counts:
            yield "token ignored"
        committed |= {item: min(committed.get(item, math.inf), read.ended) for item in read.counts}


class Client:
    """Sends each request to any of the ports. `sabotage` may change its path and body, to plant a bug."""

    def __init__(self, name, ports, sabotage=lambda path, body: (path, body)):
        self.name, self.ports, self.sabotage = name, ports, sabotage
        self.draw, self.users = random.Random(name), {}

    def send(self, method, path, body=None):
        """Returns None unless there is an answer."""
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
        return None if response.status == 503 else answer

    def insist(self, *request):
        deadline = time.monotonic() + 300
        while (answer := self.send(*request)) is None:
            assert time.monotonic() < deadline, request
            time.sleep(0.01)
        return answer

    def read(self, name, level, send):
        user = self.users[name]
        last = user.writes[-1]
        staleness = {"strong": 0, "max_staleness=0.02": 0.02}.get(level, math.inf)
        since = time.monotonic() - staleness
        answer = send("GET", f"/history?user={name}&top=1000&{level}{last.token if level == 'after=' else ''}")
        if answer is not None:
            counts = collections.Counter()
            for one in answer.get("items", []):
                counts[one["item"]] += one.get("value", 1)
            user.reads.append(Read(since, last.item if level == "after=" else "", time.monotonic(), counts))

    def step(self):
        name = next(reversed(self.users), None)
        if name is None or len(self.users[name].writes) == ITEMS:
            self.users[name := f"{self.name}-{len(self.users)}"] = User()
        user, is_erased = self.users[name], len(self.users) % 3 == 1
        user.writes.append(write := Write(f"i{len(user.writes)}", time.monotonic()))
        level = "eventual" if not is_erased and self.draw.random() < 0.3 else "strong"
        for _ in range(self.draw.choice((1, 1, 1, 2))):
            event = {"user": name, "item": write.item, "key": write.item}
            write.token = self.insist("POST", f"/interactions?{level}", event)["token"]
        if level == "strong":
            write.committed = time.monotonic()
        if is_erased and len(user.writes) == ITEMS:
            user.erasure.began = time.monotonic()
            self.insist("DELETE", f"/users/{name}")
            user.erasure.committed = time.monotonic()
        self.read(name, self.draw.choice(("strong", "after=", "max_staleness=0.02", "eventual")), self.send)
        self.read(self.draw.choice(list(self.users)), "strong", self.send)

    def verdict(self):
        for name in self.users:
            self.read(name, "strong", self.insist)
        return {word for user in self.users.values() for word in violations(user)}
