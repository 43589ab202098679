#!/usr/bin/env python3
"""Checks every #include against the table of layers below. ARCHITECTURE.md explains it ("Dependency rules").

It reads include lines, not the linker's graph: what a layer names is what it depends on. It does not look at tests/ and
bench/, which may use everything public.
"""
import collections
import functools
import posixpath
import re
import unittest

from includes import INCLUDE, SOURCES, include_graph, resolve
from repository import PlantedTree, repository

# Contracts from the lowest to the highest: a contract includes base and those before it.
ORDER = ["base", "data", "model", "compute", "comm", "replication", "node", "train", "config", "library"]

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

# The contracts of distributed training, and all others.
CLUSTER_CONTRACTS = ["comm", "replication", "node"]
ONE_MACHINE = [contract for contract in ORDER if contract not in CLUSTER_CONTRACTS]
KERNELS = ["base", "data", "model", "compute"]

# What the files below each folder may use: contracts, vendors, and the private headers below other folders. The longest
# folder that fits a file counts. A file may always use the headers below that folder.
EVERYTHING = "everything"
FOLDERS = {
    "include": (ORDER, [], []),
    "src/base": (["base"], ["fmt", "xxhash", "posix", "allocator", "intrinsics"], []),
    "src/base/storage": (["base"], ["fmt", "posix"], []),
    "src/base/codec": (["base"], [], []),
    "src/base/system": (["base"], ["fmt", "posix", "loader"], []),
    "src/base/help": ([], ["fmt", "CLI11"], []),
    "src/base/progress": (["base"], ["fmt", "posix"], []),
    "src/arrow_module": (["base"], ["arrow", "boost", "openssl", "posix"], ["src/http_client"]),
    "src/http_client": (["base"], ["curl"], []),
    "src/data": (["base", "data"], ["fmt", "zlib", "xxhash", "posix"],
                 ["src/base/random", "src/data/bytes", "src/data/text"]),
    "src/data/bytes": (["base", "data"], ["fmt", "iconv", "libzip", "simdjson", "posix"],
                       ["src/data/columns", "src/data/compression", "src/data/handoff", "src/data/text"]),
    "src/data/compression": (["base"], ["fmt", "zlib", "zstd", "bzip2", "lzma"], []),
    "src/data/event_store": (["base", "data"], ["fmt", "databases", "posix"], ["src/base", "src/data/text"]),
    "src/page": ([], [], []),
    "src/data/team": (["base", "data"], [], []),
    "src/data/features": (["base", "data"], ["fmt", "utf8proc"],
                          ["src/data/bytes", "src/data/npz", "src/data/table", "src/data/parser", "src/data/text"]),
    "src/data/text": (["base", "data"], ["fmt", "utf8proc"], ["src/base"]),
    "src/model": (["base", "data", "model"], ["fmt", "nlohmann"], ["src/data/features"]),
    "src/compute": (KERNELS, [], []),
    "kernels/reference": (KERNELS, ["fmt"], ["src/compute"]),
    "kernels/cpu": (KERNELS, ["fmt", "highway"], ["src/compute"]),
    "kernels/cuda": (KERNELS, ["fmt"], ["kernels/cuda/nvidia/device", "src/base/random", "src/compute"]),
    "kernels/cuda/nvidia": (KERNELS, ["fmt", "cuda"], ["kernels/cuda/runtime", "src/base"]),
    "kernels/cuda/nvidia/device": ([], ["cuda"], ["kernels/cuda/nvidia", "kernels/cuda/runtime", "src/base"]),
    "src/train": ([*KERNELS, "train"], ["fmt"],
                  ["src/base/random", "src/compute", "src/data/dataset", "src/data/streaming"]),
    "src/config": (ONE_MACHINE, ["fmt"], ["src/base", "src/data/features", "src/data/text",
                                          "src/data/event_store"]),
    "src/config/toml": (ONE_MACHINE, ["fmt", "toml++"], ["src/config"]),
    "src/setup": (ONE_MACHINE, ["fmt", "nlohmann", "posix"],
                  ["src/data/bytes", "src/data/dataset", "src/data/features", "src/data/outliers",
                   "src/data/table", "src/data/prepared",
                   "src/data/spill", "src/data/text", "src/data/times", "src/compute", "src/model", "src/train",
                   "src/train/features", "src/train/solvers",
                   "src/data/event_store"]),
    "src/recommend": (ONE_MACHINE, ["fmt"],
                      ["src/data/dataset", "src/data/features", "src/data/lists", "src/model", "src/setup",
                       "src/compute", "src/data", "src/data/event_store", "src/data/timeline", "src/train/solvers"]),
    "src/recommend/update": (ONE_MACHINE, ["fmt"],
                             ["src/compute", "src/data", "src/data/text", "src/model", "src/recommend", "src/setup",
                              "src/train",
                              "src/data/event_store"]),
    "src/pipeline": (ONE_MACHINE, ["fmt"],
                     ["src/compute", "src/config", "src/data/dataset", "src/data/text", "src/data/timeline",
                      "src/data/times", "src/model", "src/recommend", "src/setup", "src/train", "src/tune",
                      "src/data/event_store"]),
    "src/tune": (["base", "config"], ["fmt", "nlohmann"], []),
    "src/library": (ONE_MACHINE, ["fmt"],
                    ["src/config", "src/data", "src/data/text", "src/model", "src/pipeline", "src/recommend",
                     "src/recommend/update", "src/setup", "src/tune"]),
    "python/engine": (ONE_MACHINE, ["fmt", "nanobind"],
                      ["src/config", "src/data/labels", "src/data/table", "src/library",
                       "src/model", "src/monitor/log", "src/setup"]),
    "src/comm": (["base", "comm"], ["fmt", "posix"], ["src/base", "src/comm/collectives"]),
    "src/comm/collectives": (["base", "comm"], ["fmt"], ["src/base", "src/comm"]),
    "src/comm/mesh": (["base", "comm"], ["fmt"], ["src/comm"]),
    "src/comm/audit": (["base", "comm"], ["fmt", "nlohmann", "openssl", "posix"], []),
    "src/comm/embedded": (["base", "comm"], ["fmt"], []),
    "src/comm/etcd": (["base", "comm"], ["fmt", "nlohmann", "openssl", "posix"], ["src/http_client"]),
    "src/comm/gloo": (["base", "comm"], ["fmt", "gloo", "posix"], ["src/comm", "src/comm/collectives"]),
    "src/comm/nccl": (["base", "comm"], ["fmt"], ["src/base", "src/comm", "src/comm/collectives"]),
    "src/comm/tls": (["base", "comm"], ["fmt", "boost", "openssl", "posix"], ["src/comm"]),
    "src/cluster": (ORDER, ["fmt", "nlohmann", "posix"],
                    ["src/base", "src/comm/nccl", "src/compute", "src/data/bytes", "src/data/prepared/parts",
                     "src/model", "src/monitor", "src/setup", "src/train"]),
    "src/legacy": (ORDER, ["fmt"], ["src/cluster", "src/comm/collectives"]),
    "src/monitor": (["base", "comm", "node"], ["fmt", "nlohmann"], ["src/http/access", "src/http"]),
    "src/monitor/log": (["base"], ["fmt", "nlohmann"], []),
    "src/serve": (ORDER, ["fmt", "nlohmann"], ["src/recommend", "src/http/access", "src/http",
                                               "src/serve/sources", "src/serve/views", "src/setup",
                                               "src/data/event_store", "src/data/features", "src/data/text",
                                               "src/data/timeline", "src/model"]),
    "src/http/access": (["base", "comm"], ["fmt", "openssl"], ["src/http"]),
    "src/http": (["base"], ["fmt", "boost", "nlohmann", "posix"], []),
    "src/serve/sources": (ORDER, ["fmt"], ["src/cluster", "src/recommend", "src/serve/views", "src/setup"]),
    "src/serve/views": (ONE_MACHINE, ["fmt"], ["src/recommend", "src/setup",
                                               "src/data/event_store", "src/model"]),
    "src/doctor": (ORDER, ["fmt", "nlohmann", "posix"], ["src/cluster", "src/setup"]),
    "src/sweep": (ORDER, ["fmt", "nlohmann", "boost", "posix"], ["src/setup", "src/sweep/relay"]),
    "src/sweep/relay": (["base"], ["fmt", "boost"], []),
    "src/app": (ORDER, ["fmt", "CLI11", "spdlog", "posix"],
                ["src/app/commands", "src/app/output", "src/base/help", "src/config", "src/monitor/log",
                 "src/data/event_store", "src/app/commands/follow"]),
    "src/app/output": (ORDER, ["fmt", "nlohmann"],
                       ["src/app", "src/base", "src/cluster/metrics", "src/data/bytes", "src/monitor/log",
                        "src/pipeline",
                        "src/setup", "src/recommend"]),
    "src/app/commands": (ORDER, ["fmt", "posix"],
                         ["src/app", "src/app/output", "src/base", "src/cluster", "src/config", "src/config/toml",
                          "src/doctor", "src/library", "src/model", "src/monitor", "src/monitor/log", "src/pipeline",
                          "src/recommend", "src/serve", "src/http/access", "src/http", "src/serve/sources",
                          "src/comm/etcd", "src/data/npz", "src/setup", "src/sweep", "src/tune",
                          "src/data/bytes", "src/data/event_store", "src/data/parser", "src/data/table",
                          "src/data/text"]),
    "src/app/commands/follow": (ORDER, ["fmt", "posix"],
                                ["src/app", "src/app/commands", "src/base", "src/cluster/rendezvous",
                                 "src/data", "src/data/event_store", "src/http", "src/model",
                                 "src/monitor", "src/recommend", "src/recommend/update", "src/setup"]),
    "launcher": (ORDER, EVERYTHING, ["src/base/help", "src/monitor", "src/monitor/log", "src/http"]),
}

