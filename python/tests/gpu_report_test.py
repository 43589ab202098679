"""Rehearses the GPU report and its notebook on two simulated GPUs, with a mock nvidia-smi and a local package index."""
import importlib.metadata
import json
import os
import pathlib
import re
import runpy
import shutil
import signal
import subprocess
import sys
import time
import zipfile

import pytest
from concerto_mf import _programs
from concerto_mf.gpu_report.installing import LIBRARIES, PACKAGE

CHECKOUT = pathlib.Path(os.environ["CONCERTO_MANUAL"])
BUILD = pathlib.Path(os.environ.get("CONCERTO_TEST_BUILD", ""))
needs_simulation = pytest.mark.skipif("CONCERTO_TEST_BUILD" not in os.environ, reason="the simulated GPU is not built")

NVIDIA_SMI = """#!/bin/sh
case "$1" in
  -L) printf 'GPU 0: Tesla T4\\nGPU 1: Tesla T4\\n' ;;
  --query*) printf 'Tesla T4, 15360 MiB, 550.54, 7.5\\nTesla T4, 15360 MiB, 550.54, 7.5\\n' ;;
  *) echo "| NVIDIA-SMI 550.54   Driver Version: 550.54   CUDA Version: $DRIVER_CUDA |" ;;
esac
"""
# Starts an installed program on the simulated GPU. A test plants a fault as shell code in the variable FAULT.
PROGRAM = """#!/bin/sh
eval "$FAULT"
LD_PRELOAD={build}/emulated_engine/libconcerto_engine.so exec {program} "$@"
"""
HANG = 'if [ "$1" = synth ]; then trap "" TERM; echo planted hang; echo $$ >pid.new; mv pid.new pid; exec sleep 600; fi'
IMPLICIT_SOLVER = """
import os
assert "concerto-" not in os.environ["LD_LIBRARY_PATH"], "implicit must keep its own CUDA libraries"
class AlternatingLeastSquares:
    def __init__(self, **parameters):
        pass
    def fit(self, user_items, show_progress, callback):
        assert user_items.nnz == 500
        for epoch, seconds in enumerate((9, 0.05, 0.05)):
            callback(epoch, seconds, None)
"""


def write_wheel(folder, name, version, files):
    stem = f"{name.replace('-', '_')}-{version}"
    files = files | {f"{stem}.dist-info/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n",
                     f"{stem}.dist-info/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
                     f"{stem}.dist-info/RECORD": ""}
    path = folder / f"{stem}-py3-none-any.whl"
    with zipfile.ZipFile(path, "w") as wheel:
        for member, content in files.items():
            entry = zipfile.ZipInfo(member)
            entry.external_attr = 0o100755 << 16
            wheel.writestr(entry, content)
    return path


def concerto_wheel(cuda):
    """Writes a wheel with the installed report and the simulated programs, as if that CUDA version had built it."""
    files = {str(path.relative_to(PACKAGE.parent)): path.read_bytes()
             for path in (PACKAGE / "__init__.py", *PACKAGE.glob("gpu_report/*.py"))}
    for name in ("concerto", "concerto-launch"):
        files[f"concerto_mf/bin/{name}"] = PROGRAM.format(build=BUILD, program=_programs.path_of(name))
    if cuda:
        files["concerto_mf/nvcc-version.txt"] = f"Cuda compilation tools, release {cuda}\n"
    return write_wheel(pathlib.Path.cwd(), "concerto-mf", "1.0+cu12" if cuda == "12.9" else "1.0", files)


@pytest.fixture
def machine(tmp_path, monkeypatch):
    """A machine with two T4s and a driver for CUDA 13. Only the index has the simulated NCCL."""
    tools = tmp_path / "tools"
    (tools / "implicit/gpu").mkdir(parents=True)
    (tools / "implicit/__init__.py").write_text("__version__ = '9.9'\n")
    (tools / "implicit/gpu/__init__.py").write_text("HAS_CUDA = True\n")
    (tools / "implicit/gpu/als.py").write_text(IMPLICIT_SOLVER)
    (tools / "nvidia-smi").write_text(NVIDIA_SMI)
    (tools / "nvidia-smi").chmod(0o755)
    (tools / "libcudart.so.13").symlink_to(BUILD / "libfake_cudart.so")
    nccl = {"nvidia/nccl/lib/libnccl.so.2": (BUILD / "libfake_nccl.so").read_bytes()}
    for requirement in LIBRARIES[12] + LIBRARIES[13]:
        name = re.match(r"[\w-]+", requirement)[0]
        write_wheel(tools, name, "13.0", nccl if "nccl" in name else {})
    variables = {"PATH": f"{tools}:{os.environ['PATH']}", "PYTHONPATH": tools, "LD_LIBRARY_PATH": f"{tools}:{BUILD}",
                 "PIP_NO_INDEX": 1, "PIP_FIND_LINKS": tools, "TMPDIR": tmp_path, "DRIVER_CUDA": "13.0",
                 "FAKE_NCCL_PROCESSES": 1, "CUDA_VISIBLE_DEVICES": "0,1"}
    for name, value in variables.items():
        monkeypatch.setenv(name, str(value))
    monkeypatch.chdir(tmp_path)


def command(source, *options):
    return [sys.executable, source / "concerto_mf/gpu_report", "--tiny", *options]


def saved():
    return pathlib.Path("gpu-report.md").read_text()


def statuses():
    return dict(re.findall(r"^\| (\w+) \| ([a-z ]+) \| \d+ \|", saved(), re.MULTILINE))


