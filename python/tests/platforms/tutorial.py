"""Runs the tutorial's job on Parquet and S3, with the commands and the Python of each environment in the arguments.

This process uploads generated ratings with its own pyarrow, so the environments need none.
"""
import asyncio
import contextlib
import json
import os
import pathlib
import re
import ssl
import subprocess
import sys
import tempfile
import threading
import urllib.request

sys.path.extend([os.path.join(os.environ["CONCERTO_MANUAL"], "tests/e2e"), os.path.dirname(sys.path[0])])
from object_store import CREDENTIALS, MINIO, NO_MINIO, PORT, minio, restart_without_network

if why_not := NO_MINIO if not MINIO else restart_without_network():
    print(why_not)
    sys.exit()

import pyarrow as pa
import pyarrow.fs
import pyarrow.parquet as pq
from first_steps import run
from samples import stars

HERE = pathlib.Path(__file__).resolve().parent


def use_tls(folder):
    """Lets Concerto reach MinIO through TLS, because Arrow, Python and the wheel each have their own OpenSSL."""
    async def forward(reader, writer):
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while data := await reader.read(1 << 16):
                writer.write(data)

    async def relay(requests, answers):
        from_store, to_store = await asyncio.open_connection("127.0.0.1", PORT)
        await asyncio.gather(forward(requests, to_store), forward(from_store, answers))

    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=store", "-addext",
        "subjectAltName=IP:127.0.0.1", "-keyout", folder / "key.pem", "-out", folder / "store.pem")
    context, loop = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), asyncio.new_event_loop()
    context.load_cert_chain(folder / "store.pem", folder / "key.pem")
    server = loop.run_until_complete(asyncio.start_server(relay, "127.0.0.1", 0, ssl=context))
    threading.Thread(target=loop.run_forever, daemon=True).start()
    os.environ.update(AWS_ENDPOINT_URL_S3=f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}",
                      AWS_CA_BUNDLE=str(folder / "store.pem"))


def run_commands(concerto, store):
    ranking = ("--objective", "implicit", "--min-value", 3, "--split", 0.2, "--split-by", "user")
    run(concerto, "inspect", "ratings.parquet")
    run(concerto, "train", "ratings.parquet", "--split", 0.1, "--out", "ratings.model")
    run(concerto, "tune", "s3://shop/ratings", *ranking, "--budget", "60 epochs", "--out", "movies.toml")
    run(concerto, "train", "movies.toml", "--out", "s3://shop/model")
    run(concerto, "similar", "s3://shop/model", "--items", stars()["item"].mode()[0])
    run(concerto, "recommend", "s3://shop/model", "--users", "all", "--top", 3, "--out", "s3://shop/top.parquet")
    top = pq.read_table("shop/top.parquet", filesystem=store)[:3].to_pydict()
    with subprocess.Popen([concerto, "serve", "s3://shop/model", "--listen", "127.0.0.1:0"], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True) as server:
        try:
            address = next(found[0] for line in server.stdout if (found := re.search(r"http://127[\d.:]+", line)))
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with opener.open(f"{address}/recommend?user={top['user'][0]}&top=3") as response:
                assert [int(one["item"]) for one in json.load(response)["items"]] == top["item"]
        finally:
            server.terminate()


with minio():
    # With credentials in a file, both copies of Arrow start their AWS SDK.
    keys = "".join(f"{name.lower()} = {os.environ.pop(name)}\n" for name in CREDENTIALS)
    pathlib.Path(os.environ["AWS_SHARED_CREDENTIALS_FILE"]).write_text("[default]\n" + keys)
    store = pyarrow.fs.S3FileSystem(endpoint_override=os.environ["AWS_ENDPOINT_URL"], region="us-east-1",
                                    allow_bucket_creation=True)
    store.create_dir("shop")
    table = pa.Table.from_pandas(stars().assign(part=stars()["user"] % 3))
    pq.write_to_dataset(table, "shop/ratings", ["part"], filesystem=store)
    use_tls(pathlib.Path(os.environ["AWS_SHARED_CREDENTIALS_FILE"]).parent)
    for environment in [pathlib.Path(name).absolute() for name in sys.argv[1:]]:
        with tempfile.TemporaryDirectory() as folder:
            os.chdir(folder)
            pq.write_table(table, "ratings.parquet")
            run_commands(environment / "bin/concerto", store)
            for order in (["pyarrow", "concerto", "pyarrow", "pandas", "pyspark"],
                          ["concerto", "mlflow", "pyarrow", "concerto"]):
                print("passed:", run(environment / "bin/python", HERE / "steps.py", *order), end="", flush=True)
