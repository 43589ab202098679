#!/usr/bin/env python3
"""What CMake and scripts/install-dependencies do on systems that lack something. The package managers are mocks."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

SOURCE = pathlib.Path(os.environ["CONCERTO_SOURCE"])
TOOLS = "awk basename bash chmod cmp comm cp cut dirname env grep ln mkdir mktemp paste rm sed sort tail uname wc"


def run(*words, **how):
    done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, check=False,
                          **how)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


class CMakeTest(unittest.TestCase):
    def configure(self, *options):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        return run("cmake", "-G", "Ninja", "-S", SOURCE, "-B", folder, "-DCONCERTO_CUDA=OFF",
                   "-DCONCERTO_BUILD_TESTS=OFF", "-DCONCERTO_BUILD_BENCH=OFF", *options)

    def test_one_error_names_all_missing_dependencies(self):
        hidden = ("ZLIB", "CLI11", "Gloo")
        status, said = self.configure(*(f"-DCMAKE_DISABLE_FIND_PACKAGE_{name}=ON" for name in hidden))
        self.assertEqual((status, said.count("CMake Error")), (1, 1), said)
        self.assertIn("sudo apt-get install zlib1g-dev libcli11-dev On other", said)
        self.assertIn("scripts/install-dependencies --conda", said)

    def test_an_unusable_nvcc_is_an_error_only_if_cuda_is_required(self):
        nvcc = f"-DCMAKE_CUDA_COMPILER={shutil.which('false')}"
        status, said = self.configure("-DCONCERTO_CUDA=AUTO", nvcc)
        self.assertEqual(status, 0, said)
        self.assertIn("without the GPU backend", said)
        status, said = self.configure("-DCONCERTO_CUDA=ON", nvcc)
        self.assertEqual(status, 1, said)
        self.assertIn("accepts none of the installed compilers", said)

    def test_optional_dependencies_may_be_missing(self):
        status, said = self.configure("-DCMAKE_DISABLE_FIND_PACKAGE_Gloo=ON", "-DCONCERTO_CHART_JS=OFF")
        self.assertEqual(status, 0, said)
        self.assertRegex(said, "without Gloo.*without Chart.js")


class InstallerTest(unittest.TestCase):
    def install(self, *arguments, apt=True, recent=True, user=0, conda="micromamba", gcc="16.2.0", cmake="4.4.0"):
        """Returns the status, the messages and the calls of package managers."""
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(suffix=" b")))
        shutil.copytree(SOURCE / "scripts", self.root / "scripts")
        shutil.copy(SOURCE / "environment.yml", self.root)
        (self.root / "bin").mkdir()
        for tool in TOOLS.split():
            (self.root / "bin" / tool).symlink_to(shutil.which(tool))
        mocks = {"../scripts/fetch-arrow": "", "id": f"echo {user}", "getconf": "echo glibc 2", "sudo": "exit 1",
                 "g++": f"echo {gcc}", "cmake": f"echo cmake version {cmake}", "print-specs": "echo specs"}
        if apt:
            mocks |= {"apt-get": "echo apt >>calls", "dpkg-query": "", "dpkg": f"exit {int(not recent)}"}
        if conda:
            mocks[conda] = (f'echo {conda} >>calls; mkdir -p "$4/conda-meta" "$4/bin"; : >specs; '
                            'for name in g++ ar; do cp bin/print-specs "$4/bin/$(uname -m)-conda-linux-gnu-$name"; '
                            'done; cd "$4/conda-meta"; shift 7; '
                            'for package; do : >"${package%%[=>]*}-1-0.json"; done')
        for name, script in mocks.items():
            (self.root / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
            (self.root / "bin" / name).chmod(0o755)
        return self.again(*arguments)

    def again(self, *arguments):
        (self.root / "calls").write_text("")
        result = run("scripts/install-dependencies", *arguments, cwd=self.root, env={"PATH": str(self.root / "bin")})
        return *result, (self.root / "calls").read_text().split()

    def test_apt_is_preferred(self):
        self.assertEqual(self.install()[::2], (0, ["apt"]))
        self.assertEqual(self.install("--conda")[::2], (0, ["micromamba"]))

    def test_an_old_compiler_or_cmake_is_supplemented(self):
        self.assertEqual(self.install(gcc="17", cmake="4.10.1")[::2], (0, ["apt"]))
        for old in {"gcc": "15.2.0"}, {"cmake": "4.3.4"}:
            with self.subTest(old):
                status, said, calls = self.install(**old)
                self.assertEqual((status, calls), (0, ["apt", "micromamba", "micromamba"]), said)
                self.assertIn("--sysroot=/", (self.root / "build/toolchain/bin/g++").read_text())

    def test_conda_takes_over_or_the_remedy_is_named(self):
        for system, conda, reason in (({"apt": False}, "conda", "has no apt"), ({"recent": False}, "mamba", "older"),
                                      ({"user": 1000}, "micromamba", "needs root")):
            with self.subTest(reason):
                status, said, calls = self.install("test", conda=conda, **system)
                self.assertEqual((status, calls), (0, [conda]), said)
                self.assertIn(reason, said)
                status, said, calls = self.install("test", conda=None, **system)
                self.assertEqual((status, calls), (1, []), said)
                self.assertRegex(said, f"{reason}.*Install micromamba.*libfmt-dev")

    def test_the_environment_is_updated_only_if_it_differs_from_its_file(self):
        self.install(apt=False)
        self.assertEqual(self.again("test")[::2], (0, []))
        (self.root / "build/environment/conda-meta/simdjson-1-0.json").unlink()
        self.assertEqual(self.again()[::2], (0, ["micromamba"]))
        (self.root / "environment.yml").write_text("name: other\n")
        self.assertEqual(self.again()[::2], (0, ["micromamba"]))

    def test_system_services_need_apt(self):
        status, said, calls = self.install("cluster", user=1000)
        self.assertEqual((status, calls), (1, []))
        self.assertRegex(said, "ask an administrator to run: apt-get install .*etcd-server")


class CudaHostCompilerTest(unittest.TestCase):
    def choose(self, accepted):
        """Returns the status and the output for an nvcc that accepts the compilers of this shell pattern."""
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in "nvcc", "g++-16", "g++-14", "g++-13":
            (folder / name).write_text(f"#!/bin/sh\ncase $2 in {accepted}) ;; *) exit 1 ;; esac\n")
            (folder / name).chmod(0o755)
        status, said = run(SOURCE / "scripts/lib/cuda_host_compiler", "nvcc", "g++-16",
                           env={"PATH": f"{folder}:{os.environ['PATH']}"})
        return status, said.removeprefix(f"{folder}/")

    def test_the_newest_accepted_compiler_is_chosen(self):
        self.assertEqual(self.choose("*"), (0, "g++-16"))
        self.assertEqual(self.choose("g++-1[34]"), (0, "g++-14"))

    def test_the_remedy_is_named(self):
        status, said = self.choose("none")
        self.assertEqual(status, 1)
        self.assertIn("install CUDA 13.4 or later", said)


if __name__ == "__main__":
    unittest.main()
