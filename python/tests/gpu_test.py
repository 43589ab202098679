"""The GPU from Python. The simulated GPU replaces the wheel's engine in a child process."""
import importlib.metadata
import os
import pathlib
import pickle
import re
import subprocess
import sys

import pytest
import scipy.sparse
from concerto_mf import Factorization
from concerto_mf.als import AlternatingLeastSquares
from samples import tastes

ON_A_GPU = """
import logging, os, pickle, sys
import numpy as np, scipy.sparse
from concerto_mf import Factorization
from concerto_mf.als import AlternatingLeastSquares
from samples import tastes

logging.basicConfig(level=logging.INFO, stream=sys.stdout)
data = tastes(60, 40, 4)
usual = {"objective": "implicit", "rank": 8, "epochs": 2, "settings": {"compute.gather": "fp32"}}
on_cpu = Factorization(**usual).fit(data)
for workers in (1, 2):
    print("workers:", workers)
    model = Factorization(**usual, device="cuda", workers=workers).fit(data)
    assert np.allclose(model.item_factors_, on_cpu.item_factors_, atol=5e-3)
    assert np.allclose(model.recommend("u1")[1], on_cpu.recommend("u1")[1], atol=5e-3)
assert model.partial_fit([("new", "i1")]).similar_users("new", 1)[0].shape == (1,)
assert np.allclose(Factorization(**usual, device="cuda:1").fit(data).item_factors_, on_cpu.item_factors_, atol=5e-3)
matrix = scipy.sparse.random(40, 30, 0.2, "csr", np.float32, random_state=1)
models = [AlternatingLeastSquares(8, 1.0, iterations=2, random_state=1, use_gpu=use_gpu) for use_gpu in (False, True)]
for one in models:
    one.fit(matrix, show_progress=False)
assert 0 < np.abs(models[0].item_factors - models[1].item_factors).max() < 0.02
with open(sys.argv[1], "wb") as file:
    pickle.dump(model, file)
"""


@pytest.mark.skipif(os.path.exists("/proc/driver/nvidia"), reason="this machine has a GPU")
def test_without_a_gpu_the_error_is_clear_and_auto_uses_the_cpu():
    with pytest.raises(ValueError, match=r"driver|without CUDA"):
        Factorization("implicit", device="cuda").fit(tastes())
    with pytest.raises(ValueError, match=r"driver|without CUDA"):
        AlternatingLeastSquares(use_gpu=True).fit(scipy.sparse.csr_matrix([[1.0]]), show_progress=False)
    assert Factorization("implicit", rank=4, device="auto").fit(tastes()).knows(["u1"])[0]


@pytest.mark.skipif("CONCERTO_TEST_BUILD" not in os.environ, reason="the simulated GPU is not built")
def test_trains_and_recommends_on_the_simulated_gpu(tmp_path):
    build = pathlib.Path(os.environ["CONCERTO_TEST_BUILD"])
    # As on a machine with only a driver, there are only the libraries that the extra `gpu` installs.
    extra = " ".join(line for line in importlib.metadata.requires("concerto-mf") if re.search("extra == .gpu.$", line))
    for package, library, mock in (("nvidia-nccl", "libnccl.so.2", "libfake_nccl.so"),
                                   ("nvidia-cuda-runtime", "libcudart.so.13", "libfake_cudart.so")):
        if package in extra:
            (tmp_path / library).symlink_to(next(build.rglob(mock)))
    environment = {"LD_PRELOAD": str(build / "emulated_engine/libconcerto_engine.so"),
                   "LD_LIBRARY_PATH": f"{tmp_path}:{build}",
                   "FAKE_NCCL_PROCESSES": "1", "CUDA_VISIBLE_DEVICES": "0,1"}
    done = subprocess.run([sys.executable, "-c", ON_A_GPU, tmp_path / "pickle"], env=os.environ | environment,
                          cwd=pathlib.Path(__file__).parent, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "communicating over nccl" in done.stdout.partition("workers: 2")[2]
    assert pickle.loads((tmp_path / "pickle").read_bytes()).knows(["new"])[0]
