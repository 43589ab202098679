"""The shop's bucket, commands and servers, set up as the manual describes, with the programs of the installed wheel."""
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import signal
import subprocess
import sys
import threading
import urllib.parse

import pandas as pd
import pyarrow.fs
from object_store import Proxy

CONCERTO, LAUNCH = (pathlib.Path(sys.executable).with_name(name) for name in ("concerto", "concerto-launch"))
LOG, CATALOG, MODEL, CANDIDATE = (f"s3://shop/{name}" for name in ("log", "catalog.parquet", "model", "candidate"))
STORE = "events.db"
WEIGHTS = {"view": 1, "purchase": 4}


class Bucket:
    def __init__(self):
        self._s3 = pyarrow.fs.S3FileSystem(endpoint_override=os.environ["AWS_ENDPOINT_URL"],
                                           region=os.environ["AWS_REGION"], allow_bucket_creation=True)
        self._s3.create_dir("shop")

    def export_catalog(self, products):
        pd.DataFrame(products).to_parquet(CATALOG.removeprefix("s3://"), filesystem=self._s3)

    def export_log(self, events):
        """Replaces the log by a tree with a partition for each day."""
        folder, frame = LOG.removeprefix("s3://"), pd.DataFrame(events)
        self._s3.delete_dir_contents(folder, missing_dir_ok=True)
        frame.assign(date=frame["time"].dt.date).to_parquet(folder, filesystem=self._s3, partition_cols=["date"])


def concerto(*arguments):
    """Runs a command that must succeed, and returns its standard output."""
    return subprocess.run([CONCERTO, *arguments], stdout=subprocess.PIPE, text=True, check=True).stdout


class Training:
    """A job that runs `concerto train --auto` on two workers. Use it in a `with` statement.

    A proxy delays the upload of the model until `finish` is called, so that the job cannot end before a kill.
    """

    def __init__(self, *options):
        self._report = pathlib.Path("report.json")
        self._report.unlink(missing_ok=True)
        weights = ",".join(f"{event}={weight}" for event, weight in WEIGHTS.items())
        store = ["--event-store", STORE] if os.path.exists(STORE) else []  # The first server creates the store.
        self._is_uploading, self._may_upload = threading.Event(), threading.Event()
        self._proxy = Proxy(self._delay_upload)
        self._launcher = subprocess.Popen(
            [LAUNCH, "--nproc-per-node", "2", "--control-file", "job", "--log-format", "json", "--",
             CONCERTO, "train", LOG, "--auto", "--item-features", CATALOG, "--events", weights, *store,
             "--report", self._report, *options], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            env={**os.environ, "AWS_ENDPOINT_URL": self._proxy.url})

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self._may_upload.set()
        self._launcher.terminate()
        with self._launcher:
            sys.stderr.writelines(self._launcher.stdout)
        self._proxy.close()

    def kill_worker(self, rank, moment):
        """Kills a worker after the first "epoch", or during the "upload" of the model."""
        process = self._process_of(rank)
        for line in self._launcher.stdout:
            sys.stderr.write(line)
            if json.loads(line)["event"] == "epoch":
                break
        while moment == "upload" and not self._is_uploading.wait(0.1):
            assert self._launcher.poll() is None, "the job ended without an upload"
        os.kill(process, signal.SIGKILL)

    def finish(self, status=0):
        """Waits for the job to end with this status, and returns its report."""
        self._may_upload.set()
        sys.stderr.writelines(self._launcher.stdout)
        assert self._launcher.wait() == status
        return json.loads(self._report.read_text())

    def _delay_upload(self, method, path):
        if method == "PUT" and "/manifest.json" in path:
            self._is_uploading.set()
            self._may_upload.wait()

    def _process_of(self, rank):
        while self._launcher.poll() is None:
            asked = subprocess.run([CONCERTO, "job", "status", "--control-file", "job", "--json"], capture_output=True)
            for member in json.loads(asked.stdout)["members"] if asked.returncode == 0 else []:
                if member["rank"] == rank:
                    return member["process"]
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._launcher.wait(0.2)
        raise AssertionError(f"the job ended early: {self._launcher.stdout.read()}")


class Server:
    """A process of `concerto serve`. Use it in a `with` statement."""

    def __init__(self, *options):
        self._process = subprocess.Popen([CONCERTO, "serve", MODEL, "--listen", "127.0.0.1:0", *options],
                                         stdout=subprocess.PIPE, text=True)
        ready = self._process.stdout.readline()
        assert ready, "the server did not start"
        self._address = urllib.parse.urlsplit(ready.split()[-1]).netloc

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self._process.terminate()
        self._process.communicate()
        assert self._process.returncode == 0

    def reload_catalog(self):
        self._process.send_signal(signal.SIGHUP)

    def ask(self, path, *, method="POST", status=200, **parameters):
        """Sends a request once, and returns the response, which must have this status."""
        with contextlib.closing(http.client.HTTPConnection(self._address)) as connection:
            connection.request(method, path, json.dumps(parameters) if parameters else None)
            response = connection.getresponse()
            body = json.load(response)
        assert response.status == status, (path, body)
        return body


@contextlib.contextmanager
def steady_traffic(server, customer):
    """Keeps asking for a customer's list, and fails if any request does. Yields the versions that have answered."""
    versions, stop = [], threading.Event()

    def keep_asking():
        while not stop.wait(0.02):
            answer = server.ask("/recommend", user=customer)
            assert len(answer["items"]) == 10
            versions.append(answer["version"])

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        asking = pool.submit(keep_asking)
        try:
            yield versions
        finally:
            stop.set()
        asking.result()
