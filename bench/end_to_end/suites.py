"""What is compared with what: each suite is a function from a Bench to rows of the result.

The settings here are those of the tables in docs/results.md. A suite whose peer or data is missing raises Skip with a line that
says what is missing; the runner prints it and goes on.
"""
import json

from als_suite import als, speed
from cluster_suites import channel, encryption, network, ranks
from convergence_suites import acceleration, ndcg
from equal_quality_suite import against_baseline, equal_quality
from many_cores_suite import many_cores
from measure import comparison, in_turn, single, steady_median
from package_suite import front_ends, python, queries
from programs import epoch_seconds, run_process
from skip import Skip
from start_suites import spill, start


# LIBMF's best settings on ml-1m by a grid picked on the test split, which favours LIBMF.
LIBMF_BEST = {64: {"l2": 0.05, "rate": 0.06, "iterations": 18}, 128: {"l2": 0.04, "rate": 0.03, "iterations": 30}}

# Concerto's settings for the speed of updates alone.
SGD_SETTINGS = {"model.objective": "explicit", "model.biases": False, "solver.kind": "sgd"}


def sgd(bench):
    """SGD updates a second, k = 64 and 128, against LIBMF: entries over the median seconds of an epoch."""
    libmf = bench.need_libmf()
    rows = []
    for data_name in ("ml-1m", "synthetic 9M"):
        path = bench.plain("ml-1m/train.txt.gz") if data_name == "ml-1m" else bench.synthetic(implicit=False)
        with open(path, "rb") as file:
            entries = sum(block.count(b"\n") for block in iter(lambda: file.read(1 << 20), b""))
        for rank in (64, 128):
            settings = {"data.train": str(path), "model.rank": rank, "solver.epochs": 12, "evaluate.every": 0,
                        "model.regularization": 0.05, "solver.learning_rate": 0.05, **SGD_SETTINGS}

            def ours():
                _, report = bench.concerto.train(bench.work / "sgd-ours", settings)
                return report["data"]["train_entries"] / steady_median(epoch_seconds(report)) / 1e6

            def theirs():
                run = libmf.train(path, bench.work / "libmf.model", rank, 0.05, 0.05, 13)
                return entries / steady_median(run.iteration_seconds) / 1e6

            a, b = in_turn(bench.rounds, ours, theirs)
            rows.append(comparison(f"SGD updates, k={rank}, {data_name}, against LIBMF", "million/s", a, b, False))
    return rows


# Settings that reach LIBMF's best RMSE at f = 64 in few epochs, chosen on a validation part of the training file
# (bench/grids/explicit-sgd-64-fast.toml).
FAST_SETTINGS = {"model.objective": "explicit", "model.rank": 64, "model.biases": True, "model.regularization": 0.37,
                 "model.regularization_exponent": 0.6, "model.init_stddev": 0.05, "solver.kind": "sgd",
                 "solver.learning_rate": 0.1, "solver.decay": 0.2, "solver.epochs": 8, "evaluate.every": 0}


def target(bench):
    """Time to LIBMF's best RMSE at f = 64 on ml-1m: process start to model written, and the training loop alone."""
    libmf, jobs = bench.need_libmf(), bench.need_jobs()
    train, test = bench.plain("ml-1m/train.txt.gz"), bench.plain("ml-1m/test.txt.gz")
    best = LIBMF_BEST[64]
    ours_folder, model = bench.work / "target-ours", bench.work / "libmf.model"

    def ours():
        finished, report = bench.concerto.train(ours_folder, {"data.train": str(train), **FAST_SETTINGS})
        factors = bench.concerto.export_npy(ours_folder)
        mean = report["data"].get("mean", report["final"].get("mean", 0.0))
        rmse = jobs.run("concerto_rmse", test=str(test), factors=str(factors), mean=mean)["rmse"]
        return finished.seconds, sum(epoch_seconds(report)), rmse

    def theirs():
        quiet = libmf.train(train, model, 64, best["l2"], best["rate"], best["iterations"], quiet=True)
        rmse = jobs.run("libmf_rmse", test=str(test), model=str(model))["rmse"]
        run = libmf.train(train, model, 64, best["l2"], best["rate"], best["iterations"])
        loop = sum(run.iteration_seconds) * best["iterations"] / len(run.iteration_seconds)
        return quiet.process.seconds, loop, rmse

    a, b = in_turn(bench.rounds, ours, theirs)
    names = ("process start to model written", "training loop alone", "RMSE reached")
    return [comparison(f"to LIBMF's best RMSE, f=64, ml-1m: {name}", "RMSE" if name == names[2] else "seconds",
                       [run[i] for run in a], [run[i] for run in b], True) for i, name in enumerate(names)]


