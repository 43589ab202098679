"""The shop's own record of its events, from which the test knows what models must contain and how good lists are."""
import collections

from deployment import WEIGHTS


class Ledger:
    def __init__(self, days):
        self.weights = {}  # For each customer and visitor, the summed weight of each product.
        self._days = []
        for events in days:
            self.record_day(events)

    def record_day(self, events):
        self._days.append(events)
        for event in events:
            self.weights.setdefault(event.customer_id, collections.Counter())[event.product_id] += WEIGHTS[event.event]

    def merge(self, visitor, customer):
        self.weights.setdefault(customer, collections.Counter()).update(self.weights.pop(visitor))

    def seen_by(self, customer):
        return set(self.weights.get(customer, ()))

    def bestsellers(self):
        """Ranks the products by their customers in the last seven days. Views count, because they are scored too."""
        pairs = {(event.customer_id, event.product_id) for events in self._days[-7:] for event in events}
        counts = collections.Counter(product for _, product in pairs)
        return sorted(counts, key=lambda product: (-counts[product], product))

    def discoveries(self, events):
        """Returns, for each customer, the products of these events that are new to the customer."""
        found = collections.defaultdict(set)
        for event in events:
            if event.product_id not in self.seen_by(event.customer_id):
                found[event.customer_id].add(event.product_id)
        return found

    def check(self, server):
        """Compares all histories with the server's. Weights add up, so a lost or doubled event changes a sum."""
        for customer, expected in self.weights.items():
            found = collections.Counter()
            for entry in server.ask("/history", user=customer, top=1000)["items"]:
                found[entry["item"]] += WEIGHTS[entry["type"]] if entry.get("recent") else entry["value"]
            assert found == expected, customer
