"""Interactions and features in which everyone belongs to one of some groups."""
import random

GROUPS, USERS, WARM, ITEMS = 12, 1200, 480, 600


def group_of(name):
    return int(name[1:]) % GROUPS


def write_catalog(folder):
    """The items from WARM on are cold, and so are 60 more users. Ratings are high within a user's group."""
    draw = random.Random(5)
    files = {"train.csv": ["user,item"], "warm.csv": ["user,item"], "cold.csv": ["user,item"],
             "ratings.csv": ["user,item,rating"], "items.csv": ["item,title,genre,price,tags"],
             "users.csv": ["user,city,age"]}
    for user in range(USERS):
        own = draw.sample(range(user % GROUPS, WARM, GROUPS), 10)
        files["train.csv"] += [f"u{user},i{item}" for item in own[1:]]
        files["warm.csv"].append(f"u{user},i{own[0]}")
        files["cold.csv"].append(f"u{user},i{draw.randrange(WARM + user % GROUPS, ITEMS, GROUPS)}")
        files["ratings.csv"] += [f"u{user},i{item},{2 + 2 * (item in own) + item % 2 + draw.gauss(0, 0.2):.2f}"
                                 for item in sorted({*own, *(k for k in draw.sample(range(WARM), 12)
                                                             if (k - user) % GROUPS)})]
    for item in range(ITEMS):
        tags = "|".join(f"t{draw.randrange(item % GROUPS, 120, GROUPS)}" for _ in range(3))
        price = "" if item % 7 == 0 else f"{draw.uniform(1, 90):.2f}"
        files["items.csv"].append(f'i{item},"The story of {item}",g{item % GROUPS},{price},{tags}')
    files["users.csv"] += [f"u{user},c{user % GROUPS},{draw.randrange(18, 80)}" for user in range(USERS + 60)]
    for name, lines in files.items():
        (folder / name).write_text("\n".join(lines) + "\n")
