#!/usr/bin/env python3
"""Holds every #include against the table of layers in ARCHITECTURE.md ("What may include what").

It reads include lines, not the linker's graph: what a layer names is what it depends on. It does not look at tests/ and
bench/, which may use everything public.
"""
import collections
import posixpath
import re
import unittest

from repository import PlantedTree, repository

# Contracts from the lowest to the highest: a contract includes base and those before it.
ORDER = ["base", "data", "model", "compute", "comm", "replication", "node", "train", "config", "library"]

# Vendor headers by the name that the rules below use.
VENDORS = [
    ("fmt", r"fmt/"),
    ("xxhash", r"xxhash\.h"),
    ("zlib", r"zlib\.h"),
    ("zstd", r"zstd(_errors)?\.h"),
    ("bzip2", r"bzlib\.h"),
    ("lzma", r"lzma\.h"),
    ("iconv", r"iconv\.h"),
    ("simdjson", r"simdjson\.h"),
    ("utf8proc", r"utf8proc\.h"),
    ("nlohmann", r"nlohmann/"),
    ("toml++", r"toml\+\+/|toml\.hpp"),
    ("highway", r"hwy/"),
    ("curl", r"curl/"),
    ("CLI11", r"CLI/"),
    ("spdlog", r"spdlog/"),
    ("gloo", r"gloo/"),
    ("boost", r"boost/"),
    ("openssl", r"openssl/"),
    ("cuda", r"(cuda(_\w+)?|cu(blas|rand|solver|sparse)\w*|mma|nvrtc|cooperative_groups)\.h$|(cuda|cub|thrust)/"),
    ("nanobind", r"nanobind/"),
    ("loader", r"dlfcn\.h"),
    ("posix", r"(sys|net|netinet|arpa|linux)/|(unistd|dirent|fcntl|sched|pthread|signal|termios|poll|time|netdb|ifaddrs|spawn)\.h"),
    ("allocator", r"malloc\.h"),
]

# The standard library: no slash, no extension.
STANDARD = re.compile(r"[a-z_0-9]+")

# What each folder may use: contracts (besides its own) and vendors. "fmt" goes with base everywhere.
EVERYTHING = "everything"
FOLDERS = {
    "src/base": (["base"], ["fmt", "xxhash", "posix", "loader", "allocator"]),
    "src/data": (["base", "data"], ["fmt", "zlib", "zstd", "xxhash", "posix", "loader"]),
    "src/data/bytes": (["base", "data"], ["fmt", "zlib", "zstd", "bzip2", "lzma", "iconv", "simdjson"]),
    "src/data/spill": (["base", "data"], ["fmt", "posix"]),
    "src/data/text": (["base", "data"], ["fmt", "utf8proc"]),
    "src/model": (["base", "data", "model"], ["fmt", "nlohmann"]),
    "src/train": (["base", "data", "model", "compute", "comm", "replication", "node", "train"], ["fmt"]),
    "src/comm/embedded": (["base", "comm"], ["fmt"]),
    "src/comm/audit": (["base", "comm"], ["fmt", "nlohmann", "openssl", "posix"]),
    "src/comm/etcd": (["base", "comm"], ["fmt", "nlohmann", "curl", "openssl", "posix", "loader"]),
    "src/replication": (["base", "comm", "replication"], []),
    "src/replication/sound": (["base"], []),
    "src/node": (["base", "comm", "replication", "node"], ["fmt"]),
    "src/node/sound": (["base"], []),
    "src/comm": (["base", "comm"], ["fmt", "posix"]),
    "src/comm/inproc": (["base", "comm"], ["fmt"]),
    "src/comm/tls": (["base", "comm"], ["fmt", "boost", "openssl", "posix"]),
    "src/comm/gloo": (["base", "comm"], ["fmt", "gloo", "posix"]),
    "src/comm/nccl": (["base", "comm"], ["fmt", "loader"]),
    "src/config": (ORDER, ["fmt"]),
    "src/config/toml": (ORDER, ["fmt", "toml++"]),
    "src/setup": (ORDER, ["fmt", "nlohmann", "posix"]),
    "src/results": (ORDER, ["fmt"]),
    "src/library": (ORDER, ["fmt"]),
    "include": (ORDER, []),
    "src/runtime": (ORDER, ["fmt", "nlohmann", "posix"]),
    "src/runtime/cluster": (ORDER, ["fmt", "nlohmann", "posix"]),
    "src/runtime/reading": (ORDER, ["fmt"]),
    "src/serve": (ORDER, ["fmt", "nlohmann", "openssl"]),
    "src/serve/http": (["base"], ["fmt", "boost", "posix"]),
    "src/serve/sources": (ORDER, ["fmt"]),
    "src/serve/views": (ORDER, ["fmt"]),
    "src/runtime/services": (ORDER, ["fmt"]),
    "src/runtime/metrics": (["base", "replication", "node", "config"], []),
    "src/doctor": (ORDER, ["fmt", "nlohmann", "posix", "loader"]),
    "src/sweep": (ORDER, ["fmt", "nlohmann", "boost", "posix"]),
    "src/sweep/relay": (["base"], ["fmt", "boost"]),
    "src/tune": (["base", "config"], ["fmt", "nlohmann"]),
    "src/app": (ORDER, ["fmt", "CLI11", "spdlog", "posix"]),
    "src/app/commands": (ORDER, ["fmt", "posix"]),
    "src/app/output": (ORDER, ["fmt", "nlohmann"]),
    "launcher": (ORDER, EVERYTHING),
    "python/engine": (["base", "data", "model", "compute", "train", "config", "library"], ["fmt", "nanobind"]),
    "kernels/reference": (["base", "data", "model", "compute"], ["fmt"]),
    "kernels/cpu": (["base", "data", "model", "compute"], ["fmt", "highway"]),
    "kernels/cuda": (["base", "data", "model", "compute"], ["fmt"]),
    "kernels/cuda/nvidia": (["base", "data", "model", "compute"], ["fmt", "cuda", "loader"]),
    "kernels/cuda/nvidia/device": ([], ["cuda"]),
}

