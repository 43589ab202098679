"""The command, Python, the C++ library and the server give the same lists, metrics and warnings.

The server neither trains nor evaluates, so it serves the command's model and answers the questions about lists.
"""
import contextlib
import http.client
import json
import os
import pathlib
import re
import subprocess
import urllib.parse
import warnings

import numpy as np
import pandas as pd
import pytest
from concerto_mf import ConcertoWarning, Factorization

PROGRAM = pathlib.Path(os.environ.get("CONCERTO_PROGRAM", "absent"))
LIBRARY = PROGRAM.with_name("library_front_end")
pytestmark = pytest.mark.skipif(not LIBRARY.exists(), reason="needs the programs that scripts/test builds")

USERS = ["u0", "u1", "u17", "u119"]
METRICS = ["recall@5", "ndcg@5", "map@5", "mrr@5"]
RULES = {"catalog": "catalog.csv", "cap": {"category": 2}, "offset": 1, "exclude_items": ["i4", "i5"],
         "where": {"price": {">=": ["5"], "<": ["50.5"]}, "category": {"=": ["Shop > K0", "K1", "Shop > K22"]},
                   "brand": {"!=": ["b3"]}}}
QUESTIONS = {
    "plain": {"users": USERS, "top": 5},
    "all items": {"users": USERS[:1], "top": 500},
    "with seen items": {"users": USERS, "top": 5, "include_seen": True},
    "more exclusions": {"users": USERS, "top": 5, "exclude": "exclude.csv"},
    "only the exclusions": {"users": USERS, "top": 5, "exclude": "exclude.csv", "include_seen": True},
    "some items": {"users": USERS, "top": 4, "allow": ["i1", "i2", "i3", "i20", "i21", "i40"]},
    "frequent items": {"users": USERS, "top": 5, "min_count": 20},
    "fallback": {"users": ["u1", "critic", "stranger"], "top": 5, "fallback": True, "exclude": "exclude.csv"},
    "new users": {"history": "history.csv", "top": 5},
    "similar": {"similar": "i3", "top": 5},
    "evaluation": {"test": "test.csv", "metrics": METRICS},
    "evaluation on training data": {"test": "leaked.csv", "metrics": METRICS},
    "evaluation with new users": {"test": "later.csv", "metrics": METRICS, "history": "history.csv"},
    "rules in an evaluation with new users": {"test": "later.csv", "metrics": METRICS, "history": "history.csv",
                                              "offset": 1, "exclude_items": ["i4"]},
    "similar for a new user": {"similar": "i3", "user": "new u0", "top": 30, "history": "history.csv"},
    "recent items": {"users": ["u0"], "top": 5, "recent": "recent.csv", "offset": 2},
    "similar for a user": {"similar": "i3", "user": "u0", "top": 5, "exclude": "exclude.csv", "recent": "recent.csv"},
    "similar to an unknown item": {"similar": "new", "top": 5, "fallback": True, "min_count": 20, "offset": 2},
    "rules": {"users": ["u1", "stranger"], "top": 5, "fallback": True, **RULES},
    "rules for new users": {"history": "history.csv", "top": 5, **RULES},
    "rules for similar items": {"similar": "i3", "top": 5, **RULES},
    "rules in an evaluation": {"test": "test.csv", "metrics": METRICS, "recent": "recent.csv", **RULES},
    "only the catalog": {"users": USERS[:1], "top": 500, "catalog": "catalog.csv"},
}
IMPLICIT = {"model.objective": "implicit"}
# The settings, extra lines of data, and a part of each warning that training must give.
MODELS = {
    "ratings": ({"model.objective": "explicit"}, [], []),
    "one wild rating": ({"model.objective": "explicit", "model.regularization": 0.3}, [("u5", "i59", 9999, 0)],
                        ["9999 of user u5 and item i59"]),
    "liked items": ({**IMPLICIT, "data.min_value": 3, "data.split.test": 0.2, "data.split.by": "time"}, [], []),
    "user features": ({**IMPLICIT, "data.user_features": "users.csv"}, [], []),
    "confidences": ({**IMPLICIT, "model.alpha": 2}, [], []),
    "softmax": ({**IMPLICIT, "model.loss": "softmax", "model.values": "weight"}, [], []),
    "refit": ({**IMPLICIT, "data.validation": 0.2, "solver.stop_after": 2, "solver.refit": True, "solver.slice": 2},
              [("u5", "i59", 0, 0)], ["solver.slice has no effect"]),
    "one future date": ({**IMPLICIT, "model.half_life": "30 days"}, [("u5", "i59", 5, 3 * 10**8)], ["timestamp 2033"]),
}


