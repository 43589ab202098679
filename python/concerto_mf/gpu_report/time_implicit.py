"""Times implicit's GPU solver on a text file of user-item pairs, and prints the result as JSON.

The arguments are the file, and the parameters of the model as JSON. This program runs in the user's environment.
"""

import json
import sys

import implicit.gpu  # type: ignore[import-not-found]

if not implicit.gpu.HAS_CUDA:
    sys.exit("it was built without CUDA, or cannot load its CUDA libraries")

import implicit.gpu.als  # type: ignore[import-not-found]
import numpy as np
import scipy.sparse

users, items = np.fromfile(sys.argv[1], dtype=np.int32, sep=" ").reshape(-1, 2).T
clicks = scipy.sparse.csr_matrix((np.ones(len(users), dtype=np.float32), (users, items)))
model = implicit.gpu.als.AlternatingLeastSquares(**json.loads(sys.argv[2]), random_state=1)
seconds: list[float] = []
model.fit(clicks, show_progress=False, callback=lambda _epoch, elapsed, _loss: seconds.append(elapsed))
print(json.dumps({"version": getattr(implicit, "__version__", "unknown"), "seconds": seconds}))
