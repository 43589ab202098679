"""Chromium without a window, driven through WebDriver. It resolves no host names."""
import base64
import json
import re
import shutil
import subprocess
import time
import urllib.request

IS_INSTALLED = bool(shutil.which("chromedriver"))
OPTIONS = ["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server",
           "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--window-size=1240,920"]


class Browser:
    def __enter__(self):
        self.driver = subprocess.Popen(["chromedriver", "--port=0"], stdout=subprocess.PIPE, text=True)
        port = next(found[1] for line in self.driver.stdout if (found := re.search(r"fully on port (\d+)", line)))
        self.address = f"http://127.0.0.1:{port}/session"
        session = self.call("", capabilities={"alwaysMatch": {"goog:chromeOptions": {"args": OPTIONS}}})
        self.address += f"/{session['sessionId']}"
        return self

    def __exit__(self, *_):
        self.call("", "DELETE")
        self.driver.terminate()
        self.driver.communicate()

    def call(self, path, method="POST", **body):
        request = urllib.request.Request(self.address + path, json.dumps(body).encode() if method == "POST" else None,
                                         method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=200) as response:
            return json.load(response)["value"]

    def open(self, url):
        self.call("/url", url=url)

    def texts(self, selector, are_ready=bool):
        """Waits until the texts of the elements are ready."""
        script = "return [...document.querySelectorAll(arguments[0])].map(one => one.textContent)"
        deadline = time.monotonic() + 100
        while not are_ready(texts := self.call("/execute/sync", script=script, args=[selector])):
            assert time.monotonic() < deadline, (selector, texts, self.errors())
            time.sleep(0.05)
        return texts

    def act(self, selector, action="click", **body):
        self.texts(selector)
        [name] = self.call("/element", using="css selector", value=selector).values()
        self.call(f"/element/{name}/{action}", **body)

    def errors(self):
        return [one["message"] for one in self.call("/se/log", type="browser") if one["source"] == "javascript"]

    def picture(self):
        return base64.b64decode(self.call("/screenshot", "GET"))
