// Prepares the history that is passed for updating a model that does not store its interactions.
#pragma once

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/reader.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// Returns `history` without the interactions that the model's splits held out, unless it seems to lack them already.
[[nodiscard]] RawRatings without_held_out(RawRatings history, const Model& model, ThreadPool& pool);

}  // namespace concerto