# Where a header in quotes may lie besides the folder of the file that includes it. A header of device/ is the device's
# own in the library, the host machine's in tests: each has the same names.
HEADER_FOLDERS = {
    "src/data/bytes": ["src/data"],
    "src/data/spill": ["src/data"],
    "src/data/text": ["src/data"],
    "src/config/toml": ["src/config"],
    "src/replication": ["src/replication/sound"],
    "src/replication/sound": ["src/replication"],
    "src/node": ["src/node/sound"],
    "src/node/sound": ["src/node"],
    "src/comm/inproc": ["src/comm"],
    "src/comm/tls": ["src/comm"],
    "src/comm/gloo": ["src/comm"],
    "src/comm/nccl": ["src/comm"],
    "kernels/cuda": ["kernels/cuda", "kernels/cuda/nvidia"],
    "kernels/cuda/nvidia": ["kernels/cuda", "kernels/cuda/nvidia"],
    "kernels/cuda/nvidia/device": ["kernels/cuda", "kernels/cuda/nvidia"],
}
# Rooms of the program, whose headers are named by their path from src/, and the rooms that each may use besides itself.
ROOMS = {
    "src/setup": [],
    "src/results": ["src/setup"],
    "src/library": ["src/results", "src/setup", "src/tune"],
    "src/runtime/metrics": [],
    "src/runtime/cluster": ["src/setup"],
    "src/runtime/reading": ["src/runtime", "src/runtime/cluster", "src/setup"],
    "src/runtime/services": ["src/runtime", "src/runtime/metrics", "src/runtime/reading"],
    "src/runtime": ["src/runtime/cluster", "src/runtime/metrics", "src/runtime/reading", "src/runtime/services", "src/setup"],
    "src/serve/http": [],
    "src/serve/views": ["src/results", "src/setup"],
    "src/serve/sources": ["src/runtime/cluster", "src/runtime/reading", "src/serve/views", "src/setup"],
    "src/serve": ["src/results", "src/serve/http", "src/serve/sources", "src/serve/views", "src/setup"],
    "src/doctor": ["src/runtime", "src/runtime/cluster", "src/setup"],
    "src/sweep/relay": [],
    "src/sweep": ["src/sweep/relay", "src/setup"],
    "src/tune": [],
    "src/app/output": ["src/app", "src/results", "src/runtime/metrics", "src/setup"],
    "src/app/commands": ["src/app", "src/app/output", "src/doctor", "src/library", "src/results", "src/runtime",
                         "src/runtime/cluster", "src/runtime/metrics", "src/serve", "src/serve/http", "src/serve/sources",
                         "src/serve/views", "src/setup", "src/sweep", "src/tune"],
    "src/app": ["src/app/commands"],
}

# State machines: no threads, no waiting, no files, and time is an argument.
PURE = ("include/concerto/node/", "include/concerto/replication/", "src/node/", "src/replication/")
IMPURE_HEADERS = {"barrier", "condition_variable", "filesystem", "fstream", "future", "iostream", "latch", "mutex", "semaphore",
                  "shared_mutex", "stop_token", "thread"}
