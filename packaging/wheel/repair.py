"""Bundles a wheel's shared libraries with auditwheel, and adds the licenses of all code from other projects.

It needs auditwheel, patchelf and wheel on the PATH. Licenses come from the system's packages (dpkg or rpm), or from
the --toolchain with which scripts/build-wheel has built the wheel. A wheel for CUDA 12 gets the local version +cu12.
"""
import argparse
import json
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

MOST_BYTES = {True: 100_000_000, False: 50_000_000}  # With and without the CUDA backend.
# Debian's packages of the code that is compiled into the engine.
COMPILED_IN = ("libboost-dev", "libcli11-dev", "libfmt-dev", "libhwy-dev", "libjs-chart.js", "libspdlog-dev",
               "nlohmann-json3-dev")


def output_of(*command: str | Path) -> str:
    """Returns an empty string if the command fails or is missing."""
    if not shutil.which(str(command[0])):
        return ""
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.stdout if done.returncode == 0 else ""


def common_licenses(notice: Path) -> dict[str, Path]:
    """Returns the standard licenses to which a copyright file of Debian refers."""
    common = re.findall(r"/usr/share/common-licenses/[\w.-]*\w", notice.read_text(errors="replace"))
    return {f"common/{Path(path).name}": Path(path) for path in common if Path(path).is_file()}


def debian_licenses(package: str) -> dict[str, Path]:
    notice = Path("/usr/share/doc", package, "copyright")
    return {f"{package}.txt": notice} | common_licenses(notice) if notice.exists() else {}


def licenses_of(library: Path) -> dict[str, Path]:
    """Returns the license files of the system package that contains a library."""
    if owner := output_of("dpkg-query", "--search", f"*/{library.name}"):
        return debian_licenses(owner.partition(":")[0])
    files = output_of("rpm", "--query", "--licensefiles", "--file", library).splitlines()
    folder = library.name.partition(".so")[0]
    return {f"{folder}/{Path(file).name}": Path(file) for file in files if os.path.isfile(file)}


def cuda_toolkit() -> Path:
    """Asks nvcc where its toolkit is, because the program on the PATH may be a script that starts the real one."""
    if nvcc := shutil.which(os.environ.get("CUDACXX", "nvcc")):
        plan = subprocess.run([nvcc, "--dryrun", "-E", "-x", "cu", os.devnull], capture_output=True, text=True,
                              check=False)
        if top := re.search(r"^#\$ TOP=(.+)$", plan.stderr, re.MULTILINE):
            return Path(top[1]).resolve()
    return Path(os.environ.get("CUDA_HOME", "/usr/local/cuda"))


def cuda_license() -> dict[str, Path]:
    toolkit = cuda_toolkit()
    found = [*toolkit.glob("EULA.txt"), *toolkit.glob("dist-info/nvidia_cuda_runtime-*/licenses/*"),
             *Path("/usr/share/licenses").glob("cuda-cudart*/*")]
    # In a conda environment, the toolkit is in targets/PLATFORM, and the license is in the package cache.
    for record in toolkit.glob("../../conda-meta/cuda-cudart-static*.json"):
        found += Path(json.loads(record.read_text())["extracted_package_dir"]).glob("info/licenses/*")
    if not found:
        sys.exit(f"the wheel contains the CUDA runtime, but its license was not found in {toolkit}")
    return {"cuda-runtime.txt": found[0]}


def toolchain_licenses(toolchain: Path) -> dict[str, Path]:
    found: dict[str, Path] = {}
    for notice in filter(Path.is_file, toolchain.glob("licenses/**/*")):
        found |= {str(notice.relative_to(toolchain / "licenses")): notice} | common_licenses(notice)
    return found


def system_licenses(root: Path, plain_libraries: Path) -> dict[str, Path]:
    found = {name: path for package in COMPILED_IN for name, path in debian_licenses(package).items()}
    needed = output_of("ldd", *plain_libraries.glob("libconcerto_*.so"))
    originals = [Path(path).resolve() for path in re.findall(r"=> (/\S+)", needed)]
    for bundled in root.glob("*.libs/*"):
        name = re.sub(r"-[0-9a-f]{8}(?=\.)", "", bundled.name)
        original = next((path for path in originals if path.name == name), None)
        own = licenses_of(original) if original else {}
        if not own:
            sys.exit(f"the wheel bundles {name}, but its license was not found")
        found |= own
    return found


