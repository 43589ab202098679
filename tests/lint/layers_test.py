#!/usr/bin/env python3
"""Checks every #include against the table of layers below. ARCHITECTURE.md explains it ("Dependency rules").

It reads include lines, not the linker's graph: what a layer names is what it depends on. It does not look at tests/ and
bench/, which may use everything public.
"""
import collections
import posixpath
import re
import unittest

from includes import INCLUDE, SOURCES, include_graph, resolve
from repository import PlantedTree, repository

# The modules from the lowest to the highest. A module includes only itself and those before it.
ORDER = ["include", "src/base", "src/io", "src/page", "src/http_client", "src/table", "src/data", "src/events",
         "src/keys", "src/model", "src/compute", "src/train", "src/config", "src/machine", "src/load", "src/recommend",
         "src/run", "src/api", "src/comm", "src/http", "src/monitor", "src/cluster", "src/serve", "src/cli"]

# What these folders may include besides their own files, instead of all lower modules. The longest that fits counts.
BASE = ["include", "src/base", "src/io"]
BACKEND = [*BASE, "src/data", "src/compute"]
USES = {
    "src/arrow_module": [*BASE, "src/http_client"],
    "src/comm": [*BASE, "src/http_client"],
    "src/http": [*BASE, "src/comm"],
    "src/monitor": [*BASE, "src/page", "src/comm", "src/http", "src/cluster/membership/roster.hpp"],
    "kernels/reference": BACKEND,
    "kernels/cpu": BACKEND,
    "kernels/cuda": [*BACKEND, "kernels/cuda/nvidia/device"],
    "kernels/cuda/nvidia": [*BACKEND, "kernels/cuda/runtime", "kernels/cuda/nvidia/device"],
    "kernels/cuda/nvidia/device": ["src/base", "kernels/cuda/nvidia", "kernels/cuda/runtime"],
    "python/engine": [*ORDER[:ORDER.index("src/comm")], "src/monitor/log"],
    "launcher": [*BASE, "src/comm", "src/http", "src/monitor", "src/cluster"],
}

# Vendor headers by the name that the rules below use.
VENDORS = [
    ("fmt", r"fmt/"),
    ("xxhash", r"xxhash\.h"),
    ("zlib", r"zlib\.h"),
    ("zstd", r"zstd(_errors)?\.h"),
    ("libzip", r"zip\.h"),
    ("bzip2", r"bzlib\.h"),
    ("lzma", r"lzma\.h"),
    ("iconv", r"iconv\.h"),
    ("simdjson", r"simdjson\.h"),
    ("utf8proc", r"utf8proc\.h"),
    ("databases", r"sqlite3\.h|libpq-fe\.h"),
    ("nlohmann", r"nlohmann/"),
    ("toml++", r"toml\+\+/|toml\.hpp"),
    ("highway", r"hwy/"),
    ("intrinsics", r"immintrin\.h"),
    ("curl", r"curl/"),
    ("CLI11", r"CLI/"),
    ("spdlog", r"spdlog/"),
    ("gloo", r"gloo/"),
    ("boost", r"boost/"),
    ("openssl", r"openssl/"),
    ("cuda", r"(cuda(_\w+)?|cu(blas|rand|solver|sparse)\w*|mma|nvrtc|cooperative_groups)\.h$|(cuda|cub|thrust)/"),
    ("arrow", r"(arrow|parquet)/"),
    ("nanobind", r"nanobind/"),
    ("loader", r"dlfcn\.h"),
    ("posix", r"(sys|net|netinet|arpa|linux)/|(unistd|dirent|fcntl|sched|pthread|signal|termios|"
              r"poll|time|netdb|ifaddrs|spawn|fnmatch|pwd)\.h"),
    ("allocator", r"malloc\.h"),
]

# The standard library: no slash, no extension.
STANDARD = re.compile(r"[a-z_0-9]+")