CLOCK = re.compile(r"\b(steady|system|high_resolution)_clock\b")

# What kernels/cuda may include of kernels/cuda/nvidia: what the host machine has too.
DEVICE_HEADERS = ("device/",)

# Programs that measure or test a vendor's own library; everything else outside the folders above leaves CUDA's headers
# alone, or tests could not run without them.
CUDA_PROGRAMS = ("bench/kernels/cuda/",)

# A vendor whose headers stay within this many files of a folder, so that it can be replaced.
FEW_FILES = {"curl": 2, "gloo": 2, "zlib": 2, "zstd": 2, "nlohmann": 2, "toml++": 2, "xxhash": 2}

INCLUDE = re.compile(r'^\s*#\s*include\s*([<"])([^>"]+)[>"]')
SOURCES = (".cpp", ".hpp", ".cu", ".cuh")


def vendor_of(header):
    """The vendor's name, "standard", or None for a header that no rule knows."""
    for name, pattern in VENDORS:
        if re.match(pattern, header):
            return name
    return "standard" if STANDARD.fullmatch(header) else None


def rule_of(path):
    """(name of the layer, contracts it may use, vendors it may use), or None where no row of the table fits."""
    parts = path.split("/")
    if parts[:2] == ["include", "concerto"] and len(parts) == 4 and parts[2] in ORDER:
        return f"contract {parts[2]}", ORDER[: ORDER.index(parts[2]) + 1], ["fmt"] if parts[2] == "base" else []
    folder = posixpath.dirname(path)
    return (folder, *FOLDERS[folder]) if folder in FOLDERS else None


def is_header_in_reach(tree, path, layer, header):
    """A header of the file's own folder, or of those its layer shares."""
    if ".." in header.split("/"):
        return False
    if header == "base/addresses.hpp":
        return True
    if layer in ROOMS:
        return f"src/{header}" in tree.paths and posixpath.dirname(f"src/{header}") in [layer, *ROOMS[layer]]
    if posixpath.join(posixpath.dirname(path), header) in tree.paths:
        return layer != "kernels/cuda" or "/" not in header
    for folder in HEADER_FOLDERS.get(layer, []):
        if posixpath.join(folder, header) in tree.paths:
            return layer != "kernels/cuda" or header.startswith(DEVICE_HEADERS)
    return False


def check_include(tree, path, rule, bracket, header):
    """What is wrong with one include, or None."""
    layer, contracts, vendors = rule
    if bracket == '"':
        if header.startswith("concerto/"):
            contract = header.split("/")[1]
            if contract not in contracts:
                return f"{layer} may not use contract {contract}"
            return None if f"include/{header}" in tree.paths else f"no such contract header: {header}"
        if is_header_in_reach(tree, path, layer, header):
            return None
        return f"'{header}' is not a header " + (f"that {layer} may use" if layer in ROOMS else "of the same folder")
    if header.startswith("concerto/"):
        return "contracts are included with quotes"
    vendor = vendor_of(header)
    if vendor == "standard" or (vendor is not None and (vendor in vendors or (vendors == EVERYTHING and vendor != "cuda"))):
        return None
    return f"{layer} may not use <{header}>" + ("" if vendor else " (no rule knows this header)")


def cuda_violations(tree):
    """CUDA's headers in tests and benchmarks, which the table does not bind otherwise."""
    return [f"{path}:{number}: a CUDA header outside kernels/cuda/nvidia"
            for path in tree.with_suffix(*SOURCES) if path.startswith(("tests/", "bench/"))
            and not path.startswith(CUDA_PROGRAMS)
            for number, line in tree.lines(path)
            if (match := INCLUDE.match(line)) and vendor_of(match.group(2)) == "cuda"]


def impurities(tree):
    """Threads, files and clocks in state machines."""
    found = []
    for path in tree.with_suffix(*SOURCES):
        if not path.startswith(PURE):
            continue
        for number, line in tree.lines(path):
            match = INCLUDE.match(line)
            if match and match.group(2) in IMPURE_HEADERS:
                found.append(f"{path}:{number}: a state machine may not use <{match.group(2)}>")
            elif CLOCK.search(line):
                found.append(f"{path}:{number}: a state machine has no clock")
    return found


