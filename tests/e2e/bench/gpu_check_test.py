#!/usr/bin/env python3
"""bench/gpu-check with programs that only pretend: how steps that pass, fail, hang or write nothing are recorded.

No GPU is needed, and nothing is measured. That the real programs work is what gpu-check itself is for.
"""
import gzip
import importlib.machinery
import importlib.util
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(os.environ.get("CONCERTO_SOURCE", pathlib.Path(__file__).resolve().parents[3]))
GPU_CHECK = ROOT / "bench/gpu-check"


def load():
    sys.dont_write_bytecode = True
    loader = importlib.machinery.SourceFileLoader("gpu_check", str(GPU_CHECK))
    module = importlib.util.module_from_spec(importlib.util.spec_from_loader("gpu_check", loader))
    loader.exec_module(module)
    return module


DEVICE = '''
if "--device" in sys.argv:
    print("a library warns of something", file=sys.stderr, flush=True)
    print(json.dumps({"name": "Pretended GPU", "driver": "1.2"}))
    sys.exit(0)
'''
BENCH = '''#!/usr/bin/env python3
import json, pathlib, sys, time
def value(name): return sys.argv[sys.argv.index(name) + 1]
''' + DEVICE + '''
step, out = value("--only"), pathlib.Path(value("--out"))
if step == "als":
    out.write_text(json.dumps({"milliseconds": 9.5}))
elif step == "cholesky":
    print("what went wrong")
    sys.exit(1)
elif step == "sgd":
    out.write_text(json.dumps({"first": 1}))
    time.sleep(60)
elif step == "top_k":
    out.write_text(json.dumps({"problems": ["NaN in the output"]}))
elif step == "build":
    out.write_text('{"torn": ')
elif step == "loss":
    pass
'''
NO_DEVICE = '''#!/usr/bin/env python3
import sys
print("this machine has no NVIDIA driver")
sys.exit(3)
'''
CONFORMANCE = '''#!/usr/bin/env python3
import json, os, sys
def value(name): return next(word.split("=", 1)[1] for word in sys.argv if word.startswith(name + "="))
if "--gtest_list_tests" in sys.argv:
    print("Running main() from gtest_main.cc")
    print("Backends/Als.\\n  CgRowsAgree/CpuAVX2Explicit\\n  MomentumAgrees/CudaExplicit  # GetParam() = ...")
    print("  MomentumAgrees/CudaImplicit\\nBackends/Sgd.\\n  OneBlockAgrees/Cuda")
    sys.exit(0)
assert os.environ["CONCERTO_REQUIRE_GPU"] == "1"
if os.environ["GTEST_SHARD_INDEX"] != "0":  # all cases are in the first shard
    sys.exit(0)
OUTCOME
'''
PASSING = '''
cases = [{"name": "MomentumAgrees/CudaExplicit", "status": "RUN", "result": "COMPLETED"},
         {"name": "CgRowsAgree/CpuAVX2Explicit", "status": "NOTRUN", "result": "SUPPRESSED"}]
out = value("--gtest_output").split(":", 1)[1]
open(out, "w").write(json.dumps({"testsuites": [{"name": "Backends/Als", "testsuite": cases}]}))
'''
CRASHING = '''
print("[ RUN      ] Backends/Als.A/Cuda\\n[       OK ] Backends/Als.A/Cuda (1 ms)\\n[ RUN      ] Backends/Als.B/Cuda")
print("[  FAILED  ] Backends/Als.B/Cuda, where GetParam() = 3 (1 ms)\\n[ RUN      ] Backends/Als.C/Cuda", flush=True)
os.abort()
'''
CONCERTO = '''#!/usr/bin/env python3
import json, os, pathlib, sys
def value(name): return sys.argv[sys.argv.index(name) + 1]
if sys.argv[1] == "synth":
    pathlib.Path(value("--out")).mkdir()
    pathlib.Path(value("--out"), "train.txt").write_text("0 1\\n2 0\\n")
elif sys.argv[1] == "train":
    assert value("--backend") == "cuda"
    workers = int(os.environ.get("WORKERS", 1))
    loss, transport = 100.0, "nccl" if "cluster.collectives=nccl" in sys.argv else "gloo"
    backend, level, calls = "cuda", "strong", 4
    if workers == 2:
        ON_TWO
    pathlib.Path(value("--report")).write_text(json.dumps({
        "epochs": [{"seconds": seconds / workers} for seconds in (9, 0.01, 0.02, 0.03)],
        "final": {"loss": loss, "device_counts": {"sends": calls}},
        "machine": {"backend": backend}, "replication": {"ranks": workers, "collectives": transport, "level": level}}))
'''
LAUNCHER = '''#!/bin/sh
export WORKERS=$2
while [ "$1" != -- ]; do shift; done
shift
exec "$@"
'''
IMPLICIT_SOLVER = '''
class AlternatingLeastSquares:
    def __init__(self, factors, regularization, alpha, iterations, random_state):
        pass
    def fit(self, user_items, show_progress, callback):
        assert user_items.toarray().tolist() == [[0, 1], [0, 0], [1, 0]]
        for epoch, seconds in enumerate((9, 0.05, 0.05)):
            callback(epoch, seconds, None)
'''


class GpuCheckTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.bundle = pathlib.Path(folder.name) / "bundle"
        self.out = pathlib.Path(folder.name) / "out"
        self.tools = pathlib.Path(folder.name) / "tools"
        for part in (self.bundle / "bin", self.tools):
            part.mkdir(parents=True)
        (self.bundle / "COMMIT").write_text("abc123\n")

    def program(self, path, text):
        path.write_text(text)
        path.chmod(0o755)

    def check(self, *steps, bench=BENCH, conformance=PASSING, scale=1.0):
        self.program(self.bundle / "bin/bench_cuda", bench)
        self.program(self.bundle / "bin/conformance_test", CONFORMANCE.replace("OUTCOME", conformance))
        environment = {**os.environ, "PATH": f"{self.tools}:{os.environ['PATH']}", "PYTHONPATH": str(self.tools)}
        environment.pop("CUDA_VISIBLE_DEVICES", None)
        return subprocess.run([sys.executable, GPU_CHECK, "--bundle", self.bundle, "--out", self.out,
                               "--limit-scale", str(scale), *(["--only", *steps] if steps else [])],
                              capture_output=True, text=True, check=False, env=environment)

    def result(self, step):
        return json.loads((self.out / f"{step}.json").read_text())

    def test_without_a_device_every_step_says_so(self):
        done = self.check(bench=NO_DEVICE)
        self.assertEqual(done.returncode, 1, done.stderr)
        for step in load().STEPS:
            self.assertEqual((self.result(step)["status"], self.result(step)["reason"]),
                             ("no device", "this machine has no NVIDIA driver"))
        self.assertEqual(len(json.loads((self.out / "summary.json").read_text())["steps"]), len(load().STEPS))
        self.assertIn("no device: this machine has no NVIDIA driver", done.stdout)

    def test_a_step_that_passes_keeps_what_it_measured_and_where(self):
        done = self.check("als")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        result = self.result("als")
        self.assertEqual((result["status"], result["result"]), ("passed", {"milliseconds": 9.5}))
        self.assertEqual((result["commit"], result["device"]["name"]), ("abc123", "Pretended GPU"))
        self.assertEqual(result["command"][1:3], ["--only", "als"])
        self.assertEqual([path.name for path in self.out.iterdir() if "measured" in path.name], [])

    def test_failures_are_recorded_and_the_next_step_runs(self):
        done = self.check("als", "cholesky", "top_k", "build", "loss")
        self.assertEqual(done.returncode, 1)
        self.assertEqual({step: self.result(step)["status"] for step in ("als", "cholesky", "top_k", "build", "loss")},
                         {"als": "passed", "cholesky": "failed", "top_k": "failed", "build": "failed",
                          "loss": "failed"})
        self.assertEqual(self.result("cholesky")["tail"], ["what went wrong"])
        self.assertEqual(self.result("top_k")["reason"], "NaN in the output")
        self.assertEqual(self.result("build")["reason"], "it wrote no result")

    def test_a_step_that_hangs_is_ended_and_keeps_what_it_had_written(self):
        done = self.check("sgd", "als", scale=0.1)
        self.assertEqual(done.returncode, 1)
        result = self.result("sgd")
        self.assertEqual((result["status"], result["result"]), ("timed out", {"first": 1}))
        self.assertEqual(self.result("als")["status"], "passed")

    def test_benchmarks_fit_their_group_and_the_most_important_come_first(self):
        module = load()
        seconds, steps = module.GROUPS["benchmarks"]
        self.assertLessEqual(sum(module.LIMITS[step] for step in steps), seconds)
        self.assertEqual(set(steps[:7]), {"als", "sgd", "subspace", "top_k", "build", "loss", "target"})

    def test_a_group_has_a_limit_of_its_own(self):
        self.assertEqual(self.check("als").returncode, 0)
        module = load()
        module.GROUPS["benchmarks"] = (1.2, module.GROUPS["benchmarks"][1])
        module.Check(self.bundle, self.out, 1.0).run_steps({"sgd", "target"})
        self.assertEqual(self.result("sgd")["status"], "timed out")
        self.assertEqual((self.result("target")["status"], self.result("target")["reason"]),
                         ("timed out", "the steps before it used up the time of their group"))

    def test_conformance_is_summed_up(self):
        done = self.check("conformance")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertEqual(self.result("conformance")["result"]["passed"], ["Backends/Als.MomentumAgrees/CudaExplicit"])

    def test_shards_run_beside_each_other_and_count_as_one(self):
        cases = {0: "Als.A/Cuda", 1: "Als.B/Cuda", 2: "Als.C/Cuda"}
        body = f"""
shard = int(os.environ["GTEST_SHARD_INDEX"])
assert os.environ["GTEST_TOTAL_SHARDS"] == "3"
print("[ RUN      ] " + {cases!r}[shard], flush=True)
if shard < 2: print("[       OK ] " + {cases!r}[shard], flush=True)
if shard == 2: os.abort()
"""
        self.assertEqual(self.check("als").returncode, 0)
        self.program(self.bundle / "bin/conformance_test", "#!/usr/bin/env python3\nimport os\n" + body)
        check = load().Check(self.bundle, self.out, 1.0)
        _, done, summary = check.run_gtest("conformance", 60, [], ["*"], 3)
        self.assertNotEqual(done.returncode, 0)
        self.assertEqual(summary, {"passed": ["Als.A/Cuda", "Als.B/Cuda"], "failed": [], "skipped": [],
                                   "unfinished": ["Als.C/Cuda"]})

    def test_a_crash_names_what_had_passed_and_what_had_not_ended(self):
        self.assertEqual(self.check("conformance", conformance=CRASHING).returncode, 1)
        result = self.result("conformance")
        self.assertEqual(result["status"], "failed")
        self.assertEqual(result["result"], {"passed": ["Backends/Als.A/Cuda"], "failed": ["Backends/Als.B/Cuda"],
                                            "skipped": [], "unfinished": ["Backends/Als.C/Cuda"]})

    def test_skipped_cases_are_no_pass(self):
        skipping = PASSING.replace('"COMPLETED"', '"SKIPPED"')
        self.assertEqual(self.check("conformance", conformance=skipping).returncode, 1)
        self.assertEqual(self.result("conformance")["status"], "failed")

    def sanitizer(self, last_words, status=0):
        self.program(self.tools / "compute-sanitizer", "#!/usr/bin/env python3\nimport subprocess, sys\n"
                     "status = subprocess.run(sys.argv[5:]).returncode\n"
                     f"print({last_words!r})\nsys.exit({status} or status)\n")

    def test_a_clean_sanitizer_passes_on_the_chosen_cases(self):
        self.sanitizer("========= ERROR SUMMARY: 0 errors")
        done = self.check("memcheck")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        words = self.result("memcheck")["command"]
        self.assertEqual(words[1:5], ["--tool", "memcheck", "--error-exitcode", "86"])
        self.assertIn("--gtest_filter=Backends/Als.MomentumAgrees/CudaExplicit:Backends/Sgd.OneBlockAgrees/Cuda", words)

    def test_errors_of_a_sanitizer_fail(self):
        self.sanitizer("========= RACECHECK SUMMARY: 2 hazards displayed (2 errors, 0 warnings)", 86)
        self.assertEqual(self.check("racecheck").returncode, 1)
        self.assertEqual((self.result("racecheck")["status"], self.result("racecheck")["result"]["errors"]),
                         ("failed", 2))

    def test_a_sanitizer_that_does_not_serve_the_device_has_not_run(self):
        self.sanitizer("========= Error: Device not supported. Please refer to the documentation", 1)
        self.assertEqual(self.check("memcheck", "als").returncode, 0)
        self.assertEqual(self.result("memcheck")["status"], "not run")
        self.assertEqual(self.check("memcheck").returncode, 1, "nothing ran")

    def test_a_sanitizer_without_a_summary_is_not_clean(self):
        self.sanitizer("nothing to see")
        self.assertEqual(self.check("memcheck").returncode, 1)
        self.assertEqual(self.result("memcheck")["status"], "failed")

    def test_packed_files_are_unpacked_once(self):
        (self.bundle / "lib").mkdir()
        self.assertEqual(self.check("als").returncode, 0)
        bench = self.bundle / "bin/bench_cuda"
        with gzip.open(self.bundle / "bin/bench_cuda.gz", "wb") as packed:
            packed.write(bench.read_bytes())
        (self.bundle / "bin/bench_cuda.gz").chmod(0o755)
        bench.unlink()
        subprocess.run([sys.executable, GPU_CHECK, "--bundle", self.bundle, "--out", self.out, "--unpack"], check=True)
        self.assertTrue(os.access(bench, os.X_OK))
        with gzip.open(self.bundle / "lib/libsome.so.1.gz", "wb") as packed:
            packed.write(b"the library")
        self.assertEqual(self.check("als").returncode, 0)
        self.assertEqual((self.bundle / "lib/libsome.so.1").read_bytes(), b"the library")
        self.assertEqual(self.check("als").returncode, 0)
        self.assertEqual(sorted(path.name for path in (self.bundle / "lib").iterdir()),
                         ["libsome.so.1", "libsome.so.1.gz"])

    def test_the_report_has_the_machine_the_times_and_the_output_of_failed_steps(self):
        bench = BENCH.replace('{"milliseconds": 9.5}', '{"steps": {"als": {"rows": [{"name": "cg", "median_ms": 3}]}}}')
        done = self.check("als", "cholesky", bench=bench)
        report = (self.out / "report.md").read_text()
        self.assertTrue(done.stdout.endswith(report))
        for part in ("x Pretended GPU", "- commit: abc123", "| als | passed |", "| als | cg | 3.00 |", "### cholesky",
                     "what went wrong"):
            self.assertIn(part, report)

    def test_a_small_gpu_gets_more_time_and_skips_what_does_not_fit(self):
        small = BENCH.replace('"driver": "1.2"', '"multiprocessors": 40, "memory_bytes": 16e9')
        self.assertEqual(self.check("als", "subspace_msd", bench=small).returncode, 0)
        self.assertEqual(self.result("subspace_msd")["status"], "not run")
        self.assertEqual([load().Check(self.bundle, self.out, scale).scale for scale in (None, 2.0)], [6, 2.0])

    def machine(self, gpus, on_two="pass"):
        self.program(self.tools / "nvidia-smi", "#!/bin/sh\n" + "".join(f"echo 'GPU {n}: X'\n" for n in range(gpus)))
        self.program(self.bundle / "bin/concerto", CONCERTO.replace("ON_TWO", on_two))
        self.program(self.bundle / "bin/concerto-launch", LAUNCHER)

    def test_two_gpus_are_skipped_on_one(self):
        self.machine(1)
        self.assertEqual(self.check("two_gpus", "als").returncode, 0)
        self.assertEqual(self.result("two_gpus")["status"], "not run")
        self.assertIn("needs two GPUs", self.result("two_gpus")["reason"])

    def test_two_gpus_are_compared_with_one(self):
        self.machine(2)
        done = self.check("two_gpus")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertIn("| two_gpus | als epoch, 1 GPU | 20.00 |", done.stdout)
        self.assertIn("| two_gpus | sgd epoch, 2 GPUs | 10.00 |", done.stdout)

    def test_two_gpus_fail_with_another_loss_or_transport_or_an_error(self):
        for on_two, reason in (("loss = 101.0", "als: the loss is 100.0 on one GPU, but 101.0 on two"),
                               ("loss = None", "but None on two"), ("transport = 'gloo'", "found gloo"),
                               ("calls = 0", "0 calls of NCCL"), ("level = 'bounded'", "at the level bounded"),
                               ("backend = 'cpu'", "expected the backend cuda, found cpu"),
                               ("sys.exit(0)", "cannot read the result"), ("sys.exit('no NCCL')", "exit status 1")):
            with self.subTest(on_two):
                self.machine(2, on_two)
                self.assertEqual(self.check("two_gpus").returncode, 1)
                self.assertIn(reason, self.result("two_gpus")["reason"])
        self.assertEqual(self.result("two_gpus")["tail"], ["no NCCL"])

    def implicit(self, has_cuda):
        (self.tools / "implicit/gpu").mkdir(parents=True)
        (self.tools / "implicit/__init__.py").write_text("__version__ = '9.9'\n")
        (self.tools / "implicit/gpu/__init__.py").write_text(f"HAS_CUDA = {has_cuda}\n")
        (self.tools / "implicit/gpu/als.py").write_text(IMPLICIT_SOLVER)

    def test_concerto_is_timed_even_if_implicit_cannot_run(self):
        self.machine(1)
        self.implicit(has_cuda=False)
        done = self.check("implicit")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertIn("implicit did not run: it was built without CUDA", done.stdout)
        self.assertIn("| implicit | Concerto, ALS epoch | 20.00 |", done.stdout)

    @unittest.skipUnless(importlib.util.find_spec("scipy"), "needs SciPy")
    def test_implicit_is_timed_on_the_same_data(self):
        self.machine(1)
        self.implicit(has_cuda=True)
        self.assertIn("| implicit | implicit 9.9, ALS epoch | 50.00 |", self.check("implicit").stdout)

    def test_few_cases_are_sanitized_and_all_of_them_exist(self):
        self.assertLessEqual(len(load().SANITIZED), 30)
        sources = "".join(path.read_text() for path in pathlib.Path(__file__).parents[2].glob("conformance/*_test.cpp"))
        for name in load().SANITIZED:
            self.assertTrue(f"TEST_P({name.replace('.', ', ')})" in sources, name)


if __name__ == "__main__":
    unittest.main()
