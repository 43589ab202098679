"""The scenarios with a server or a running job that make_release.py records. command_plans.py explains their fields."""
import shlex

from answers import Json
from command_plans import ENDLESS, FIRST_SNAPSHOT, KEY, run
from scenarios import Step

STOP: Step = {"stop": "SIGTERM", "status": 0}


def serve(options: str) -> Step:
    """The time limit is generous, so that a busy machine does not change an answer."""
    return {"start": shlex.split(f"concerto serve {options} --listen 127.0.0.1:0 --threads 1 --time-limit 100s")}


def ask(target: str, body: Json = None, status: int = 200, **fields: Json) -> Step:
    step = {"request": target, "status": status, "variable": ["message", "age_seconds"], **fields}
    return step if body is None else step | {"body": body}


def routes() -> list[Step]:
    """No request combines two lists of exclusions, or one with the fallback, because the release loses one of them."""
    return [
        serve("models/implicit --exclude data/clicks-train.txt --max-body 1KiB --max-list 50"),
        ask("/"),
        ask("/openapi.json", read="routes"),
        ask("/health"),
        ask("/recommend?user=3"),
        ask("/recommend?user=3&top=3&allow=1,2,3,4,5,6,7,8,9999"),
        ask("/recommend?user=3&top=3&exclude=20,34"),
        ask("/recommend?history=1,2,9999&top=3"),
        ask("/recommend?user=5000&top=3&fallback=popular"),
        *(ask(f"/recommend?user=3&top=1&{level}") for level in ("level=strong", "level=bounded=2", "bounded=2")),
        ask("/recommend", {"user": "3", "top": 3, "exclude": ["20", 24], "level": "eventual"}),
        ask("/recommend", {"users": ["3", "5000", 4], "top": 2}),
        ask("/recommend", {"top": 2, "batch": [{"user": "3"}, {"history": ["1", "2"], "top": 1}]}),
        ask("/similar?item=5&top=3&exclude=32"),
        ask("/similar", {"items": ["5", "9999"], "top": 2, "allow": ["1", "2", "3"]}),
        ask("/score?user=3&items=5,9999,6"),
        ask("/score", {"history": ["1", "2"], "items": ["5", "6"]}),
        ask("/factors?users=3,5000&items=5"),
        ask("/recommend", "{", 400),
        ask("/recommend?user=3", status=403, headers={"Host": "shop.example"}),
        ask("/recommend?user=5000", status=404),
        ask("/similar?item=9999", status=404),
        ask("/absent", status=404),
        ask("/recommend?user=3", status=405, method="DELETE"),
        ask("/recommend", status=413, method="POST", headers={"Content-Length": "2000"}),
        ask("/recommend?user=3&top=51", status=422),
        ask("/recommend?user=3&no_such_parameter=1", status=422),
        ask("/metrics", read="metrics"),
        STOP,
    ]


def tokens_and_versions() -> list[Step]:
    reader, operator = {"token": "access/reader.token"}, {"token": "access/operator.token"}
    history = [{"item": "03 o'clock", "value": 4.5}, {"item": "07 o'clock", "value": 1.0}]
    return [
        serve("models/versioned --exclude data/named-train.txt --tokens access/tokens --audit-log access/serve.audit"),
        ask("/health"),
        ask("/recommend?user=user-919", status=401),
        ask("/recommend?user=user-919", status=401, token="access/revoked.token"),
        ask("/recommend?user=user-919&top=3", **reader),
        ask("/recommend?user=user-919&top=3&at=monday", **operator),
        ask("/recommend?user=user-919&at=absent", status=404, **reader),
        ask("/recommend", {"history": history, "top": 3, "level": "at=untagged"}, **reader),
        ask("/score", {"user": "m\u00fcller, anna", "items": ["03 o'clock"], "level": "at=untagged"}, **reader),
        ask("/factors", {"users": ["user-919"], "items": ["03 o'clock"], "level": "at=monday"}, **reader),
        ask("/metrics", status=403, **reader),
        ask("/metrics", **operator),
        STOP,
        run("concerto audit verify access/serve.audit"),
    ]


