"""Turns generated pairs into the files of a shop: a log in time order with text ids, a test set and a catalog."""
import pathlib
import random

DAYS = 90
FIRST_SECOND = 1_767_225_600
MEAN_AGE_IN_DAYS = 20


def write_shop(generated: pathlib.Path, folder: pathlib.Path, items: int) -> None:
    """Writes train.csv, test.csv and items.csv. Each item sells most after its own launch day, so there is a trend."""
    draw = random.Random(1)
    launches = [draw.randrange(DAYS) for _ in range(items)]
    hours: list[list[str]] = [[] for _ in range(24 * DAYS)]
    with open(generated / "train.txt") as pairs:
        for pair in pairs:
            user, item = pair.split()
            day = launches[int(item)] + draw.expovariate(1 / MEAN_AGE_IN_DAYS)
            hours[int(24 * day) % len(hours)].append(f"user-{user},item-{item}")
    with open(folder / "train.csv", "w") as log:
        log.write("user,item,timestamp\n")
        for hour, lines in enumerate(hours):
            draw.shuffle(lines)
            start = FIRST_SECOND + 3600 * hour
            log.writelines(f"{line},{start + 3600 * k // len(lines)}\n" for k, line in enumerate(lines))
    with open(generated / "test.txt") as pairs, open(folder / "test.csv", "w") as test:
        test.write("user,item\n")
        test.writelines("user-{},item-{}\n".format(*pair.split()) for pair in pairs)
    with open(folder / "items.csv", "w") as catalog:
        catalog.write("item,category,brand,price\n")
        for number in range(items + items // 50):  # The last items have not been sold yet.
            price = draw.lognormvariate(3, 1)
            catalog.write(f"item-{number},category-{draw.randrange(200)},brand-{draw.randrange(2000)},{price:.2f}\n")
