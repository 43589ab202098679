"""Finds the GPUs, and installs Concerto and NVIDIA's libraries outside the user's Python environment."""

import contextlib
import dataclasses
import os
import pathlib
import re
import shutil
import sys

from .steps import Step, StepError, Word

PACKAGE = pathlib.Path(__file__).resolve().parents[1]
# What the extra `gpu` installs for each major version of CUDA. A test compares this with the package's metadata.
LIBRARIES = {12: ["nvidia-cublas-cu12", "nvidia-cuda-runtime-cu12", "nvidia-nccl-cu12>=2.27"],
             13: ["nvidia-cublas<14,>=13", "nvidia-cuda-runtime<14,>=13", "nvidia-nccl-cu13>=2.27"]}


def visible_gpus(listing: str) -> int:
    """Count the GPUs in the output of `nvidia-smi -L`, up to the number that CUDA_VISIBLE_DEVICES names."""
    installed = sum(line.startswith("GPU ") for line in listing.splitlines())
    chosen = os.environ.get("CUDA_VISIBLE_DEVICES")
    return installed if chosen is None else min(installed, len([name for name in chosen.split(",") if name.strip()]))


def wheel_for(wheel: pathlib.Path, driver_cuda: int) -> pathlib.Path:
    """Return the CUDA 12 wheel of the same release if the driver needs it and it is beside `wheel`, else `wheel`."""
    other = wheel.with_name(re.sub(r"^(concerto_mf-[\d.]+)-", r"\1+cu12-", wheel.name))
    return other if driver_cuda == 12 and other.exists() else wheel


def usable_copy(checkout: pathlib.Path, copy: pathlib.Path) -> pathlib.Path:
    """Copy a checkout that is read-only or whose scripts are not executable, as may happen after an upload."""
    for path in checkout.rglob("*"):
        name = path.relative_to(checkout)
        if path.is_file() and name.parts[0] not in (".git", "build"):
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(path, copy / name).chmod(0o755)
    return copy


@dataclasses.dataclass
class Installation:
    """The steps that prepare the machine, in order. pip installs only into the folder `work`."""

    work: pathlib.Path
    gpus: int = 0
    architectures: str = ""
    driver_cuda: int = 0  # The newest major version that the driver can run.
    built_cuda: int = 0
    programs: pathlib.Path = PACKAGE / "bin"
    environment: dict[str, str] = dataclasses.field(default_factory=lambda: dict(os.environ))

    def find_gpus(self, step: Step) -> None:
        if not shutil.which("nvidia-smi"):
            raise StepError("there is no NVIDIA driver (nvidia-smi was not found); in a hosted notebook, choose a "
                            "runtime with a GPU")
        version = re.search(r"CUDA[ A-Z]*Version: *((\d+)\.\d+)", step.run(["nvidia-smi"]))
        self.driver_cuda = int(version[2]) if version else 0
        if not version or self.driver_cuda < min(LIBRARIES):
            raise StepError("the driver does not support CUDA 12 or later; install driver 525 or later")
        self.gpus = visible_gpus(step.run(["nvidia-smi", "-L"]))
        listing = step.run(["nvidia-smi", "--query-gpu=name,memory.total,driver_version,compute_cap",
                            "--format=csv,noheader"]).strip().splitlines()
        step.notes += [*listing, f"visible GPUs: {self.gpus}", f"the driver supports CUDA {version[1]}"]
        capabilities = {round(10 * float(line.rpartition(",")[2])) for line in listing}
        self.architectures = ";".join(f"{number}-real" for number in sorted(capabilities) if number >= 75)
        if not self.gpus or not self.architectures:
            raise StepError("Concerto needs a visible GPU with compute capability 7.5 (T4) or later")

    def install_concerto(self, step: Step) -> None:
        """Use the wheel, the checkout or the installed package that this module is part of."""
        checkout = PACKAGE.parents[1]
        if PACKAGE.parent.is_file():
            wheel = wheel_for(PACKAGE.parent, self.driver_cuda)
            step.notes.append(wheel.name)
            self.programs = self._pip(step, "package", "--no-deps", wheel) / "concerto_mf/bin"
        elif (script := checkout / "scripts/build-for-gpu").exists():
            step.notes.append(f"built from a checkout for {self.architectures}")
            with contextlib.suppress(StepError):  # The sources may have come without Git.
                step.notes.append(step.run(["git", "-C", checkout, "describe", "--always", "--dirty"]).strip())
            if not (os.access(checkout, os.W_OK) and os.access(script, os.X_OK)):
                checkout = usable_copy(checkout, self.work / "checkout")
            step.run([checkout / "scripts/build-for-gpu", self.driver_cuda, self.architectures])
            self.programs = checkout / "build/gpu-report/bin"
        step.notes.append(step.run([self.programs / "concerto", "--version"]).strip())
        compiler = self.programs.with_name("nvcc-version.txt")
        release = re.search(r"release ((\d+)\.\d+)", compiler.read_text()) if compiler.exists() else None
        if not release:
            raise StepError("this package has no CUDA backend; use a release wheel, or run this from a checkout")
        step.notes.append(f"built with CUDA {release[1]}")
        self.built_cuda = int(release[2])
        if self.built_cuda > self.driver_cuda:
            raise StepError(f"this package needs CUDA {self.built_cuda}, but the driver supports only CUDA "
                            f"{self.driver_cuda}; use the wheel with +cu12 in its name, or run this from a checkout")

    def install_libraries(self, step: Step) -> None:
        """Install the libraries of the extra `gpu`, and put them first in the library path of the tests."""
        folder = self._pip(step, "libraries", *LIBRARIES[self.built_cuda])
        step.notes += sorted(path.stem for path in folder.glob("*.dist-info"))
        paths = [*map(str, folder.glob("nvidia/*/lib")), os.environ.get("LD_LIBRARY_PATH", "")]
        self.environment["LD_LIBRARY_PATH"] = os.pathsep.join(filter(None, paths))

    def _pip(self, step: Step, name: str, *arguments: Word) -> pathlib.Path:
        step.run([sys.executable, "-m", "pip", "install", "--disable-pip-version-check", "--no-compile",
                  "--target", self.work / name, *arguments])
        return self.work / name
