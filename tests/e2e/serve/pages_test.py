#!/usr/bin/env python3
"""All pages in a real browser, and the description of the API."""
import itertools
import unittest
import urllib.parse

import browser
from catalogs import write_catalog
from program import SOURCE, ProgramTest
from serving import Server

MARKUP = "<img src=x onerror=alert(1)></script>"
LIST = "#recommendations .name"
VALUES = {"user": "u1", "users": ["u1"], "item": "i1", "items": ["i1"], "history": ["i1"], "recent": ["i1"],
          "features": {"city": "c1"}, "visitor": "guest"}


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
        server = Server(self, "m", "--catalog", "items.csv", "--tokens", "tokens", "--event-store", "events.db")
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

    def evaluate(self, expression, *arguments):
        return self.browser.call("/execute/sync", script=f"return {expression}", args=arguments)

    def assert_on_screen(self, selector):
        self.browser.texts(selector)
        box = self.evaluate("document.querySelector(arguments[0]).getBoundingClientRect()", selector)
        self.assertTrue(-1 < box["top"] < box["bottom"] <= self.evaluate("innerHeight"), (selector, box))

    def test_a_phone_shows_recommendations_and_the_effect_of_a_tap(self):
        server = Server(self, "m", "--catalog", "items.csv")
        page = self.browser
        self.addCleanup(page.call, "/goog/cdp/execute", cmd="Emulation.clearDeviceMetricsOverride", params={})
        for width, height in ((390, 844), (360, 640)):
            page.call("/goog/cdp/execute", cmd="Emulation.setDeviceMetricsOverride",
                      params={"width": width, "height": height, "deviceScaleFactor": 1, "mobile": True})
            page.open(f"http://127.0.0.1:{server.port}/")
            self.assert_on_screen("#recommendations li:nth-child(3)")
            self.assertEqual(self.evaluate("[scrollY, document.documentElement.scrollWidth]"), [0, width])
            title = page.texts("#items .name")[-1]
            page.act("#items li:last-child .name")
            self.assertEqual(page.texts("#latest .name"), [title])
            self.assert_on_screen("#latest li")
            self.assert_on_screen("#recommendations li:nth-child(3)")
            page.act("#latest button.small")
            self.assert_on_screen("#items li:nth-child(3) .note")

    def test_the_address_records_the_user_and_never_the_token(self):
        awkward = f"007 +&user=#%41/?\u00e9{MARKUP}"
        token = self.run_well("token", "new", "tokens", "person", "--role", "writer").strip()
        server = Server(self, "m", "--tokens", "tokens", "--event-store", "events.db")
        server.answer("/interactions", {"user": awkward, "item": "i7"}, token=token)
        page = self.browser

        def assert_shows(user):
            items = server.answer("/history", {"user": user}, token=token)["items"] if user else []
            page.texts("#history .name", lambda texts: texts == [one["item"] for one in items])
            self.assertEqual(self.evaluate("document.getElementById('user').value"), user)
            address = urllib.parse.urlsplit(page.call("/url", "GET"))
            self.assertEqual((address.path, address.query), ("/", ""))
            self.assertEqual(urllib.parse.parse_qsl(address.fragment, keep_blank_values=True), [("user", user)])

        page.open(f"http://127.0.0.1:{server.port}/#user=u5")
        page.texts("#problem", all)
        page.act("#token", "value", text=token + "\n")
        assert_shows("u5")
        page.act("#users button:last-child")
        assert_shows("")
        page.act("#user", "value", text=awkward + "\n")
        assert_shows(awkward)
        for step, user in (("/refresh", awkward), ("/back", ""), ("/back", "u5"), ("/forward", ""),
                           ("/forward", awkward)):
            page.call(step)
            assert_shows(user)
        shared = page.call("/url", "GET")
        page.open("about:blank")
        page.open(shared)
        assert_shows(awkward)
        page.texts("img", lambda texts: not texts)

    def test_the_documentation_shows_the_required_fields(self):
        self.browser.open(f"http://127.0.0.1:{Server(self, 'm').port}/docs")
        lines = self.browser.texts(".required")
        for fields in ("user, history, features, recent, users, or batch", "visitor",
                       "items or a batch with items in each query"):
            self.assertIn(f"Required: {fields}", lines)

    def test_the_reports(self):
        self.run_well("tune", "train.csv", "--budget", "20 epochs", "--factors", 4, "--page", "tune.html")
        self.run_well("bench-page", SOURCE / "bench/results/2027-01-04-consistency.json", "--out", "bench.html")
        for name, phrases in (("train", ("1,200 users", "popularity", "model.rank = 12", "sample of the users")),
                              ("tune", ("initial settings",)), ("bench", ("Time to reach",))):
            self.browser.open((self.scratch / f"{name}.html").as_uri())
            for phrase in phrases:
                self.assertIn(phrase, self.browser.texts("main")[0])
        self.assertEqual(len(self.browser.texts(".overview circle")), 14)  # the levels other than each baseline


