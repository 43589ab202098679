"""Recent clicks, the catalog, audiences and event stores give in Python what the server answers."""
import json
import subprocess
import sys
import urllib.request

import pandas as pd
import pytest
from concerto_mf import Factorization

CLICKS = pd.DataFrame([(user, item) for user in range(60) for item in range(40)
                       if item % 4 == user % 4 and (user * item + user // 4 + item // 4) % 7 < 4],
                      columns=["user", "item"])
CATALOG = pd.DataFrame([(item, f"Tea {item}", f"k{item % 3}", item % 2 == 0) for item in range(40)],
                       columns=["item", "title", "kind", "in_stock"])


@pytest.fixture
def served(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    model = Factorization("implicit", rank=6).fit(CLICKS)
    model.save("m")
    model.set_catalog(CATALOG)
    CATALOG.to_csv("catalog.csv", index=False)
    command = [sys.executable, "-m", "concerto_mf", "serve", "m", "--catalog=catalog.csv", "--event-store=events.db",
               "--listen=127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        url = server.stdout.readline().split()[-1]

        def ask(path, method="POST", **body):
            with urllib.request.urlopen(urllib.request.Request(url + path, json.dumps(body).encode(),
                                                               method=method)) as response:
                return json.load(response)

        yield model, ask
        server.terminate()


def test_lists_are_those_of_the_server(served):
    model, ask = served
    rules = {"where": {"kind": ["k0", "k1"], "in_stock": True}, "cap": {"kind": 2}}
    for user in (1, 999):
        frame = model.recommend_frame(user, recent=[2, 8], **rules)
        expected = pd.DataFrame(ask("/recommend", user=user, recent=[2, 8], **rules)["items"])
        assert len(frame) == 4 and frame.title.tolist() == expected.title.tolist()
        assert frame.score.tolist() == pytest.approx(expected.score.tolist(), abs=1e-5)
    assert [str(item) for item, _ in model.similar(3, **rules)] == [
        one["item"] for one in ask("/similar", item=3, **rules)["items"]]
    assert [str(user) for user, _ in model.audience(3)] == [one["user"] for one in ask("/audience", item=3)["users"]]
    with pytest.raises(ValueError, match="does not know the user 999"):
        model.recommend([1, 999], recent=[(1, 2)])
    model.set_catalog(CATALOG.assign(in_stock=False))
    assert len(model.recommend(1, **rules)[0]) == 0


def test_fit_and_partial_fit_read_the_store(served):
    model, ask = served
    ask("/interactions", user=999, item=2)
    ask("/users/1", "DELETE")
    fitted = Factorization("implicit", rank=6, settings={"data.event_store": "events.db"}).fit(CLICKS)
    for one in (model.partial_fit(event_store="events.db"), fitted):
        assert one.knows([1, 2, 999]).tolist() == [False, True, True]
        one.save("m")
        assert ask("/history", user=999, level="strong")["count"] == 1
    assert model.titles(2) == ["Tea 2"]
