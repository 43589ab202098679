"""A MinIO server on 127.0.0.1 for the S3 tests, and proxies in front of it that count, fail and hold requests."""
import base64
import contextlib
import http.client
import http.server
import os
import pathlib
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable

SOURCE = pathlib.Path(os.environ.get("CONCERTO_SOURCE", pathlib.Path(__file__).parents[2]))
MINIO = shutil.which("minio") or shutil.which("minio", path=SOURCE / "build/minio/bin")
NO_MINIO = "SKIPPED: MinIO is not installed; install micromamba, and run scripts/test"
PORT = 9000  # free in a new network namespace
CREDENTIALS = {"AWS_ACCESS_KEY_ID": "test-key-id", "AWS_SECRET_ACCESS_KEY": "test-secret-value"}
KMS_KEY = "test-kms-key"
STATUSES = {"fail": b"503 Slow Down", "deny": b"403 Forbidden", "unsupported": b"501 Unsupported"}


def restart_with_pyarrow():
    """Runs this script again with the Python for which scripts/test has installed pyarrow. Returns why it cannot."""
    environment = SOURCE / "build/pyarrow"
    if pathlib.Path(sys.prefix).resolve() == environment.resolve():
        return ""
    if not (environment / "release").exists():
        return "SKIPPED: pyarrow is not installed in build/pyarrow; run scripts/test"
    os.execv(environment / "bin/python", [str(environment / "bin/python"), *sys.argv])


def restart_without_network():
    """Runs this script again in a network namespace that has only a loopback interface. Returns why it cannot."""
    if os.environ.get("CONCERTO_ISOLATED"):
        return ""
    for options in (["--net"], ["--net", "--map-root-user"]):
        command = ["unshare", *options, "sh", "-c", 'PATH=$PATH:/usr/sbin:/sbin ip link set lo up && exec "$@"', "-"]
        if shutil.which("unshare") and subprocess.run([*command, "true"], capture_output=True).returncode == 0:
            os.execvpe("unshare", [*command, sys.executable, *sys.argv], {**os.environ, "CONCERTO_ISOLATED": "1"})
    return "SKIPPED: no network namespace can be made here"


@contextlib.contextmanager
def minio():
    """Starts the server, and points this process and its children at it."""
    assert [name for _, name in socket.if_nameindex() if name.startswith(("eth", "en"))] == [], "there is a route out"
    with tempfile.TemporaryDirectory(prefix="concerto_minio_") as folder:
        for name in [name for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")]:
            del os.environ[name]
        os.environ.update(CREDENTIALS, AWS_EC2_METADATA_DISABLED="true", AWS_REGION="us-east-1",
                          AWS_ENDPOINT_URL=f"http://127.0.0.1:{PORT}", AWS_CONFIG_FILE=f"{folder}/none",
                          AWS_SHARED_CREDENTIALS_FILE=f"{folder}/none")
        server = subprocess.Popen(
            [MINIO, "server", "--quiet", "--address", f"127.0.0.1:{PORT}", f"{folder}/data"], stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL, env={
                "HOME": folder, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "1",
                "MINIO_KMS_SECRET_KEY": f"{KMS_KEY}:{base64.b64encode(os.urandom(32)).decode()}",
                "MINIO_ROOT_USER": CREDENTIALS["AWS_ACCESS_KEY_ID"],
                "MINIO_ROOT_PASSWORD": CREDENTIALS["AWS_SECRET_ACCESS_KEY"]})
        try:
            while not _is_ready():
                assert server.poll() is None, "MinIO did not start"
                time.sleep(0.1)
            yield
        finally:
            server.kill()
            server.wait()


def _is_ready():
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with contextlib.suppress(OSError), opener.open(f"http://127.0.0.1:{PORT}/minio/health/cluster", timeout=5):
        return True
    return False


class Proxy:
    """`judge(method, path)` may return "fail" (503), "deny" (403) or "hold" (no answer). It is called in turn.

    Each request is noted in `requests`, and then waits for `delay` seconds. Without `has_conditions`, conditional
    writes get the status 501.
    """

    def __init__(self, judge=lambda method, path: None):
        self.judge, self.downloaded, self.holding, self.lock = judge, {}, threading.Event(), threading.Lock()
        self.requests, self.delay, self.has_conditions = [], 0.0, True
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._forward, args=(self.listener.accept()[0],), daemon=True).start()

    def _forward(self, client):
        with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", PORT)) as server:
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            current = [""]
            threading.Thread(target=self._answer, args=(server, client, current), daemon=True).start()
            verdict = None
            while data := client.recv(1 << 16):
                if data.startswith((b"GET /", b"PUT /", b"HEAD /", b"POST /", b"DELETE /")):
                    method, current[0] = data.decode("latin-1").split(" ", 2)[:2]
                    with self.lock:
                        self.requests.append(f"{method} {current[0]}")
                        verdict = self.judge(method, current[0])
                    time.sleep(self.delay)
                    if not self.has_conditions and b"\r\nif-" in data.partition(b"\r\n\r\n")[0].lower():
                        verdict = "unsupported"
                    if status := STATUSES.get(verdict):
                        client.sendall(b"HTTP/1.1 %s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n" % status)
                    elif verdict == "hold":
                        self.holding.set()
                if verdict is None:
                    server.sendall(data)
            server.shutdown(socket.SHUT_RDWR)

    def _answer(self, server, client, current):
        with contextlib.suppress(OSError):
            while data := server.recv(1 << 20):
                with self.lock:
                    self.downloaded[current[0]] = self.downloaded.get(current[0], 0) + len(data)
                client.sendall(data)


Answer = tuple[int, dict[str, str], bytes]


class Exchange(http.server.BaseHTTPRequestHandler):
    """One request to a Gateway."""

    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
    server: "Gateway"
    body = b""

    def log_message(self, *_: object) -> None:
        pass

    def forward(self) -> Answer:
        """Returns MinIO's answer, which includes the check of the signature."""
        path = "/" + self.path.split("/", 3)[3] if self.path.startswith("http://") else self.path
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", PORT)) as store:
            store.request(self.command, path, self.body, dict(self.headers))
            answer = store.getresponse()
            return answer.status, dict(answer.headers), answer.read()

    def answer(self) -> None:
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.seen.append((self.command, self.path, self.headers, self.body))
        status, headers, body = self.server.judge(self) or self.forward()
        self.send_response_only(status)
        for name, value in {**headers, "Content-Length": len(body)}.items():
            if name != "Transfer-Encoding":
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def do_CONNECT(self) -> None:
        """The tunnel ends here, whatever host it names."""
        self.server.seen.append((self.command, self.path, self.headers, b""))
        self.send_response_only(200 if self.server.tls else 407)
        self.end_headers()
        if self.server.tls:
            with self.server.tls.wrap_socket(self.connection, server_side=True) as tunnel:
                Exchange(tunnel, self.client_address, self.server)
        self.close_connection = True

    do_GET = do_PUT = do_POST = do_DELETE = answer  # noqa: N815


class Gateway(http.server.ThreadingHTTPServer):
    """Plays another store, STS or an HTTP proxy. A request that `judge` does not answer goes to MinIO."""

    def __init__(self, judge: Callable[[Exchange], Answer | None] = lambda _: None) -> None:
        super().__init__(("127.0.0.1", 0), Exchange)
        self.judge, self.url = judge, f"http://127.0.0.1:{self.server_port}"
        self.seen: list[tuple[str, str, http.client.HTTPMessage, bytes]] = []
        self.tls: ssl.SSLContext | None = None
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()