class DescriptionTest(ProgramTest):
    def resolved(self, part):
        if "$ref" not in part:
            return part
        *_, kind, name = part["$ref"].split("/")
        return self.api["components"][kind][name]

    def choices(self, schema):
        """Returns the sets of required fields, one for each way to satisfy `schema`."""
        schema = self.resolved(schema)
        groups = [[fields for rule in schema[key] for fields in self.choices(rule)]
                  for key in ("oneOf", "anyOf") if key in schema]
        return {frozenset(schema.get("required", ())).union(*parts) for parts in itertools.product(*groups)}

    def bodies(self, schema):
        """Yields the smallest bodies that `schema` allows, with one element in each batch."""
        choices = self.choices(schema)
        for fields in choices:
            if any(other < fields for other in choices):
                continue
            body = {name: VALUES.get(name) for name in fields}
            if not fields & {"batch", "events"}:
                yield body
                continue
            [name] = fields
            rules = [self.resolved(rule).get("properties", {}) for rule in (schema, *schema.get("anyOf", ()))]
            elements = [self.bodies(self.resolved(rule[name])["items"]) for rule in rules if name in rule]
            for parts in itertools.product(*elements):
                yield {name: [{key: value for part in parts for key, value in part.items()}]}

    def test_the_declared_fields_are_sufficient_and_necessary(self):
        write_catalog(self.scratch)
        self.run_well("train", "train.csv", "--factors", 4, "--user-features", "users.csv", "--out", "m")
        server = Server(self, "m", "--event-store", "events.db")
        self.api = server.answer("/openapi.json")

        def check(method, path, fields):
            def ask(given):
                if method == "post":
                    return server.ask(path, given)
                query = {name: value[0] if isinstance(value, list) else value for name, value in given.items()}
                return server.ask(f"{path}?{urllib.parse.urlencode(query)}")

            with self.subTest(method=method, path=path, fields=fields):
                self.assertEqual((reply := ask(fields)).status, 200, reply.body)
                for smaller in without_one_field(fields):
                    self.assertEqual(ask(smaller).status, 422, smaller)

        for path, methods in self.api["paths"].items():
            bodies = [{}]
            if "post" in methods:
                bodies = list(self.bodies(methods["post"]["requestBody"]["content"]["application/json"]["schema"]))
                for body in bodies:
                    check("post", path, body)
            if "get" in methods:
                # OpenAPI cannot declare a choice between the parameters of a URL, so the description must name them.
                parameters = {one["name"]: one for one in map(self.resolved, methods["get"].get("parameters", ()))}
                queries = [body for body in bodies if body.keys() <= parameters.keys()]
                required = {name for name, one in parameters.items() if one.get("required")}
                self.assertEqual(required, set.intersection(*map(set, queries)), path)
                for query in queries:
                    check("get", path, query)
                    for name in query.keys() - required:
                        self.assertRegex(methods["get"]["description"], rf"requires .*\b{name}\b")
        self.assertEqual([server.ask(f"/users/{user}", method="DELETE").status for user in ("u2", "")], [200, 422])


def without_one_field(body):
    """Yields `body` without each of its fields, and without each field of the element of a batch."""
    for name, value in body.items():
        yield {other: body[other] for other in body if other != name}
        if name in ("batch", "events"):
            yield from ({**body, name: [smaller]} for smaller in without_one_field(value[0]))


if __name__ == "__main__":
    unittest.main()