def write_data(more):
    draw = np.random.default_rng(1)
    lines = [(f"u{user}", f"i{item}", int(draw.integers(3, 6) if item % 3 == user % 3 else draw.integers(1, 4)),
              int(draw.integers(10**7)))
             for user in range(120) for item in range(58) if draw.random() < (0.7 if item % 3 == user % 3 else 0.08)]
    lines += [("critic", f"i{item}", 1, 0) for item in range(0, 58, 2)]
    lines += [("u2", "gem", 5, 0), ("u3", "gem", 5, 0), *more]
    frame = pd.DataFrame(lines, columns=["user", "item", "rating", "timestamp"])
    frame["timestamp"] += 1_700_000_000
    is_test = (frame.index % 7 == 0) & (frame.index < len(frame) - 40)
    frame[~is_test].to_csv("train.csv", index=False)
    pd.concat([frame[is_test], frame[:1].assign(user="stranger")]).to_csv("test.csv", index=False)
    frame[:900].to_csv("leaked.csv", index=False)
    history = frame[frame.user.isin(["u0", "u1"])].groupby("user").head(8)
    history.assign(user="new " + history.user).drop(columns="timestamp").to_csv("history.csv", index=False)
    rest = frame[frame.user.isin(["u0", "u1"])].drop(history.index)
    pd.concat([frame[is_test], rest.assign(user="new " + rest.user)]).to_csv("later.csv", index=False)
    pd.DataFrame([(user, f"k{number % 3}") for number, user in enumerate([*frame.user.unique()[:120], "new u0"])],
                 columns=["user", "kind"]).to_csv("users.csv", index=False)
    pd.DataFrame({"user": "u0", "item": ["i6", "i7"], "rating": 5}).to_csv("recent.csv", index=False)
    pd.DataFrame([(f"i{item}", f"Shop > K{item % 3} > S{item % 4}", f"{item}.50", f"b{item % 5}")
                  for item in range(60)],
                 columns=["item", "category", "price", "brand"]).to_csv("catalog.csv", index=False)
    pd.DataFrame([(user, f"i{item}") for user in [*USERS, "stranger"] for item in range(0, 58, 5)],
                 columns=["user", "item"]).to_csv("exclude.csv", index=False)


def warnings_in(log):
    return re.findall(r"warning: (.*)", log)


