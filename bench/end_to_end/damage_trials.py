"""Trials that damage snapshots and models, or disturb the process that writes them, and judge what is read afterwards.

A trial returns a few words for how it ended well, or raises WrongError. bench/damage draws them; the suite goes through
some in order.
"""
import json
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]
CONFIG = """
data.train = "../data/train.txt"
model = {{defaults = "fixed", rank = 5, biases = true, regularization = 0.05}}
solver = {{{solver}, epochs = 3}}
compute = {{backend = "cpu", threads = 1, deterministic = true}}
cluster = {{dead_after_ms = 120000, stalled_after_ms = 120000}}
[output]
model = "the.model"
checkpoints = "the.snapshots"
checkpoint_every = 1
checkpoint_keep = 2
keep_seen = false
"""
MODEL, SNAPSHOTS = "the.model", "the.snapshots"  # the dot keeps them from being part of a drawn folder's name
FIRST, SECOND, THIRD = (f"00000{n}-epoch-{n}" for n in (1, 2, 3))
Finished = subprocess.CompletedProcess[str]


class WrongError(AssertionError):
    """The program has broken a promise."""


def require(holds: object, what: str, finished: Finished) -> None:
    if not holds:
        raise WrongError(f"{what}; {finished.args} ended with {finished.returncode}:\n"
                         f"{finished.stdout}{finished.stderr}")


def compile_faults(folder: pathlib.Path) -> pathlib.Path:
    library = folder / "disk_faults.so"
    subprocess.run(["g++", "-shared", "-fPIC", "-o", library, ROOT / "tests/support/disk_faults.cpp"], check=True)
    return library


def spoil(folder: pathlib.Path, how: str, draw: random.Random) -> pathlib.Path:
    """Flips bits of one byte of one file, or cuts it short; returns the file."""
    file = draw.choice(sorted(path for path in folder.rglob("*") if path.is_file() and path.stat().st_size))
    content = file.read_bytes()
    place = draw.randrange(len(content))
    with file.open("r+b") as opened:
        opened.seek(place)
        if how == "cut":
            opened.truncate()
        else:
            opened.write(bytes([content[place] ^ draw.choice([1 << draw.randrange(8), draw.randrange(1, 256)])]))
    return file