def make_openssl_private(root: Path) -> None:
    """Renames the symbol versions of the bundled OpenSSL, where they are defined and where they are required.

    The engine can load the system's OpenSSL too, directly or through libpq and libcurl. With equal version names, that
    library would call some functions of the bundled release, and crash. The names keep their length and their stored
    hashes, which the dynamic linker only compares with each other.
    """
    for file in filter(Path.is_file, root.glob("**/*")):
        content, count = re.subn(rb"OPENSSL(_3\.\d+\.\d+\x00)", rb"BUNDLED\1", file.read_bytes())
        if count:
            file.write_bytes(content)
        elif file.name.startswith(("libcrypto-", "libssl-")):
            sys.exit(f"{file.name} would conflict with the system's OpenSSL; use a build with symbol versions")


def label_cuda_12(root: Path) -> None:
    """If the wheel was built with CUDA 12, adds +cu12 to its version and makes the extra `gpu` equal to `gpu-cu12`."""
    compiler = root / "concerto_mf/nvcc-version.txt"
    if not compiler.exists() or "release 12." not in compiler.read_text():
        return
    information = next(root.glob("*.dist-info"))
    text = re.sub(r"(?m)^Version: .*", r"\g<0>+cu12", (information / "METADATA").read_text(), count=1)
    text = re.sub(r'(?m)^Requires-Dist: .*extra == "gpu"\n', "", text)
    text = re.sub(r'(?m)^(Requires-Dist: .*extra == )"gpu-cu12"\n', r'\1"gpu"\n\g<0>', text)
    (information / "METADATA").write_text(text)
    information.rename(root / f"{information.stem}+cu12.dist-info")


def unpack(wheel: Path, folder: Path) -> Path:
    subprocess.run(["wheel", "unpack", "--dest", folder, wheel], check=True, stdout=subprocess.DEVNULL)
    return next(folder.iterdir())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("wheel", type=Path)
    parser.add_argument("destination", type=Path)
    parser.add_argument("--toolchain", type=Path, help="the folder that make-toolchain has created")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        engine = unpack(arguments.wheel, scratch / "plain") / "concerto_mf/lib/libconcerto_engine.so"
        has_cuda = ".nv_fatbin" in output_of("readelf", "--sections", "--wide", engine)
        command = ["auditwheel", "repair", "--wheel-dir", scratch / "repaired", arguments.wheel]
        if toolchain := arguments.toolchain:  # auditwheel fails if the wheel needs more than this platform has.
            command += ["--plat", f"manylinux_2_28_{platform.machine()}", "--only-plat"]
            os.environ["AUDITWHEEL_LD_LIBRARY_PATH"] = str(toolchain / "usr/lib")
        else:
            command[:1] = [sys.executable, Path(__file__).with_name("local_auditwheel.py")]
        subprocess.run(command, check=True)
        root = unpack(next((scratch / "repaired").iterdir()), scratch / "unpacked")
        make_openssl_private(root)
        label_cuda_12(root)
        target = next(root.glob("*.dist-info")) / "licenses/bundled"
        licenses = toolchain_licenses(toolchain) if toolchain else system_licenses(root, engine.parent)
        for relative, path in (licenses | (cuda_license() if has_cuda else {})).items():
            (target / relative).parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(path, target / relative)
        (scratch / "done").mkdir()
        subprocess.run(["wheel", "pack", "--dest-dir", scratch / "done", root], check=True, stdout=subprocess.DEVNULL)
        wheel = next((scratch / "done").iterdir())
        size = wheel.stat().st_size
        if size > MOST_BYTES[has_cuda]:
            sys.exit(f"{wheel.name} has {size} bytes, but at most {MOST_BYTES[has_cuda]} are allowed")
        print(f"{wheel.name}: {size / 1e6:.1f} MB, {'with' if has_cuda else 'without'} the CUDA backend")
        shutil.move(wheel, arguments.destination / wheel.name)


if __name__ == "__main__":
    main()