def memory(bench):
    """Peak memory of training on 9 M entries, f = 64, as a multiple of both orientations and factors."""
    return memory_rows(bench, bench.synthetic(implicit=False), "9M")


def large_memory(bench):
    """The same on 90 M entries."""
    return memory_rows(bench, bench.netflix_shaped(implicit=False), "90M")


def memory_rows(bench, path, size):
    prepared = path.parent / "prepared"
    bench.concerto.run("prepare", path, "--out", prepared)  # anew: its format is that of this program
    rows = []
    for origin, data in (("text", path), ("prepared directory", prepared)):
        settings = {"data.train": str(data), "model.objective": "explicit", "model.rank": 64, "solver.kind": "als",
                    "solver.epochs": 2, "evaluate.every": 0}
        finished, report = bench.concerto.train(bench.work / "memory", settings)
        shape = report["data"]
        floor = (2 * shape["train_entries"] * 8 + 8 * (shape["users"] + shape["items"] + 2)
                 + 64 * 4 * (shape["users"] + shape["items"]))
        rows.append(single(f"peak memory of train from {origin}, {size} entries, f=64",
                           "times (both orientations + factors)",
                           finished.peak_bytes / floor, True, peak_bytes=finished.peak_bytes, floor_bytes=floor,
                           limit=2 + 64 * 2**20 / floor))
    return rows


def sorted_text(bench):
    """The synthetic ratings in byte order, and their size in MB."""
    path = bench.synthetic(implicit=False)
    ordered = path.with_name("sorted.txt")
    if not ordered.exists():
        run_process(["sort", "-o", ordered, path], {"LC_ALL": "C"})
    return ordered, ordered.stat().st_size / 1e6


def read_speed(bench, ordered):
    """MB/s of lines to columns of ids and values, by one core."""
    kernels = bench.concerto.program.with_name("bench_kernels")
    if not kernels.exists():
        raise Skip(f"{kernels} is missing; build with CONCERTO_BUILD_BENCH")
    told = run_process([kernels, "--benchmark_filter=^read_text/threads:1/", "--benchmark_format=json"],
                       {"CONCERTO_BENCH_TEXT": str(ordered)}, cores=1)
    return json.loads(told.output)["benchmarks"][0]["bytes_per_second"] / 1e6


def reader(bench):
    """Text read by one core against `sort -c` of the same file, which compares neighbouring lines and parses nothing."""
    ordered, megabytes = sorted_text(bench)
    a, b = in_turn(bench.rounds, lambda: read_speed(bench, ordered),
                   lambda: megabytes / run_process(["sort", "-c", ordered], {"LC_ALL": "C"}, cores=1).seconds)
    return [comparison("text reader, one core, against `LC_ALL=C sort -c`", "MB/s", a, b, False)]


def pandas(bench):
    """The same against pandas' C parser, the usual way into Python's recommenders."""
    jobs = bench.need_jobs("pandas")
    ordered, megabytes = sorted_text(bench)
    a, b = in_turn(bench.rounds, lambda: read_speed(bench, ordered),
                   lambda: megabytes / jobs.run("read_csv", cores=1, path=str(ordered))["seconds"])
    return [comparison("text reader, one core, against pandas.read_csv", "MB/s", a, b, False)]


SUITES = {suite.__name__: suite
          for suite in (speed, als, ndcg, acceleration, python, queries, sgd, target, start, many_cores, spill, memory,
                        large_memory, reader, pandas, ranks, network, channel, encryption, equal_quality,
                        against_baseline, front_ends)}