# The folders that may include each library. Any source may use fmt and the standard library.
VENDOR_USERS = {
    "xxhash": ["src/base", "src/table"],
    **dict.fromkeys(["zlib", "zstd", "bzip2", "lzma"], ("src/io/compression",)),
    **dict.fromkeys(["libzip", "iconv", "simdjson"], ("src/table",)),
    "utf8proc": ["src/table", "src/data/features"],
    "databases": ["src/events"],
    "nlohmann": ["src/base/json.hpp", "src/run/tune", "src/comm/audit", "src/comm/etcd", "src/http", "src/monitor",
                 "src/cluster", "src/serve", "src/cli/output", "src/cli/bench", "src/cli/doctor", "launcher"],
    "toml++": ["src/config/toml"],
    "highway": ["kernels/cpu"],
    "cuda": ["kernels/cuda/nvidia"],
    **dict.fromkeys(["intrinsics", "allocator", "loader"], ("src/base",)),
    "curl": ["src/http_client"],
    "CLI11": ["src/base/formatter.hpp", "src/cli", "launcher"],
    "spdlog": ["src/cli/process"],
    "gloo": ["src/comm/gloo"],
    "boost": ["src/arrow_module", "src/comm/tls", "src/http", "src/cli/bench"],
    "openssl": ["src/arrow_module", "src/comm/audit", "src/comm/etcd", "src/comm/tls", "src/http/access"],
    "arrow": ["src/arrow_module"],
    "nanobind": ["python/engine"],
    "posix": ["src/base", "src/io", "src/arrow_module", "src/table", "src/data", "src/events", "src/config/paths.cpp",
              "src/machine", "src/load", "src/run", "src/comm", "src/http", "src/cluster", "src/cli", "launcher"],
}

# State machines have no threads, no waiting and no files, and time is an argument. They are the files that begin like
# these, and those that the list names.
PURE = ("src/serve/writes/ledger.", "src/serve/writes/event_cache.", "src/events/event.hpp")
STATE_MACHINES = "src/cluster/state_machines.txt"
IMPURE_HEADERS = {"barrier", "condition_variable", "filesystem", "fstream", "future", "iostream", "latch", "mutex",
                  "semaphore",
                  "shared_mutex", "stop_token", "thread"}
CLOCK = re.compile(r"\b(steady|system|high_resolution)_clock\b")

# Programs that measure or test a vendor's own library; everything else outside the folders above leaves CUDA's headers
# alone, or tests could not run without them.
CUDA_PROGRAMS = ("bench/kernels/cuda/",)

# A vendor whose headers stay within this many files of a folder, so that it can be replaced.
FEW_FILES = {"curl": 1, "gloo": 2, "zlib": 2, "zstd": 2, "nlohmann": 2, "toml++": 2, "xxhash": 2}


def vendor_of(header):
    """The vendor's name, "standard", or None for a header that no rule knows."""
    for name, pattern in VENDORS:
        if re.match(pattern, header):
            return name
    return "standard" if STANDARD.fullmatch(header) else None


def is_below(path, place):
    return path == place or path.startswith(f"{place}/")


def module_of(path):
    return max((folder for folder in [*ORDER, *USES] if is_below(path, folder)), key=len, default=None)


def may_use(module, header):
    """A listed folder does not reach into a subfolder that is a module of its own."""
    owner = module_of(header) or header
    allowed = USES[module] if module in USES else ORDER[:ORDER.index(module)]
    return owner == module or any(is_below(header, place) and len(owner) <= len(place) for place in allowed)


def check_include(paths, path, bracket, header):
    """Returns what is wrong with one include, or None."""
    module = module_of(path)
    if bracket == '"':
        found = None if ".." in header.split("/") else resolve(paths, path, header)
        return None if found and may_use(module, found) else f"'{header}' is not a header that {module} may use"
    if header.startswith("concerto/"):
        return f"include <{header}> with quotes"
    vendor = vendor_of(header)
    if vendor is None:
        return f"no rule knows <{header}>"
    is_allowed = vendor in ("standard", "fmt") or any(is_below(path, place) for place in VENDOR_USERS[vendor])
    return None if is_allowed else f"{module} may not use <{header}>"


def cuda_violations(tree):
    """CUDA's headers in tests and benchmarks, which the table does not bind otherwise."""
    return [f"{path}:{number}: a CUDA header outside kernels/cuda/nvidia"
            for path in tree.with_suffix(*SOURCES) if path.startswith(("tests/", "bench/"))
            and not path.startswith(CUDA_PROGRAMS)
            for number, line in tree.lines(path)
            if (match := INCLUDE.match(line)) and vendor_of(match.group(2)) == "cuda"]


def impurities(tree, graph):
    """Threads, files, clocks and other impure code in state machines, and state machines that are not listed."""
    listed = {f"src/{line}" for _, line in tree.lines(STATE_MACHINES) if line and not line.startswith("#")}
    found = [f"{STATE_MACHINES}:1: there is no {path}" for path in sorted(listed - set(graph))]
    pure = listed | {path for path in graph if path.startswith(PURE)}
    for path in graph:
        if path not in pure:
            is_state_machine = path.replace(".cpp", ".hpp") in pure
            if is_state_machine and path.startswith("src/"):
                found.append(f"{path}:1: a state machine must be listed in {STATE_MACHINES}")
            continue
        found += [f"{path}:1: a state machine may not use {header}" for header in sorted(graph[path] - pure)
                  if not header.startswith(("include/concerto/base/", "src/base/", "src/comm/"))]
        for number, line in tree.lines(path):
            match = INCLUDE.match(line)
            if match and match.group(1) == "<" and (match.group(2) in IMPURE_HEADERS or
                                                    vendor_of(match.group(2)) not in ("standard", "fmt")):
                found.append(f"{path}:{number}: a state machine may not use <{match.group(2)}>")
            elif CLOCK.search(line):
                found.append(f"{path}:{number}: a state machine has no clock")
    return found