# The tables of losses and solvers are constants that every layer from the model up may read.
SHARED_TABLES = ("src/model/losses.hpp", "src/train/solvers/support.hpp", "src/config/parsing/period.hpp",
                 "src/config/parsing/value_kind.hpp", "src/config/parsing/gpu_name.hpp",
                 "src/train/metrics/statistics.hpp", "src/page/page.hpp")

# Training on one machine includes none of this, not even through another header.
CLUSTER = ("src/cluster/", "src/comm/", "src/legacy/", *(f"include/concerto/{name}/" for name in CLUSTER_CONTRACTS))
WITHOUT_CLUSTER = tuple(f"{folder}/" for folder, (contracts, _, _) in FOLDERS.items() if "comm" not in contracts)

# State machines have no threads, no waiting and no files, and time is an argument. They are the headers below these
# folders and the files that the list names.
PURE_CONTRACTS = ("include/concerto/node/", "include/concerto/replication/", "src/serve/writes/ledger.",
                  "src/serve/writes/event_cache.",
                  "src/data/event_store/event.hpp")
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


def rule_of(path):
    """(name of the layer, then its row of FOLDERS), or None where no row of the table fits."""
    parts = path.split("/")
    if parts[:2] == ["include", "concerto"]:
        if len(parts) != 4 or parts[2] not in ORDER:
            return None
        return f"contract {parts[2]}", ORDER[: ORDER.index(parts[2]) + 1], ["fmt"] if parts[2] == "base" else [], []
    folder = max((folder for folder in FOLDERS if path.startswith(f"{folder}/")), key=len, default=None)
    return (folder, *FOLDERS[folder]) if folder else None