def layer_violations(tree):
    found = cuda_violations(tree) + impurities(tree)
    users = collections.defaultdict(set)
    for path in tree.with_suffix(*SOURCES):
        if path.split("/")[0] not in ("include", "src", "kernels", "launcher", "python"):
            continue
        rule = rule_of(path)
        if rule is None:
            found.append(f"{path}:1: no row of the layer table fits this place")
            continue
        for number, line in tree.lines(path):
            match = INCLUDE.match(line)
            if not match:
                continue
            bracket, header = match.groups()
            problem = check_include(tree, path, rule, bracket, header)
            if problem:
                found.append(f"{path}:{number}: {problem}")
            if bracket == "<" and vendor_of(header) in FEW_FILES:
                users[(vendor_of(header), rule[0])].add(path)
    for (vendor, layer), paths in sorted(users.items()):
        if len(paths) > FEW_FILES[vendor]:
            found.append(f"{layer}:1: {vendor} headers in {len(paths)} files, at most {FEW_FILES[vendor]}: {sorted(paths)}")
    return found


CLEAN = {
    "include/concerto/base/ids.hpp": "#include <cstdint>\n#include <fmt/core.h>\n",
    "include/concerto/data/ratings.hpp": '#include "concerto/base/ids.hpp"\n',
    "include/concerto/train/trainer.hpp": '#include "concerto/data/ratings.hpp"\n',
    "src/data/reader.cpp": '#include <zlib.h>\n#include "concerto/data/ratings.hpp"\n#include "lines.hpp"\n',
    "src/data/lines.hpp": "#include <string>\n",
    "kernels/cpu/gram.cpp": "#include <hwy/highway.h>\n",
    "kernels/cuda/runtime.hpp": "#include <fmt/format.h>\n",
    "kernels/cuda/gram.cu": '#include "runtime.hpp"\n#include "device/simt.cuh"\n',
    "kernels/cuda/nvidia/checked.hpp": "#include <string_view>\n",
    "kernels/cuda/nvidia/runtime.cpp": '#include "runtime.hpp"\n#include <cuda_runtime.h>\n#include <dlfcn.h>\n',
    "kernels/cuda/nvidia/sort.cu": '#include <cub/device/device_scan.cuh>\n#include "nvidia/checked.hpp"\n',
    "kernels/cuda/nvidia/device/simt.cuh": '#include <cuda_runtime.h>\n#include "nvidia/checked.hpp"\n',
    "bench/kernels/cuda/bench.cpp": "#include <cuda_runtime.h>\n",
    "launcher/main.cpp": '#include <CLI/CLI.hpp>\n#include <sys/wait.h>\n#include "concerto/base/ids.hpp"\n',
    "src/comm/lane.hpp": "#include <thread>\n",
    "src/comm/gloo/mesh.cpp": '#include <gloo/transport/tcp/device.h>\n#include "lane.hpp"\n',
    "src/replication/owner.cpp": "#include <chrono>\n#include <vector>\n",
    "src/setup/engine.hpp": '#include "concerto/train/trainer.hpp"\n',
    "src/runtime/driver.cpp": '#include <thread>\n#include "runtime/driver.hpp"\n#include "setup/engine.hpp"\n',
    "src/runtime/driver.hpp": "#include <string>\n",
    "src/app/cli.hpp": "#include <string>\n",
    "src/app/cli.cpp": '#include <CLI/CLI.hpp>\n#include "app/cli.hpp"\n',
}