def encrypted_model() -> list[Step]:
    return [serve(f"models/encrypted --exclude data/named-train.txt --cache 1MiB {KEY}"),
            ask("/recommend?user=user-919&top=3"), STOP]


def running_job() -> list[Step]:
    """The workers are paced, so that they mostly sleep. Only the fields of answers are kept, as training goes on."""
    job = (f"concerto-launch --nproc-per-node 2 --min-ranks 1 --job night -- concerto train runs/explicit.toml "
           f"{ENDLESS} --set emulation.pace=100 --set output.model=night.model --set output.snapshot_keep=100000 "
           "--set compute.deterministic=false --set replication.control=manual")
    changing = ["host", "process", "epoch", "sweep", "changes", "steps", "address", "control_file"]
    return [
        {"start": shlex.split(job), "until": FIRST_SNAPSHOT},
        run("concerto job list --json", read="json", variable=changing),
        run("concerto job status night --json", read="json", variable=changing),
        run("concerto job token night --expires 60"),
        run("concerto job grant night reader --out reader.access"),
        run("concerto job access night"),
        run("concerto job level --access-file reader.access eventual", 2),
        serve("--access-file reader.access --snapshots new"),
        ask("/score?user=user-919&items=absent&at=1"),
        ask("/recommend?user=user-919&top=3", variable=["items", "version", "lag", "age_seconds"]),
        STOP,
        run("concerto job level night bounded --max-lag 1"),
        run("concerto job rollback night 1"),
        run("concerto job leave night 1"),
        STOP,
        run("concerto job status night", 2),
    ]


def monitoring() -> list[Step]:
    """The names, types and labels of metrics, and the fields of the JSON log."""
    of_job = ("info", "epoch", "planned_epochs", "epoch_duration_seconds", "interactions_per_second",
              "remaining_seconds", "epoch_age_seconds", "loss", "evaluation", "checkpoint_age_seconds", "level_info",
              "consistency_index", "workers", "changes_total", "slowest_worker")
    of_worker = ("slowdown", "compute_seconds_total", "waiting_seconds_total", "staleness", "sent_bytes_total",
                 "resident_memory_bytes", "restarts_total")
    names = [f"concerto_job_{name}" for name in of_job] + [f"concerto_worker_{name}" for name in of_worker]
    monitor = {"token": "access/monitor.token"}
    train = "concerto train runs/explicit.toml --out watched"
    job = (f"concerto-launch --nproc-per-node 2 --job night --metrics-listen :0 --metrics-tokens access/tokens -- "
           f"{train} {ENDLESS} --set emulation.pace=100")
    return [
        {"start": shlex.split(job), "until": FIRST_SNAPSHOT},
        {"scrape": names, "only": names, **monitor},
        run("concerto job status night --json", read="json", variable=["progress"],
            only=[f"progress.{name}" for name in ("epoch", "epochs", "interactions_per_second", "seconds_left")]),
        STOP,
        serve("models/seen --tokens access/tokens --cache 1MiB"),
        ask("/recommend?user=3", status=403, **monitor),
        ask("/recommend?user=3&top=1", token="access/reader.token"),
        ask("/metrics", read="series", **monitor),
        STOP,
        run(f"{train} --log-format json", read="events", log=True, only=["epoch", "summary"],
            variable=["time", "message", "seconds", "interactions_per_second", "seconds_left"]),
    ]


def etcd_users() -> list[Step]:
    """No etcd is asked: `--apply` stops at the login that exists, after it has printed the commands."""
    printed = {"read": "words", "only": ["etcdctl", "night-launcher", "night-rank", "night-operator", "night-reader"]}
    store = ("--rendezvous etcd://localhost:2379 --store-authority absent.pem --store-certificate absent.pem "
             "--store-key absent.pem --store-credentials absent.login --trusted-fabric")
    return [run("concerto job init night", **printed), run("touch night-reader.login"),
            run(f"concerto job init night --apply --out . {store}", 2, **printed)]


def scenarios() -> dict[str, list[Step]]:
    return {"serving": routes(), "serving with tokens": tokens_and_versions(),
            "serving encrypted": encrypted_model(), "a running job": running_job(), "etcd users": etcd_users(),
            "monitoring": monitoring()}
