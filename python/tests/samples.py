"""Interactions with a known structure, for several test files."""
import numpy as np
import pandas as pd

GROUPS = 5


def tastes(users=400, items=100, per_user=10, seed=1):
    """User u and item i belong to the groups u % GROUPS and i % GROUPS. Users meet only items of their own group."""
    random = np.random.default_rng(seed)
    rows = [(f"u{user}", f"i{item * GROUPS + user % GROUPS}") for user in range(users)
            for item in random.choice(items // GROUPS, per_user, replace=False)]
    frame = pd.DataFrame(rows, columns=["user", "item"])
    return frame.assign(time=1_700_000_000 + random.permutation(len(frame)))


def stars(users=300, items=80, seed=1):
    """Ratings with strong biases, and integer ids."""
    random = np.random.default_rng(seed)
    scores = (3 + random.normal(0, 0.5, (users, 1)) + random.normal(0, 0.8, items)
              + random.normal(0, 0.5, (users, 3)) @ random.normal(0, 0.5, (3, items)))
    user, item = np.nonzero(random.random(scores.shape) < 0.4)
    return pd.DataFrame({"user": user, "item": item, "rating": scores[user, item].astype(np.float32)})


def group_of(name):
    return int(name[1:]) % GROUPS