def may_use(rule, header):
    """Whether a private header is in the layer itself or in one that it lists. Listing a folder does not reach into
    subfolders that have a row of their own."""
    layer, _, _, others = rule
    owner = (rule_of(header) or [None])[0]
    if header in SHARED_TABLES:
        return layer.startswith(("src/", "python/")) and not layer.startswith(("src/base", "src/comm", "src/data"))
    if owner in ("src/base/codec", "src/base/system"):  # Every layer uses this one codec, descriptor and loader.
        return True
    if owner == "src/base/storage":  # Whatever takes a path may be given an S3 address.
        return layer.startswith(("src/", "launcher", "python/"))
    # Any step may be long, or be shared by workers.
    if owner in ("src/base/progress", "src/data/team"):
        return layer.startswith("src/")
    return owner == layer or any(header.startswith(f"{other}/") and len(owner) <= len(other) for other in others)


def check_include(paths, path, rule, bracket, header):
    """What is wrong with one include, or None."""
    layer, contracts, vendors, _ = rule
    if bracket == '"':
        if header.startswith("concerto/"):
            contract = header.split("/")[1]
            if contract not in contracts:
                return f"{layer} may not use contract {contract}"
            return None if f"include/{header}" in paths else f"no such contract header: {header}"
        found = None if ".." in header.split("/") else resolve(paths, path, header)
        return None if found and may_use(rule, found) else f"'{header}' is not a header that {layer} may use"
    if header.startswith("concerto/"):
        return "contracts are included with quotes"
    vendor = vendor_of(header)
    if vendor == "standard" or (vendor not in (None, "cuda") if vendors == EVERYTHING else vendor in vendors):
        return None
    return f"{layer} may not use <{header}>" + ("" if vendor else " (no rule knows this header)")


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
    pure = listed | {path for path in graph if path.startswith(PURE_CONTRACTS)}
    for path in graph:
        if path not in pure:
            own_header = posixpath.basename(path).replace(".cpp", ".hpp")
            # The drivers in other folders may include the header of a listed source.
            private = {header for header in graph[path] & listed if header.replace(".hpp", ".cpp") not in listed or
                       posixpath.dirname(header) == posixpath.dirname(path)}
            is_state_machine = any(header in private or (header in pure and posixpath.basename(header) == own_header)
                                   for header in graph[path])
            if is_state_machine and path.startswith("src/"):
                found.append(f"{path}:1: a state machine must be listed in {STATE_MACHINES}")
            continue
        found += [f"{path}:1: a state machine may not use {header}" for header in sorted(graph[path] - pure)
                  if not header.startswith(("include/concerto/base/", "include/concerto/comm/", "src/base/codec/"))]
        for number, line in tree.lines(path):
            match = INCLUDE.match(line)
            if match and match.group(1) == "<" and (match.group(2) in IMPURE_HEADERS or
                                                    vendor_of(match.group(2)) not in ("standard", "fmt")):
                found.append(f"{path}:{number}: a state machine may not use <{match.group(2)}>")
            elif CLOCK.search(line):
                found.append(f"{path}:{number}: a state machine has no clock")
    return found