def layer_violations(tree):
    graph = include_graph(tree)
    paths = set(tree.paths)
    found = cuda_violations(tree) + impurities(tree, graph)
    users = collections.defaultdict(set)
    for path in tree.with_suffix(*SOURCES):
        if path.split("/")[0] not in ("include", "src", "kernels", "launcher", "python"):
            continue
        if module_of(path) is None:
            found.append(f"{path}:1: no row of the layer table fits this place")
            continue
        for number, line in tree.lines(path):
            match = INCLUDE.match(line)
            if not match:
                continue
            bracket, header = match.groups()
            problem = check_include(paths, path, bracket, header)
            if problem:
                found.append(f"{path}:{number}: {problem}")
            if bracket == "<" and vendor_of(header) in FEW_FILES:
                users[(vendor_of(header), posixpath.dirname(path))].add(path)
    for (vendor, folder), files in sorted(users.items()):
        if len(files) > FEW_FILES[vendor]:
            found.append(f"{folder}:1: {vendor} headers in {len(files)} files, at most {FEW_FILES[vendor]}: "
                         f"{sorted(files)}")
    return found


CLEAN = {
    "include/concerto/base/ids.hpp": "#include <cstdint>\n#include <fmt/core.h>\n",
    "include/concerto/data/ratings.hpp": '#include "concerto/base/ids.hpp"\n',
    "src/train/trainer.hpp": '#include "concerto/data/ratings.hpp"\n',
    "src/io/compression/decoder.cpp": "#include <zlib.h>\n",
    "src/table/reader.cpp": '#include "concerto/data/ratings.hpp"\n#include "lines.hpp"\n',
    "src/table/lines.hpp": "#include <string>\n",
    "kernels/cpu/gram.cpp": "#include <hwy/highway.h>\n",
    "kernels/cuda/runtime/runtime.hpp": "#include <fmt/format.h>\n",
    "kernels/cuda/gram.cu": '#include "runtime/runtime.hpp"\n#include "device/simt.cuh"\n',
    "kernels/cuda/nvidia/checked.hpp": "#include <string_view>\n",
    "kernels/cuda/nvidia/runtime.cpp": '#include "runtime/runtime.hpp"\n#include <cuda_runtime.h>\n',
    "kernels/cuda/nvidia/sort.cu": '#include <cub/device/device_scan.cuh>\n#include "nvidia/checked.hpp"\n',
    "kernels/cuda/nvidia/device/simt.cuh": '#include <cuda_runtime.h>\n#include "nvidia/checked.hpp"\n',
    "bench/kernels/cuda/bench.cpp": "#include <cuda_runtime.h>\n",
    "launcher/main.cpp": '#include <CLI/CLI.hpp>\n#include <sys/wait.h>\n#include "concerto/base/ids.hpp"\n',
    "src/comm/lane.hpp": "#include <thread>\n",
    "src/comm/gloo/mesh.cpp": '#include <gloo/transport/tcp/device.h>\n#include "comm/lane.hpp"\n',
    STATE_MACHINES: "# A comment.\ncluster/sync/node.cpp\ncluster/relaxed/deadlines.hpp\n",
    "src/cluster/relaxed/deadlines.hpp": "#include <chrono>\n",
    "src/cluster/sync/node.cpp": '#include <vector>\n#include "cluster/relaxed/deadlines.hpp"\n',
    "src/machine/engine.hpp": '#include "train/trainer.hpp"\n',
    "src/cluster/sync/driver.cpp": '#include <thread>\n#include "cluster/relaxed/deadlines.hpp"\n',
    "src/cluster/run/training.cpp": '#include "cluster/sync/driver.hpp"\n#include "machine/engine.hpp"\n',
    "src/cluster/sync/driver.hpp": "#include <string>\n",
    "src/cli/cli.hpp": "#include <string>\n",
    "src/cli/cli.cpp": '#include <CLI/CLI.hpp>\n#include "cli/cli.hpp"\n',
}

