"""The data that releases were tried with: pure functions, whole numbers only.

What a release was made from never changes; a later one may add forms of its own.
"""
import functools
import pathlib

USERS = 96
ITEMS = 40


@functools.cache
def entries(held_out: bool) -> list[tuple[int, int, float]]:
    """(user, item, value from 1 to 5) of a planted pattern with noise; a seventh is held out, some of a user that is
    in no other part."""
    found = []
    state = 1
    for user in range(USERS + 1):
        for item in range(ITEMS):
            state = (state * 6364136223846793005 + 1442695040888963407) % (1 << 64)
            draw = state >> 40
            if draw % 5 > 1 or (draw // 5 % 7 == 0 or user == USERS) != held_out:
                continue
            taste = (user * 37 % 19 - 9) * (item * 11 % 13 - 6) + (user * 5 % 7 - 3) * (item * 3 % 11 - 5) * 3
            value = 6 + taste // 14 + draw // 35 % 3
            found.append((user, item, min(max(value, 2), 10) / 2))
    return found


def user_name(user: int) -> str:
    return "m\u00fcller, anna" if user == 7 else f"user-{user * 7919 % 1000:03}"


def item_name(item: int) -> str:
    return f"{item:02} o'clock"


def lines(form: str, part: str) -> str:
    """Text of one of the files below; the part "few" is of some users of "test"."""
    chosen = [entry for entry in entries(part != "train") if part != "few" or entry[0] in (3, 7, 8, USERS)]
    if form == "named":  # tabs between ids that have spaces and commas
        return "".join(f"{user_name(user)}\t{item_name(item)}\t{value}\n" for user, item, value in chosen)
    if form == "numbers":  # whole numbers that do not count from 0, a header
        rows = [f"{1000 + 7 * user},{500 + 3 * item},{value},{10 * item + user}\n" for user, item, value in chosen]
        return "".join(["userId,movieId,rating,timestamp\n", *rows])
    if form == "clicks":  # no values
        return "".join(f"{user} {item}\n" for user, item, value in chosen if value >= 3)
    if form == "repeated":  # one pair in four twice, with another value first
        return "".join(f"{user} {item} 1\n" * ((user + item) % 4 == 0) + f"{user} {item} {value}\n"
                       for user, item, value in chosen)
    assert form == "plain"
    return "".join(f"{user} {item} {value}\n" for user, item, value in chosen)


def item_features(items: range) -> str:
    """A table with a category, a number and a list."""
    return "item,genre,price,tags\n" + "".join(
        f"{item},g{item * 11 % 13 // 4},{item * 3 % 11}.5,t{item % 3}|t{3 + item % 4}\n" for item in items)


def user_features(users: range) -> str:
    return "user,country,age\n" + "".join(f"{user},c{user * 37 % 19 // 5},{20 + user * 5 % 47}\n" for user in users)


def write(folder: pathlib.Path) -> None:
    """Writes FORM-PART.txt of every form and part, the features, and numbers that are ids of both users and items."""
    folder.mkdir()
    (folder / "some-ids.txt").write_text("".join(f"{number}\n" for number in range(1, ITEMS, 4)), encoding="ascii")
    for name, text in (("items", item_features(range(ITEMS + 4))), ("new-items", item_features(range(50, 53))),
                       ("users", user_features(range(USERS + 6))), ("new-users", user_features(range(200, 203)))):
        (folder / f"{name}.csv").write_text(text, encoding="ascii")
    for form in ("named", "numbers", "clicks", "repeated", "plain"):
        for part in ("train", "test", "few"):
            (folder / f"{form}-{part}.txt").write_text(lines(form, part), encoding="utf-8")