def run(source, *options):
    done = subprocess.run(command(source, *options), capture_output=True, text=True, check=False)
    assert saved() in done.stdout and not done.stderr, done.stdout + done.stderr
    return done.returncode


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def hung_process_has_ended():
    try:
        return pathlib.Path("/proc", pathlib.Path("pid").read_text().strip(), "cmdline").read_bytes() == b""
    except (FileNotFoundError, ProcessLookupError):
        return True


@needs_simulation
@pytest.mark.usefixtures("machine")
class TestOnTheSimulatedGpus:
    def test_every_step_passes_with_the_wheel_that_fits_the_driver(self, monkeypatch):
        monkeypatch.setenv("DRIVER_CUDA", "12.4")
        concerto_wheel("12.9")
        assert run(concerto_wheel("13.0"), "--limit-scale", "5") == 0, saved()
        assert list(statuses().values()) == ["passed"] * 9
        for part in ("1.0+cu12", "nvidia_nccl_cu12", "| sparse | 256 factors, GPU |", "0 of 600 recommendations differ",
                     "| implicit 9.9, ALS epoch | 50.00 |", "| two_gpus | sgd epoch, 2 GPUs |", "the queues carried",
                     "| nccl 2."):
            assert part in saved()
        assert not list(pathlib.Path().glob("concerto-*"))

    def test_the_notebook_reports_a_wrong_kernel_and_a_crash(self, monkeypatch, capsys):
        monkeypatch.setenv("FAULT", 'case "$*" in doctor*) export SIMT_FAULT=wrong-fragment-layout ;; '
                                    '*"--backend cpu"*) echo planted crash; ulimit -c 0; kill -SEGV $$ ;; esac')
        concerto_wheel("13.0")
        names = {}
        for cell in json.loads((CHECKOUT / "examples/gpu.ipynb").read_text())["cells"]:
            if cell["cell_type"] == "code":
                assert not cell["outputs"]
                exec("".join(cell["source"]), names)
                names["OPTIONS"] = ["--tiny", "--only", "self_check", "dense", "implicit"]
        assert names["process"].returncode == 1
        assert list(statuses().values()) == ["passed"] * 3 + ["failed", "failed", "passed"]
        for part in ("nvidia_nccl_cu13", "report this as a bug", "signal 11", "planted crash"):
            assert part in saved()
        assert capsys.readouterr().out.endswith(saved() + "\n")

    def test_a_hang_is_ended_and_the_next_step_follows(self, monkeypatch):
        monkeypatch.setenv("FAULT", HANG)
        monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "0")
        assert run(concerto_wheel("13.0"), "--only", "dense", "eventual", "--limit-scale", "0.01") == 1
        assert (statuses()["dense"], statuses()["eventual"]) == ("timed out", "skipped")
        assert "planted hang" in saved() and hung_process_has_ended()

    @pytest.mark.parametrize(("number", "status"), [(signal.SIGTERM, "interrupted"), (signal.SIGKILL, "running")])
    def test_the_report_survives_a_signal(self, monkeypatch, number, status):
        monkeypatch.setenv("FAULT", HANG.replace('trap "" TERM;', ""))
        with subprocess.Popen(command(concerto_wheel("13.0"), "--only", "dense", "sparse")) as process:
            try:
                wait_until(pathlib.Path("pid").exists)
            finally:
                process.send_signal(number)
        assert process.returncode != 0
        assert (statuses()["dense"], statuses()["sparse"]) == (status, "not started")
        assert "concerto synth" in saved()
        wait_until(hung_process_has_ended)

    @pytest.mark.parametrize(("driver", "cuda", "reason"), [
        ("12.4", "13.0", "use the wheel with +cu12"), ("13.0", None, "no CUDA backend"),
        ("11.8", "12.9", "driver 525")])
    def test_a_wheel_that_cannot_work_is_explained(self, monkeypatch, driver, cuda, reason):
        monkeypatch.setenv("DRIVER_CUDA", driver)
        assert run(concerto_wheel(cuda)) == 1
        assert reason in saved() and statuses()["self_check"] == "not started"

    @pytest.mark.parametrize("mode", [0o755, 0o644])
    def test_a_checkout_is_built_for_the_driver_and_the_gpu(self, tmp_path, mode):
        shutil.copytree(PACKAGE / "gpu_report", "sources/python/concerto_mf/gpu_report")
        shutil.copy(PACKAGE / "__init__.py", "sources/python/concerto_mf")
        script = tmp_path / "sources/scripts/build-for-gpu"
        script.parent.mkdir()
        script.write_text('#!/bin/sh\necho "cannot build for $*"; exit 1\n')
        script.chmod(mode)
        assert run(tmp_path / "sources/python") == 1
        assert "cannot build for 13 75-real" in saved()


def gpu_extra(distribution):
    return [line.partition(";")[0] for line in distribution.requires if line.endswith('extra == "gpu"')]


def test_the_extra_of_each_wheel_has_the_libraries_that_the_report_installs(tmp_path):
    installed = importlib.metadata.distribution("concerto-mf")
    if installed.version.endswith("+cu12"):
        assert gpu_extra(installed) == LIBRARIES[12]
        return
    assert gpu_extra(installed) == LIBRARIES[13]
    for name, text in ((f"concerto_mf-{installed.version}.dist-info/METADATA", installed.read_text("METADATA")),
                       ("concerto_mf/nvcc-version.txt", "Cuda compilation tools, release 12.9\n")):
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text(text)
    runpy.run_path(str(CHECKOUT / "packaging/wheel/repair.py"))["label_cuda_12"](tmp_path)
    labeled = importlib.metadata.Distribution.at(tmp_path / f"concerto_mf-{installed.version}+cu12.dist-info")
    assert (labeled.version, gpu_extra(labeled)) == (f"{installed.version}+cu12", LIBRARIES[12])
