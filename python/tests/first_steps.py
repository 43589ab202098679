"""What a new user does after `pip install`: train, train with two workers, serve, and send a request.

It needs only the installed package. With --gpu-libraries, it checks that the engine finds NVIDIA's packages instead.
"""
import json
import os
import pathlib
import re
import subprocess
import sys
import sysconfig
import tempfile
import urllib.request

SCRIPTS = pathlib.Path(sysconfig.get_path("scripts"))


def run(*words):
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def create_key(concerto):
    """This loads the system's OpenSSL, which must not use the functions of the release in the wheel."""
    done = subprocess.run([concerto, "key", "new", "key"], capture_output=True, text=True, check=True,
                          env={**os.environ, "LD_DEBUG": "bindings"})
    mixed = re.search(r"binding file \S*/libcrypto\.so\.3 .* to \S*/libcrypto-.*", done.stderr)
    assert not mixed, mixed[0]


def first_steps():
    concerto = SCRIPTS / "concerto"
    assert run(sys.executable, "-m", "concerto_mf", "--version") == run(concerto, "--version")
    create_key(concerto)
    run(concerto, "synth", "--users", 500, "--items", 200, "--entries", 10000, "--out", "data")
    run(concerto, "train", "data/train.txt", "--out", "alone.model")
    run(concerto, "recommend", "alone.model", "--users", "all", "--out", "top.parquet")
    run(concerto, "inspect", "top.parquet")
    run(SCRIPTS / "concerto-launch", "--nproc-per-node", 2, "--", "concerto", "train", "data/train.txt", "--out",
        "my.model", "--set", "output.keep_seen=true", "--report", "report.json")
    assert json.loads(pathlib.Path("report.json").read_text())["replication"]["ranks"] == 2
    with subprocess.Popen([concerto, "serve", "my.model", "--listen", "127.0.0.1:0"], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True) as server:
        try:
            address = next(found[0] for line in server.stdout if (found := re.search(r"http://127[\d.:]+", line)))
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with opener.open(f"{address}/recommend?user=1&top=3", timeout=30) as response:
                assert len(json.load(response)["items"]) == 3
        finally:
            server.terminate()


def gpu_libraries():
    """A toolkit on this machine must not help, so each library has to come from pip's packages."""
    done = subprocess.run([SCRIPTS / "concerto", "doctor"], capture_output=True, text=True, check=False,
                          env={"LD_DEBUG": "libs"})
    for library in ("libnccl.so.2", "libcudart.so.1[23]"):
        assert re.search(rf"calling init: .*/concerto_mf/.*/nvidia/\w+/lib/{library}", done.stderr), library
    # Without a driver, cuBLAS is never loaded. It must be in a folder that the loader has searched.
    searched = {folder for line in re.findall(r"search path=(\S+)", done.stderr) for folder in line.split(":")}
    assert any("concerto_mf" in folder and any(pathlib.Path(folder).glob("libcublas.so.1?")) for folder in searched)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        gpu_libraries() if "--gpu-libraries" in sys.argv else first_steps()
    print("the first steps passed")