# A planted file each, and a word of what must be said about it.
PLANTED = {
    "include/concerto/base/bad.hpp": ('#include "concerto/data/ratings.hpp"', "may not use contract data"),
    "include/concerto/data/bad.hpp": ('#include "concerto/train/trainer.hpp"', "may not use contract train"),
    "include/concerto/model/bad.hpp": ("#include <nlohmann/json.hpp>", "may not use <nlohmann/json.hpp>"),
    "include/concerto/extra/bad.hpp": ("", "no row of the layer table"),
    "src/train/bad.cpp": ('#include "../../kernels/cpu/gram.hpp"', "not a header of the same folder"),
    "src/train/worse.cpp": ("#include <spdlog/spdlog.h>", "may not use <spdlog/spdlog.h>"),
    "src/data/bad.cpp": ('#include "concerto/train/trainer.hpp"', "may not use contract train"),
    "src/model/bad.cpp": ("#include <toml++/toml.h>", "may not use <toml++/toml.h>"),
    "src/comm/embedded/bad.cpp": ("#include <curl/curl.h>", "may not use <curl/curl.h>"),
    "src/comm/etcd/bad.cpp": ('#include "concerto/compute/backend.hpp"', "may not use contract compute"),
    "src/comm/etcd/worse.cpp": ('#include "../embedded/wire.hpp"', "not a header of the same folder"),
    "src/app/bad.cpp": ("  #  include <mystery/of.h>", "no rule knows"),
    "src/app/commands/bad.cpp": ("#include <CLI/CLI.hpp>", "may not use <CLI/CLI.hpp>"),
    "src/setup/bad.cpp": ('#include "runtime/driver.hpp"', "not a header that src/setup may use"),
    "src/runtime/bad.cpp": ('#include "app/cli.hpp"', "not a header that src/runtime may use"),
    "src/runtime/worse.cpp": ("#include <spdlog/spdlog.h>", "may not use <spdlog/spdlog.h>"),
    "src/runtime/cluster/bad.cpp": ('#include "runtime/driver.hpp"', "not a header that src/runtime/cluster may use"),
    "src/node/bad.cpp": ("#include <thread>", "a state machine may not use <thread>"),
    "src/replication/bad.cpp": ("#include <mutex>", "a state machine may not use <mutex>"),
    "include/concerto/node/bad.hpp": ("const auto now = std::chrono::steady_clock::now();", "a state machine has no clock"),
    "launcher/bad.cpp": ("#include <cuda_runtime.h>", "may not use <cuda_runtime.h>"),
    "src/comm/bad.cpp": ("#include <gloo/context.h>", "may not use <gloo/context.h>"),
    "src/comm/worse.cpp": ('#include "concerto/train/trainer.hpp"', "may not use contract train"),
    "src/comm/inproc/bad.cpp": ('#include "mesh.hpp"', "not a header of the same folder"),
    "src/novelty/bad.cpp": ("", "no row of the layer table"),
    "kernels/cpu/bad.cpp": ('#include "concerto/train/trainer.hpp"', "may not use contract train"),
    "kernels/reference/bad.cpp": ("#include <hwy/highway.h>", "may not use <hwy/highway.h>"),
    "kernels/cuda/bad.cu": ("#include <cuda_runtime.h>", "may not use <cuda_runtime.h>"),
    "kernels/cuda/worse.cuh": ("#include <cub/cub.cuh>", "may not use <cub/cub.cuh>"),
    "kernels/cuda/bad.cpp": ('#include "nvidia/checked.hpp"', "not a header of the same folder"),
    "kernels/cuda/bad.hpp": ('#include "concerto/train/trainer.hpp"', "may not use contract train"),
    "kernels/cuda/loads.cpp": ("#include <dlfcn.h>", "may not use <dlfcn.h>"),
    "kernels/cuda/nvidia/bad.cpp": ("#include <hwy/highway.h>", "may not use <hwy/highway.h>"),
    "kernels/cuda/nvidia/bad.cu": ('#include "concerto/config/config.hpp"', "may not use contract config"),
    "kernels/cuda/nvidia/device/bad.cuh": ('#include "concerto/base/ids.hpp"', "may not use contract base"),
    "kernels/cuda/extra/bad.cu": ("", "no row of the layer table"),
    "kernels/cpu/worse.cpp": ("#include <cublas_v2.h>", "may not use <cublas_v2.h>"),
    "src/app/worse.cpp": ("#include <cuda_runtime.h>", "may not use <cuda_runtime.h>"),
    "include/concerto/compute/bad.hpp": ("#include <cuda_bf16.h>", "may not use <cuda_bf16.h>"),
    "tests/unit/bad_test.cpp": ("#include <cuda_runtime_api.h>", "a CUDA header outside kernels/cuda/nvidia"),
    "bench/kernels/bad.cpp": ("#include <thrust/sort.h>", "a CUDA header outside kernels/cuda/nvidia"),
    "src/base/bad.cpp": ("#include <concerto/base/ids.hpp>", "with quotes"),
}


class LayersTest(unittest.TestCase):
    def test_this_repository(self):
        tree = repository()
        self.assertIn("include/concerto/base/ids.hpp", tree.paths)
        self.assertEqual(layer_violations(tree), [])

    def test_a_clean_tree_is_clean(self):
        with PlantedTree(CLEAN) as tree:
            self.assertEqual(layer_violations(tree), [])

    def test_each_planted_violation_is_caught(self):
        for path, (line, words) in PLANTED.items():
            with self.subTest(path), PlantedTree({**CLEAN, path: f"{line}\n"}) as tree:
                found = layer_violations(tree)
                self.assertEqual(len(found), 1, found)
                self.assertIn(f"{path}:1: ", found[0])
                self.assertIn(words, found[0])

    def test_a_vendor_in_three_files_is_caught(self):
        files = {f"src/config/toml/{name}.cpp": "#include <toml++/toml.h>\n" for name in ("a", "b", "c")}
        with PlantedTree({**CLEAN, **files}) as tree:
            found = layer_violations(tree)
            self.assertEqual(len(found), 1, found)
            self.assertIn("toml++ headers in 3 files", found[0])


if __name__ == "__main__":
    unittest.main()