class Scene:
    """A run of three epochs that was lost after its second snapshot, beside the model of an earlier run.

    Of one rank it is SGD, which has state beyond its factors, and a plain model. Of more it is exact ALS, which one
    process takes up, and a model with versions.
    """

    def __init__(self, program: pathlib.Path, faults: pathlib.Path, folder: pathlib.Path, ranks: int) -> None:
        self.program, self.faults = program, faults
        self.start, self.work = folder / "start", folder / "work"
        self.work.mkdir(parents=True)
        solver = 'kind = "sgd"' if ranks == 1 else 'kind = "als", inner = "cholesky"'
        (folder / "run.toml").write_text(CONFIG.format(solver=solver))
        self.train = "train ../run.toml" + (" --set output.tag=new" if ranks > 1 else "")
        self.run_well("synth --users 200 --items 130 --entries 2000 --out ../data")
        self.run_well(f"{self.train} --set output.checkpoint_keep=3", ranks=ranks)
        self.new = self.exported()
        shutil.rmtree(self.work / SNAPSHOTS / THIRD)
        shutil.rmtree(self.work / MODEL)
        self.run_well(self.train.replace("=new", "=old") + " --set model.seed=2 --set output.checkpoints=../earlier")
        self.old = self.exported()
        shutil.copytree(self.work, self.start)

    def reset(self) -> None:
        shutil.rmtree(self.work)
        shutil.copytree(self.start, self.work)

    def call(self, words: str, fault: str = "", ranks: int = 1) -> Finished:
        environment = dict(os.environ)
        if fault:
            environment.update(DISK_FAULT=fault, LD_PRELOAD=str(self.faults),
                               ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0")
        options = f"--nproc-per-node {ranks} --bind none --"
        launcher = [f"{self.program}-launch", *options.split()] if ranks > 1 else []
        return subprocess.run([*launcher, str(self.program), *words.split()], cwd=self.work, env=environment,
                              text=True, errors="replace", stdin=subprocess.DEVNULL, capture_output=True, timeout=300,
                              check=False)

    def run_well(self, words: str, fault: str = "", ranks: int = 1) -> Finished:
        finished = self.call(words, fault, ranks)
        require(finished.returncode == 0, "it has failed", finished)
        return finished

    def exported(self) -> dict[str, bytes]:
        """Ids, factors and biases as a reader of the model gets them."""
        self.run_well(f"export {MODEL} --output-format npy --out export")
        files = {path.name: path.read_bytes() for path in (self.work / "export").iterdir()}
        shutil.rmtree(self.work / "export")
        return files

    def resume(self, snapshot: str, fault: str = "") -> Finished:
        """The run must go on from this snapshot, to the undisturbed run's model."""
        train = self.train.replace("=new", "=resumed")  # a killed run may have published its version
        finished = self.run_well(f"{train} --resume", fault)
        require(f"read checkpoint {snapshot}:" in finished.stderr, f"it has not taken {snapshot}", finished)
        require(self.exported() == self.new, "the model is not the undisturbed run's", finished)
        return finished

    def newest(self, writer: Finished) -> str:
        """All snapshots must be whole, and none be lost that is to be kept or that `writer` has announced."""
        verified = json.loads(self.run_well(f"checkpoint verify {SNAPSHOTS} --json").stdout)
        names = [one["name"] for one in verified["snapshots"]]
        require(names in ([SECOND, FIRST], [THIRD, SECOND, FIRST], [THIRD, SECOND]), f"there are {names}", writer)
        require(THIRD in names or f"{THIRD} is written" not in writer.stderr, "an announced one is lost", writer)
        return str(verified["resume"])

    def calls(self, word: str) -> list[str]:
        """What the rest of the run does to paths with this word in them, as "CALL PATH"."""
        self.reset()
        return re.findall(r"disk fault: (.*)", self.resume(SECOND, f"trace 1 {word}").stderr)

    def damage_snapshot(self, how: str, draw: random.Random) -> str:
        self.reset()
        file = spoil(self.work / SNAPSHOTS / SECOND, how, draw)
        finished = self.resume(FIRST)
        require(f"{SECOND}/{file.name}" in finished.stderr, "the damaged file is not named", finished)
        return "the snapshot before"

    def damage_model(self, how: str, draw: random.Random) -> str:
        self.reset()
        file = spoil(self.work / MODEL, how, draw)
        finished = self.call(f"export {MODEL} --output-format npy --out export")
        require(finished.returncode == 2 and MODEL in finished.stderr, f"damage of {file} is not told", finished)
        return "an error"

    def kill(self, word: str, call: int) -> str:
        self.reset()
        killed = self.call(f"{self.train} --resume", f"kill {call} {word}")
        require(killed.returncode == -signal.SIGKILL, "it was not killed", killed)
        if word == MODEL:
            model = self.exported()
            require(model in (self.old, self.new), "the model is neither the old one nor the new one", killed)
            return "the old model" if model == self.old else "the new model"
        newest = self.newest(killed)
        resumed = self.resume(newest)
        require(not list((self.work / SNAPSHOTS).glob(".run-*")), "what the killed run has left stays", resumed)
        return "the new snapshot" if newest == THIRD else "the snapshot before"

    def fail(self, error: str, call: int) -> str:
        """The snapshots' disk fails with "enospc" or "eio", from the second call on: the first is before training."""
        self.reset()
        finished = self.resume(SECOND, f"{error} {call} {SNAPSHOTS}")
        if self.newest(finished) == THIRD:
            return "the new snapshot"
        reason = "No space left on device" if error == "enospc" else "Input/output error"
        warnings = re.findall(f"a checkpoint was not written.*{reason}", finished.stderr)
        require(len(warnings) == 1, "there is not exactly one warning with the reason", finished)
        return "a warning, and the snapshot before"
