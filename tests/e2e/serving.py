"""A running `concerto serve`, and clients of it."""
import concurrent.futures
import contextlib
import http.client
import json
import subprocess
import tempfile
import threading
import time
import typing
import urllib.parse

from launching import PROGRAM, SECONDS, clean_environment


class Reply(typing.NamedTuple):
    status: int
    body: typing.Any
    headers: http.client.HTTPMessage


class Server:
    """Ends with `test`. Each thread that asks has a connection of its own."""

    def __init__(self, test, *arguments, listen="127.0.0.1:0", tls=None):
        self.err = test.enterContext(tempfile.TemporaryFile("a+"))  # noqa: SIM115
        self.process = subprocess.Popen([PROGRAM, "serve", *map(str, arguments), "--listen", listen], cwd=test.scratch,
                                        text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=self.err,
                                        env=clean_environment())
        test.addCleanup(self.process.communicate)
        test.addCleanup(self.process.kill)
        line = self.process.stdout.readline()
        assert line.startswith("listening at "), self.said()
        self.port = urllib.parse.urlparse(line.split()[-1]).port
        self.test, self.tls, self.own = test, tls, threading.local()

    def said(self):
        self.err.seek(0)
        return self.err.read()

    def connect(self):
        connection = (http.client.HTTPSConnection("localhost", self.port, timeout=SECONDS, context=self.tls)
                      if self.tls else http.client.HTTPConnection("127.0.0.1", self.port, timeout=SECONDS))
        self.test.addCleanup(connection.close)
        return connection

    def ask(self, path, body=None, token=None, method=None, **headers):
        if not hasattr(self.own, "connection"):
            self.own.connection = self.connect()
        if token:
            headers["Authorization"] = f"Bearer {token}"
        sent = body if body is None or isinstance(body, bytes) else json.dumps(body)
        self.own.connection.request(method or ("GET" if body is None else "POST"), path, sent, headers)
        response = self.own.connection.getresponse()
        text = response.read().decode()
        is_json = text and response.headers["Content-Type"] == "application/json"
        return Reply(response.status, json.loads(text) if is_json else text, response.headers)

    def answer(self, path, body=None, **more):
        reply = self.ask(path, body, **more)
        assert reply.status == 200, (reply.status, reply.body, self.said())
        return reply.body

    def await_reply(self, path, is_it=lambda reply: reply.status == 200, **more):
        end = time.monotonic() + SECONDS
        while not is_it(reply := self.ask(path, **more)):
            assert time.monotonic() < end, (reply.status, reply.body, self.said())
            time.sleep(0.05)
        return reply.body

    def await_end(self, status=0):
        """The rest of its standard output."""
        assert self.process.wait(SECONDS) == status, self.said()
        return self.process.stdout.read()

    def stop(self):
        self.process.terminate()
        return self.await_end()


@contextlib.contextmanager
def meanwhile(*chores, pause=0.002):
    """Each is done again and again on a thread of its own. What one raises is raised at the end."""
    is_over = threading.Event()

    def repeat(chore):
        while not is_over.wait(pause):
            chore()

    with concurrent.futures.ThreadPoolExecutor(len(chores)) as threads:
        results = [threads.submit(repeat, chore) for chore in chores]
        try:
            yield
        finally:
            is_over.set()
            for result in results:
                result.result()
