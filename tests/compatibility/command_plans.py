"""The prepared data, checkpoints and reports that release 0.4.0 added. plans.py explains the fields of the steps.

A loss is recorded only if training starts from stored factors, so none depends on a seed.
"""
import shop
from plans import CPU, TRAIN, WORKERS, reported, run
from scenarios import Step

SIZES = ["data.train_entries", "data.test_entries"]
RESUMED = ["snapshots.resumed_from", "snapshots.resumed_epoch", "final.kept_epoch", "final.ended", "final.loss"]
WARM = "--set model.warm_start=models/shop"
# With these columns exchanged, there are more items than users.
WIDE = "--columns user=item,item=user --set compute.deterministic=false"
JOB = f"{WORKERS} {TRAIN} {WIDE} --set replication.layout=partitioned"
# A refit would start from random factors.
AUTO = (f"concerto train data/shop-train.csv --events {shop.WEIGHTS} --auto --validation 7d --factors 4 --out trained "
        f"--set solver.refit=false {CPU}")


def prepared_data() -> list[Step]:
    exact = f"{TRAIN} {WARM} --epochs 1 --set solver.inner=cholesky"
    return [
        *(run(f"concerto inspect prepared/{name} --json", read="json") for name in ("events", "timed-events")),
        reported(f"{exact} --set data.train=prepared/events", [*SIZES, "final.loss"]),
        reported(f"{exact} --set data.train=prepared/timed-events --set model.trend=7d --split 2024-01-22",
                 [*SIZES, "final.loss"]),
    ]


def splits_and_errors() -> list[Step]:
    return [
        reported(f"{TRAIN} --epochs 1 --split 7d", SIZES),
        reported(f"{TRAIN} --epochs 1 --split 0.01 --split-by last_basket", SIZES),
        run(f"{TRAIN} --events view=1 --log-format json", 2, read="events", log=True,
            only=["log.level", "log.code", "log.reason"], variable=["reason"]),
    ]


def checkpoints() -> list[Step]:
    resume = "--resume --set output.checkpoints="
    return [
        run("concerto checkpoint verify snapshots/preconditioned --json", read="json", variable=["data", "config"]),
        reported(f"{TRAIN} {resume}snapshots/preconditioned", [*RESUMED, "final.converged"]),
        reported(f"{TRAIN} {WARM} {resume}snapshots/warm-start", RESUMED),
        reported(f"{AUTO} --epochs 6 {resume}snapshots/auto", [*RESUMED, "config.model.regularization"]),
        run("cp -r snapshots/partitioned-items copy"),
        reported(f"{JOB} {resume}snapshots/partitioned-items", [*RESUMED, "replication.partitioned_side"]),
        reported(f"{TRAIN} {WIDE} {resume}copy", RESUMED),
    ]


def scenarios() -> dict[str, list[Step]]:
    return {"prepared events": prepared_data(), "splits and errors": splits_and_errors(), "checkpoints": checkpoints()}


def reports() -> dict[str, str]:
    """The calls whose reports have new fields. They set every key whose presence would depend on a choice."""
    return {
        "auto": f"{TRAIN} --auto --validation 7d --test data/shop-test.csv --item-features data/products.jsonl "
                "--repeats --columns event=event --set model.trend=7d --set model.recency=1 "
                "--set model.cold_share=0.1 --set evaluate.final_users=1000",
        "evaluate": f"concerto evaluate models/shop --data data/shop-test.csv --lists data/shop-lists.csv {CPU}",
        "job": f"{JOB} --epochs 2",
    }


def storing() -> list[Step]:
    """Writes the files that the scenarios work on. It follows model_plans.storing()."""
    prepare = f"concerto prepare data/shop-train.csv --events {shop.WEIGHTS} --duplicates sum"
    save = "--epochs 4 --set output.checkpoint_every=4 --set output.checkpoint_keep=1 --set output.checkpoints="
    return [
        run(f"{prepare} --test data/shop-test.csv --out prepared/events"),
        run(f"{prepare} --keep-times --out prepared/timed-events"),
        run(f"{TRAIN} {save}snapshots/preconditioned"),
        run(f"{TRAIN} {WARM} {save}snapshots/warm-start"),
        run(f"{AUTO} {save}snapshots/auto"),
        run(f"{JOB} {save}snapshots/partitioned-items"),
    ]