def cluster_uses(graph):
    """Installed headers through which the code for one machine reaches the cluster code."""
    @functools.cache
    def reached(header):
        return header if header.startswith(CLUSTER) else next(filter(None, map(reached, sorted(graph[header]))), None)

    return [f"{path}:1: reaches {reached(header)} through {header}, but must build without the cluster code"
            for path in graph if path.startswith(WITHOUT_CLUSTER) for header in sorted(graph[path])
            if header.startswith("include/") and not header.startswith(CLUSTER) and reached(header)]


def layer_violations(tree):
    graph = include_graph(tree)
    paths = set(tree.paths)
    found = cuda_violations(tree) + impurities(tree, graph) + cluster_uses(graph)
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
            problem = check_include(paths, path, rule, bracket, header)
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
    "include/concerto/train/trainer.hpp": '#include "concerto/data/ratings.hpp"\n',
    "src/data/reader.cpp": '#include <zlib.h>\n#include "concerto/data/ratings.hpp"\n#include "lines.hpp"\n',
    "src/data/lines.hpp": "#include <string>\n",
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
    STATE_MACHINES: "# A comment.\ncluster/sync/node.cpp\n",
    "include/concerto/node/node.hpp": "#include <chrono>\n",
    "include/concerto/train/sharded.hpp": '#include "concerto/node/node.hpp"\n',
    "src/cluster/sync/node.cpp": '#include <vector>\n#include "concerto/node/node.hpp"\n',
    "src/setup/engine.hpp": '#include "concerto/train/trainer.hpp"\n',
    "src/cluster/sync/driver.cpp": '#include <thread>\n#include "concerto/node/node.hpp"\n',
    "src/cluster/run/training.cpp": '#include "cluster/sync/driver.hpp"\n#include "setup/engine.hpp"\n',
    "src/cluster/sync/driver.hpp": "#include <string>\n",
    "src/app/cli.hpp": "#include <string>\n",
    "src/app/cli.cpp": '#include <CLI/CLI.hpp>\n#include "app/cli.hpp"\n',
}

