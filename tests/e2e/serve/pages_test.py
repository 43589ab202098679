#!/usr/bin/env python3
"""All pages in a real browser."""
import unittest

import browser
from catalogs import write_catalog
from program import SOURCE, ProgramTest
from serving import Server

MARKUP = "<img src=x onerror=alert(1)></script>"
LIST = "#recommendations .name"


@unittest.skipUnless(browser.IS_INSTALLED, "Chromium and its driver are not installed")
class PagesTest(ProgramTest):
    @classmethod
    def setUpClass(cls):
        cls.browser = cls.enterClassContext(browser.Browser())

    def setUp(self):
        super().setUp()
        write_catalog(self.scratch)
        self.run_well("train", "train.csv", "--factors", 12, "--split", 0.1, "--out", "m", "--page", "train.html",
                      "--set", "evaluate.sampled_users=100")

    def tearDown(self):
        self.assertEqual(self.browser.errors(), [])

    def test_a_person_explores_the_model_with_a_token(self):
        self.write("items.csv", (self.scratch / "items.csv").read_text().replace("The story", MARKUP))
        token = self.run_well("token", "new", "tokens", "person", "--role", "writer").strip()
        server = Server(self, "m", "--catalog", "items.csv", "--tokens", "tokens", "--events", "events.db")
        page = self.browser

        def assert_shows(selector, path):
            titles = [one["title"] for one in server.answer(path, token=token)["items"]]
            page.texts(selector, lambda texts: texts == titles)

        page.open(f"http://127.0.0.1:{server.port}/")
        page.texts("#problem", lambda texts: "requires a token" in texts[0])
        for path in ("/model", "/items", "/history?user=u1", "/audience?item=i1", "/explain?user=u1&items=i1"):
            self.assertEqual(server.ask(path).status, 401)
        page.act("#token", "value", text=token + "\n")
        user = page.texts("#users button")[1]
        page.act("#users button:nth-child(2)")
        assert_shows("#history .name", f"/history?user={user}")
        assert_shows(LIST, f"/recommend?user={user}")
        self.assertIn(f"because of {MARKUP}", page.texts("#recommendations .note")[0])
        page.act("#search", "value", text="OF 477")
        page.texts("#items .name", lambda texts: texts == [f"{MARKUP} of 477"])
        page.act("#items .name")
        assert_shows(LIST, f"/recommend?user={user}&recent=i477")
        page.act("#filters option[value=g3]")
        assert_shows(LIST, f"/recommend?user={user}&recent=i477&where=genre=g3")
        page.act("#clicks button.small")
        assert_shows("#items .name", "/similar?item=i477")
        page.texts("img", lambda texts: not texts)

        page.act("header a")
        for number, title in enumerate(page.texts("section h2"), 1):
            page.act(f"section:nth-child({number}) button")
            [answer] = page.texts(f"section:nth-child({number}) pre", all)
            self.assertEqual(answer[:3], "403" if title.startswith("/metrics") else "200", title + answer)

    def test_the_reports(self):
        self.run_well("tune", "train.csv", "--budget", "20 epochs", "--factors", 4, "--page", "tune.html")
        self.run_well("bench-page", SOURCE / "bench/results/2027-01-01-consistency.json", "--out", "bench.html")
        for name, phrases in (("train", ("1,200 users", "popularity", "model.rank = 12", "sample of the users")),
                              ("tune", ("initial settings",)), ("bench", ("Time to reach",))):
            self.browser.open((self.scratch / f"{name}.html").as_uri())
            for phrase in phrases:
                self.assertIn(phrase, self.browser.texts("main")[0])
        self.assertEqual(len(self.browser.texts(".overview circle")), 14)  # the levels other than each baseline


if __name__ == "__main__":
    unittest.main()