def run(*words):
    done = subprocess.run([PROGRAM, *map(str, words)], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    return done.stdout, warnings_in(done.stderr)


def options_of(question, *names):
    return [f"--{name.replace('_', '-')}={question[name]}" for name in names if name in question]


def list_options(question):
    words = options_of(question, "exclude", "min_count", "catalog", "offset", "recent", "user", "history")
    words += [f"--cap={column}={most}" for column, most in question.get("cap", {}).items()]
    words += [f"--where={column}{comparison}{value}" for column, given in question.get("where", {}).items()
              for comparison, values in given.items() for value in values]
    for name, option in (("allow", "--items-file"), ("exclude_items", "--exclude-items-file")):
        if name in question:
            pathlib.Path(f"{name}.txt").write_text("\n".join(question[name]))
            words += [option, f"{name}.txt"]
    return words


def ask_command(question):
    if "test" in question:
        _, said = run("evaluate", "m", "--data", question["test"], "--metrics", ",".join(METRICS), "--report", "r.json",
                      *list_options(question))
        final = json.loads(pathlib.Path("r.json").read_text())["final"]
        return {**final["metrics"], **{f"popularity {name}": value for name, value in final["popularity"].items()},
                **{name: final["evaluated"][name] for name in ("users_evaluated", "unknown_users")}}, said
    words = ["similar", "m", "--items", question["similar"]] if "similar" in question else ["recommend", "m"]
    words += list_options(question)
    if "users" in question:
        words += ["--users", ",".join(question["users"])]
    words += ["--include-seen"] * ("include_seen" in question) + ["--fallback", "popular"] * ("fallback" in question)
    out, said = run(*words, "--top", question["top"], "--output-format", "json")
    return {line["id"]: [(one["item"], one["score"]) for one in line["items"]]
            for line in map(json.loads, out.splitlines())}, said


def with_warnings(call):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        result = call()
    assert all(one.category is ConcertoWarning for one in caught)
    return result, [str(one.message) for one in caught]


def ask_python(model, question):
    options = {name: question[name] for name in ("exclude", "include_seen", "min_count", "recent", "where", "cap",
                                                 "offset", "exclude_items") if name in question}
    options |= {"items": question["allow"]} if "allow" in question else {}
    options |= {"fallback": "popular"} if "fallback" in question else {}
    if "catalog" in question:
        model.set_catalog(question["catalog"])
    if "test" in question:
        metrics = model.evaluate(question["test"], metrics=METRICS, history=question.get("history"), per_user=True,
                                 **options)
        assert ({"new u0", "new u1"} <= set(metrics.per_user["user"])) == ("history" in question)
        return {**metrics, **{f"popularity {name}": value for name, value in metrics.baselines["popularity"].items()},
                **{name: metrics.counts[name] for name in ("users_evaluated", "unknown_users")}}
    if "similar" in question:
        options |= {"user": question.get("user"), "history": question.get("history")}
        best = model.similar(question["similar"], question["top"], **options)
        assert model.similar_items(question["similar"], question["top"], **options)[0].tolist() == list(dict(best))
        return {question["similar"]: best}
    if "history" in question:
        return model.recommend_from(question["history"], question["top"], **options)
    items, scores = model.recommend(question["users"], question["top"], **options)
    return {user: [pair for pair in zip(*pairs, strict=True) if pair[0] is not None]
            for user, *pairs in zip(question["users"], items, scores, strict=True)}


def ask_server(question):
    body = {name: question[name] for name in ("top", "users", "user", "allow", "include_seen", "where", "cap", "offset",
                                              "min_count") if name in question}
    body["exclude"] = question.get("exclude_items")
    if "recent" in question:
        body["recent"] = [{"item": line.item, "value": line.rating}
                          for line in pd.read_csv(question["recent"]).itertuples()]
        if "users" in body:
            body["batch"] = [{"user": body.pop("users")[0], "recent": body.pop("recent")}]
    if "fallback" in question:
        body["fallback"] = "popular"
    if "history" in question:
        histories = {user: [{"item": line.item, "value": line.rating} for line in lines.itertuples()]
                     for user, lines in pd.read_csv(question["history"]).groupby("user")}
        if "similar" in question:
            body["history"] = histories[question["user"]]
        else:
            body["batch"] = [{"user": user, "history": history} for user, history in histories.items()]
    route, subject = "/recommend", "user"
    if "similar" in question:
        route, subject, body["items"] = "/similar", "item", [question["similar"]]
    options = options_of(question, "exclude", "catalog")
    with subprocess.Popen([PROGRAM, "serve", "m", "--listen", "127.0.0.1:0", *options], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as server:
        try:
            port = urllib.parse.urlparse(server.stdout.readline().split()[-1]).port
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
                connection.request("POST", route, json.dumps(body))
                answer = json.load(connection.getresponse())
        finally:
            server.kill()
        return {result[subject]: [(one["item"], one["score"]) for one in result["items"]]
                for result in answer["results"]}, warnings_in(server.stderr.read()) + answer.get("warnings", [])


def assert_same(got, wanted, what):
    assert got.keys() == wanted.keys(), what
    for key, answer in wanted.items():
        if isinstance(answer, list):
            assert [item for item, _ in got[key]] == [item for item, _ in answer], (what, key)
            assert [score for _, score in got[key]] == pytest.approx([score for _, score in answer], abs=1e-4), what
        else:
            assert got[key] == pytest.approx(answer, abs=1e-9), (what, key)


@pytest.mark.parametrize("name", MODELS)
def test_all_front_ends_agree(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    given, more_lines, expected = MODELS[name]
    write_data(more_lines)
    settings = {**given, "model.rank": 4, "model.defaults": "auto"}
    _, said = run("train", "train.csv", "--out", "m", *[f"--set={key}={json.dumps(value)}"
                                                         for key, value in settings.items()])
    assert len(said) == len(expected) and all(part in line for part, line in zip(expected, said, strict=True)), said
    task = {"data": "train.csv", "settings": settings, "questions": list(QUESTIONS.values())}
    library = json.loads(subprocess.run([LIBRARY], input=json.dumps(task), stdout=subprocess.PIPE, text=True,
                                        check=True).stdout)
    others = {key: value for key, value in settings.items() if key != "model.objective"}
    estimator = Factorization(settings["model.objective"], rank=None, settings=others)
    model, python_said = with_warnings(lambda: estimator.fit("train.csv"))
    assert python_said == library[0][1] == said

    # A process says some things once, so the warnings about lists are compared as sets over all questions.
    heard = {front_end: set() for front_end in ("command", "Python", "C++", "server")}
    for (what, question), of_library in zip(QUESTIONS.items(), library[1:], strict=True):
        answers = {"command": ask_command(question), "C++": of_library,
                   "Python": with_warnings(lambda question=question: ask_python(model, question))}
        if "test" not in question:
            answers["server"] = ask_server(question)
        for front_end, (answer, lines) in answers.items():
            assert_same(answer, answers["command"][0], f"{what} from {front_end}")
            if "test" in question:
                assert lines == answers["command"][1], (what, front_end)
            else:
                heard[front_end] |= {line.split(", such as item ")[0] for line in lines}  # Filters change that item.
        if what == "all items":
            seen = pd.read_csv("train.csv").query("user == 'u0'").item
            assert {item for item, _ in answers["command"][0]["u0"]} == set(model.item_ids_) - set(seen)
        if what == "only the catalog":
            assert "gem" not in {item for item, _ in answers["command"][0]["u0"]}
        if what == "evaluation on training data":
            assert "also in the training set" in " ".join(answers["command"][1])
    assert any('did you mean "Shop > K2"?' in line for line in heard["command"])
    assert all(lines == heard["command"] for lines in heard.values()), heard


def test_a_history_without_ratings_hides_similar_items_but_folds_in_nobody(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_data([])
    model = Factorization("explicit", rank=4).fit("train.csv")
    ranked = [item for item, _ in model.similar("i3", 5)]
    assert [item for item, _ in model.similar("i3", 3, user="u0", history=ranked[:2])] == ranked[2:]
    assert [item for item, _ in model.similar("i3", 5, user="u0", history=[])] == ranked
    assert [item for item, _ in model.similar("i3", 3, user="u0", history=set(ranked[:2]))] == ranked[2:]
    assert "rmse" in model.evaluate("later.csv", history="history.csv").baselines["popularity"]
    with pytest.raises(ValueError, match="pass a user too"):
        model.similar("i3", history="history.csv")
    with pytest.raises(ValueError, match="has no values"):
        model.evaluate("later.csv", history="exclude.csv")
    with pytest.raises(ValueError, match="include_seen"):
        model.evaluate("later.csv", history="history.csv", include_seen=False)


def test_new_users_follow_the_exclusions_and_cannot_leak_their_test_set(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    pairs = pd.DataFrame([(user, item) for user in range(60) for item in range(user % 3, 30, 3) if (user + item) % 4],
                         columns=["user", "item"])
    new = pairs[pairs.user >= 50]
    frames = {"train": pairs[pairs.user < 50], "history": new[new.item < 15], "test": new[new.item >= 9], "all": new,
              "unrelated": pairs[:1], "half": new[new.user >= 55]}
    for name, frame in frames.items():
        frame.to_csv(f"{name}.csv", index=False)
    model = Factorization("implicit", rank=3).fit(frames["train"])
    model.save("m")

    def evaluate(history="history.csv", **options):
        metrics, heard = with_warnings(lambda: model.evaluate("test.csv", metrics="recall@5", history=history,
                                                              include_seen=True, per_user=True, **options))
        _, said = run("evaluate", "m", "--data", "test.csv", "--metrics", "recall@5", "--history", history,
                      "--include-seen", "--report", "r.json", *options_of(options, "exclude"))
        final = json.loads(pathlib.Path("r.json").read_text())["final"]
        assert (final["metrics"], final["popularity"]) == (metrics, metrics.baselines["popularity"])
        assert len({any("the history contains" in line for line in lines) for lines in (heard, said)}) == 1
        return metrics, " ".join(said)

    plain, said = evaluate()
    assert plain.per_user["user"].dtype == np.int64 and sorted(plain.per_user["user"]) == list(range(50, 60))
    assert "the history contains" not in said
    unrelated, _ = evaluate(exclude="unrelated.csv")
    assert (unrelated, unrelated.baselines) == (plain, plain.baselines)
    assert sorted(evaluate(exclude="half.csv")[0].per_user["user"]) == list(range(50, 55))
    assert "the history contains" in evaluate("all.csv")[1]