# A planted file each, and a word of what must be said about it.
PLANTED = {
    "include/concerto/base/bad.hpp": ('#include "concerto/data/ratings.hpp"', "may not use contract data"),
    "include/concerto/data/bad.hpp": ('#include "concerto/train/trainer.hpp"', "may not use contract train"),
    "include/concerto/model/bad.hpp": ("#include <nlohmann/json.hpp>", "may not use <nlohmann/json.hpp>"),
    "include/concerto/extra/bad.hpp": ("", "no row of the layer table"),
    "src/train/bad.cpp": ('#include "../../kernels/cpu/gram.hpp"', "is not a header that"),
    "src/train/worse.cpp": ("#include <spdlog/spdlog.h>", "may not use <spdlog/spdlog.h>"),
    "src/data/bad.cpp": ('#include "concerto/train/trainer.hpp"', "may not use contract train"),
    "src/model/bad.cpp": ("#include <toml++/toml.h>", "may not use <toml++/toml.h>"),
    "src/comm/embedded/bad.cpp": ("#include <curl/curl.h>", "may not use <curl/curl.h>"),
    "src/comm/etcd/bad.cpp": ('#include "concerto/compute/backend.hpp"', "may not use contract compute"),
    "src/comm/etcd/worse.cpp": ('#include "../embedded/wire.hpp"', "is not a header that"),
    "src/app/bad.cpp": ("  #  include <mystery/of.h>", "no rule knows"),
    "src/app/commands/bad.cpp": ("#include <CLI/CLI.hpp>", "may not use <CLI/CLI.hpp>"),
    "src/setup/bad.cpp": ('#include "cluster/sync/driver.hpp"', "not a header that src/setup may use"),
    "src/cluster/bad.cpp": ('#include "app/cli.hpp"', "not a header that src/cluster may use"),
    "src/cluster/worse.cpp": ("#include <spdlog/spdlog.h>", "may not use <spdlog/spdlog.h>"),
    "src/cluster/async/node.cpp": ('#include "concerto/node/node.hpp"', "must be listed"),
    "src/train/local.cpp": ('#include "concerto/train/sharded.hpp"', "must build without the cluster code"),
    "src/config/bad.cpp": ('#include "concerto/node/node.hpp"', "may not use contract node"),
    "include/concerto/node/bad.hpp": ("const auto now = std::chrono::steady_clock::now();",
                                      "a state machine has no clock"),
    "launcher/bad.cpp": ("#include <cuda_runtime.h>", "may not use <cuda_runtime.h>"),
    "src/comm/bad.cpp": ("#include <gloo/context.h>", "may not use <gloo/context.h>"),
    "src/comm/worse.cpp": ('#include "concerto/train/trainer.hpp"', "may not use contract train"),
    "src/comm/audit/bad.cpp": ('#include "comm/lane.hpp"', "is not a header that"),
    "src/novelty/bad.cpp": ("", "no row of the layer table"),
    "kernels/cpu/bad.cpp": ('#include "concerto/train/trainer.hpp"', "may not use contract train"),
    "kernels/reference/bad.cpp": ("#include <hwy/highway.h>", "may not use <hwy/highway.h>"),
    "kernels/cuda/bad.cu": ("#include <cuda_runtime.h>", "may not use <cuda_runtime.h>"),
    "kernels/cuda/worse.cuh": ("#include <cub/cub.cuh>", "may not use <cub/cub.cuh>"),
    "kernels/cuda/bad.cpp": ('#include "nvidia/checked.hpp"', "is not a header that"),
    "kernels/cuda/bad.hpp": ('#include "concerto/train/trainer.hpp"', "may not use contract train"),
    "kernels/cuda/loads.cpp": ("#include <dlfcn.h>", "may not use <dlfcn.h>"),
    "kernels/cuda/nvidia/bad.cpp": ("#include <hwy/highway.h>", "may not use <hwy/highway.h>"),
    "kernels/cuda/nvidia/bad.cu": ('#include "concerto/config/config.hpp"', "may not use contract config"),
    "kernels/cuda/nvidia/device/bad.cuh": ('#include "concerto/base/ids.hpp"', "may not use contract base"),
    "kernels/extra/bad.cu": ("", "no row of the layer table"),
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

    def test_an_impure_state_machine_is_caught(self):
        for line in ("#include <thread>", "#include <mutex>", "#include <sys/socket.h>", "steady_clock::now();",
                     '#include "cluster/sync/driver.hpp"', '#include "concerto/train/trainer.hpp"'):
            with self.subTest(line), PlantedTree({**CLEAN, "src/cluster/sync/node.cpp": f"{line}\n"}) as tree:
                found, = layer_violations(tree)
                self.assertIn("src/cluster/sync/node.cpp:1: a state machine ", found)

    def test_a_listed_state_machine_must_exist(self):
        with PlantedTree({**CLEAN, STATE_MACHINES: "cluster/sync/node.cpp\ncluster/gone.cpp\n"}) as tree:
            self.assertEqual(layer_violations(tree), [f"{STATE_MACHINES}:1: there is no src/cluster/gone.cpp"])

    def test_a_vendor_in_three_files_is_caught(self):
        files = {f"src/config/toml/{name}.cpp": "#include <toml++/toml.h>\n" for name in ("a", "b", "c")}
        with PlantedTree({**CLEAN, **files}) as tree:
            found = layer_violations(tree)
            self.assertEqual(len(found), 1, found)
            self.assertIn("toml++ headers in 3 files", found[0])


if __name__ == "__main__":
    unittest.main()
