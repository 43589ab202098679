// The earlier interactions of a model that does not store them.
#pragma once

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/reader.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// Removes what the model's splits held out, unless `history` seems to lack it already.
[[nodiscard]] RawRatings trained_part(RawRatings history, const Model& model, ThreadPool& pool);

}  // namespace concerto