# A planted file each, and a word of what must be said about it.
TRAINER = '#include "train/trainer.hpp"'
PLANTED = {
    "include/concerto/data/bad.hpp": (TRAINER, "not a header that include may use"),
    "include/concerto/model/bad.hpp": ("#include <nlohmann/json.hpp>", "may not use <nlohmann/json.hpp>"),
    "src/train/bad.cpp": ('#include "../../kernels/cpu/gram.hpp"', "is not a header that"),
    "src/train/worse.cpp": ("#include <spdlog/spdlog.h>", "may not use <spdlog/spdlog.h>"),
    "src/data/bad.cpp": (TRAINER, "not a header that src/data may use"),
    "src/model/bad.cpp": ("#include <toml++/toml.h>", "may not use <toml++/toml.h>"),
    "src/comm/embedded/bad.cpp": ("#include <curl/curl.h>", "may not use <curl/curl.h>"),
    "src/comm/etcd/worse.cpp": ('#include "../lane.hpp"', "is not a header that"),
    "src/cli/bad.cpp": ("  #  include <mystery/of.h>", "no rule knows"),
    "src/run/bad.cpp": ('#include "cluster/sync/driver.hpp"', "not a header that src/run may use"),
    "src/api/bad.cpp": ('#include "comm/lane.hpp"', "not a header that src/api may use"),
    "src/cluster/bad.cpp": ('#include "cli/cli.hpp"', "not a header that src/cluster may use"),
    "src/cluster/worse.cpp": ("#include <spdlog/spdlog.h>", "may not use <spdlog/spdlog.h>"),
    "src/cluster/relaxed/deadlines.cpp": ('#include "cluster/relaxed/deadlines.hpp"', "must be listed"),
    "launcher/bad.cpp": ("#include <cuda_runtime.h>", "may not use <cuda_runtime.h>"),
    "src/comm/bad.cpp": ("#include <gloo/context.h>", "may not use <gloo/context.h>"),
    "src/comm/worse.cpp": (TRAINER, "is not a header that"),
    "src/novelty/bad.cpp": ("", "no row of the layer table"),
    "kernels/cpu/bad.cpp": (TRAINER, "is not a header that"),
    "kernels/reference/bad.cpp": ("#include <hwy/highway.h>", "may not use <hwy/highway.h>"),
    "kernels/cuda/bad.cu": ("#include <cuda_runtime.h>", "may not use <cuda_runtime.h>"),
    "kernels/cuda/worse.cuh": ("#include <cub/cub.cuh>", "may not use <cub/cub.cuh>"),
    "kernels/cuda/bad.cpp": ('#include "nvidia/checked.hpp"', "is not a header that"),
    "kernels/cuda/bad.hpp": (TRAINER, "is not a header that"),
    "kernels/cuda/loads.cpp": ("#include <dlfcn.h>", "may not use <dlfcn.h>"),
    "kernels/cuda/nvidia/bad.cpp": ("#include <hwy/highway.h>", "may not use <hwy/highway.h>"),
    "kernels/cuda/nvidia/bad.cu": (TRAINER, "is not a header that"),
    "kernels/cuda/nvidia/device/bad.cuh": ('#include "concerto/base/ids.hpp"', "is not a header that"),
    "kernels/extra/bad.cu": ("", "no row of the layer table"),
    "kernels/cpu/worse.cpp": ("#include <cublas_v2.h>", "may not use <cublas_v2.h>"),
    "src/cli/worse.cpp": ("#include <cuda_runtime.h>", "may not use <cuda_runtime.h>"),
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

    def test_an_impure_state_machine_is_caught(self):
        for line in ("#include <thread>", "#include <mutex>", "#include <sys/socket.h>", "steady_clock::now();",
                     '#include "cluster/sync/driver.hpp"', TRAINER):
            with self.subTest(line), PlantedTree({**CLEAN, "src/cluster/sync/node.cpp": f"{line}\n"}) as tree:
                found, = layer_violations(tree)
                self.assertIn("src/cluster/sync/node.cpp:1: a state machine ", found)

    def test_a_listed_state_machine_must_exist(self):
        with PlantedTree({**CLEAN, STATE_MACHINES: CLEAN[STATE_MACHINES] + "cluster/gone.cpp\n"}) as tree:
            self.assertEqual(layer_violations(tree), [f"{STATE_MACHINES}:1: there is no src/cluster/gone.cpp"])

    def test_a_vendor_in_three_files_is_caught(self):
        files = {f"src/config/toml/{name}.cpp": "#include <toml++/toml.h>\n" for name in ("a", "b", "c")}
        with PlantedTree({**CLEAN, **files}) as tree:
            found = layer_violations(tree)
            self.assertEqual(len(found), 1, found)
            self.assertIn("toml++ headers in 3 files", found[0])


if __name__ == "__main__":
    unittest.main()
