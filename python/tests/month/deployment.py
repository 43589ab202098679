"""The shop's bucket, follower and servers, set up as the manual describes, with the programs of the installed wheel."""
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse

import pandas as pd
import pyarrow.fs
from object_store import Proxy
from ports import reserved_port

CONCERTO, LAUNCH = (pathlib.Path(sys.executable).with_name(name) for name in ("concerto", "concerto-launch"))
LOG, CATALOG, MODEL = (f"s3://shop/{name}" for name in ("log", "catalog.parquet", "model"))
CANDIDATE, STATE, ARCHIVE = (f"{MODEL}.follow/{name}" for name in ("candidate", "state.json", "events"))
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

    def files(self, address):
        selector = pyarrow.fs.FileSelector(address.removeprefix("s3://"), allow_not_found=True, recursive=True)
        return [f"s3://{entry.path}" for entry in self._s3.get_file_info(selector) if entry.is_file]

    def read_json(self, address):
        with self._s3.open_input_stream(address.removeprefix("s3://")) as file:
            return json.loads(file.read())

    def write_json(self, address, value):
        with self._s3.open_output_stream(address.removeprefix("s3://")) as file:
            file.write(json.dumps(value).encode())


def concerto(*arguments):
    """Runs a command that must succeed, and returns its standard output."""
    return subprocess.run([CONCERTO, *arguments], stdout=subprocess.PIPE, text=True, check=True).stdout


def versions():
    """Returns the names of the model's versions, oldest first."""
    return [version["name"] for version in json.loads(concerto("versions", MODEL, "--json"))["versions"]]


def metrics_at(address):
    with contextlib.closing(http.client.HTTPConnection(address)) as connection:
        connection.request("GET", "/metrics")
        lines = re.findall(r"(?m)^concerto_(\S+) (\S+)$", connection.getresponse().read().decode())
    return {name: float(value) for name, value in lines}


class Follower:
    """A process of `concerto train --auto --follow` that retrains on two workers. Use it in a `with` statement.

    A proxy delays the workers' upload of the model until `finish_training` is called, so that the job cannot end before
    a kill. Candidates and updates are not delayed.
    """

    def __init__(self, bucket):
        self._bucket, self._report, self._address = bucket, pathlib.Path("report.json"), f"127.0.0.1:{reserved_port()}"
        self._is_uploading, self._may_upload = threading.Event(), threading.Event()
        self._proxy = Proxy(self._delay_upload)
        self._tested_at = 0
        self.start()

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self._may_upload.set()
        self._end()
        self._proxy.close()

    def start(self, *options):
        weights = ",".join(f"{event}={weight}" for event, weight in WEIGHTS.items())
        launcher = f"env AWS_ENDPOINT_URL={self._proxy.url} {LAUNCH.name} --nproc-per-node 2 --control-file job"
        self._log = tempfile.TemporaryFile("a+")  # noqa: SIM115
        self._process = subprocess.Popen(
            [CONCERTO, "train", LOG, "--auto", "--item-features", CATALOG, "--events", weights, "--event-store", STORE,
             "--out", MODEL, "--follow", "0.5s", "--retrain-with", launcher, "--keep-versions", "2",
             "--keep-events", "1m", "--report", self._report, "--metrics-listen", self._address, *options],
            stdout=self._log, stderr=self._log, env={**os.environ, "PATH": f"{LAUNCH.parent}:{os.environ['PATH']}"})

    def stop(self, rejections=0):
        """Stops the follower, none of whose steps may have failed, except for so many tests."""
        failures = {name: count for name, count in self._metrics().items() if "failures_total" in name and count}
        assert failures == ({'follow_failures_total{step="test"}': rejections} if rejections else {})
        assert self._end() == 0

    def begin_test(self):
        """Restarts a stopped follower as if a day had passed since its last test."""
        state = self._bucket.read_json(STATE)
        self._tested_at = state["tested_at"]
        self._bucket.write_json(STATE, {**state, "tested_at": self._tested_at - 86400})
        self._report.unlink(missing_ok=True)
        self._is_uploading.clear()
        self._may_upload.clear()
        self.start()

    def await_verdict(self):
        """Waits for the end of the test and of the training that follows, and returns whether they passed."""
        self.wait_for(lambda: STATE in self._bucket.files(f"{MODEL}.follow")
                      and self._bucket.read_json(STATE)["tested_at"] > self._tested_at)
        passed = self._bucket.read_json(STATE)["passed"]
        assert self._metrics()['follow_step_up{step="test"}'] == passed
        return passed

    def kill_worker(self, rank, moment):
        """Kills a worker of the training on all data after its first "epoch", or during the "upload" of the model."""
        def is_training():
            metrics = self._metrics()
            assert not metrics.get('follow_failures_total{step="test"}')
            return metrics.get('follow_step_running_seconds{step="train"}')

        self.wait_for(is_training)
        process = self.wait_for(lambda: self._process_of(rank))
        self.wait_for(lambda: " epoch 1/" in self.said().rpartition(f"is written to {CANDIDATE}")[2])
        if moment == "upload":
            self.wait_for(self._is_uploading.is_set)
        os.kill(process, signal.SIGKILL)

    def finish_training(self):
        """Lets the job publish its model, and returns its report."""
        self._may_upload.set()
        assert self.await_verdict()
        return json.loads(self._report.read_text())

    def wait_for(self, condition):
        end = time.monotonic() + 300
        while not (result := condition()):
            assert self._process.poll() is None, "the follower has ended"
            assert time.monotonic() < end, self._metrics()
            time.sleep(0.1)
        return result

    def _end(self):
        self._process.terminate()
        status = self._process.wait()
        if not self._log.closed:
            with self._log:
                sys.stderr.write(self.said())
        return status

    def said(self):
        self._log.seek(0)
        return self._log.read()

    def _metrics(self):
        with contextlib.suppress(ConnectionRefusedError):
            return metrics_at(self._address)
        return {}

    def _delay_upload(self, method, path):
        if method == "PUT" and ".follow/retrained/" in path and "/manifest.json" in path:
            self._is_uploading.set()
            self._may_upload.wait()

    @staticmethod
    def _process_of(rank):
        asked = subprocess.run([CONCERTO, "job", "status", "--control-file", "job", "--json"], capture_output=True)
        members = json.loads(asked.stdout)["members"] if asked.returncode == 0 else []
        return next((member["process"] for member in members if member["rank"] == rank), None)


class Server:
    """A process of `concerto serve`. Use it in a `with` statement."""

    def __init__(self, *options, model=MODEL):
        self._process = subprocess.Popen([CONCERTO, "serve", model, "--listen", "127.0.0.1:0", *options],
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

    def metric(self, name):
        return metrics_at(self._address)[name]

    def version(self):
        """A strong read waits until the server has loaded the current version and read the event store."""
        return self.ask("/recommend", user="guest", fallback="popular", level="strong")["version"]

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
    answers, stop = [], threading.Event()

    def keep_asking():
        while not stop.wait(0.02):
            answer = server.ask("/recommend", user=customer)
            assert len(answer["items"]) == 10
            answers.append(answer["version"])

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        asking = pool.submit(keep_asking)
        try:
            yield answers
        finally:
            stop.set()
        asking.result()
