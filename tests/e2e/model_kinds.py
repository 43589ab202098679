"""The settings of each kind of model, for tests of combinations. They name the files of `catalogs.write_catalog`."""
CLICKS = ["data.train=train.csv", "model.objective=implicit"]
FEATURES = ["data.item_features=items.csv", "data.user_features=users.csv"]
NONNEGATIVE_SGD = ["solver.kind=sgd", "model.nonnegative=true", "model.center=false"]
DATED = [*CLICKS, *FEATURES, "data.train=dated.csv"]
TIME = ["model.trend=30d", "model.recency=0.5"]
KINDS = {"ALS": CLICKS, "ALS with features": CLICKS + FEATURES,
         "non-negative ALS with features": [*CLICKS, *FEATURES, "model.nonnegative=true"],
         "iALS++ with features": [*CLICKS, *FEATURES, "solver.kind=subspace"],
         "softmax with features": [*CLICKS, *FEATURES, "model.loss=softmax", "solver.epochs=12"],
         "ALS with time": DATED + TIME, "softmax with time": [*DATED, *TIME, "model.loss=softmax", "solver.epochs=12"],
         "auto": [*DATED, "model.auto=true"],
         "ratings with features": ["solver.kind=als", *FEATURES], "non-negative SGD": NONNEGATIVE_SGD}


def write_dated_clicks(folder):
    header, *clicks = (folder / "train.csv").read_text().split()
    rows = (f"{row},2026-01-{1 + 11 * k % 31:02}" for k, row in enumerate(clicks))
    (folder / "dated.csv").write_text("\n".join([f"{header},date", *rows]))
