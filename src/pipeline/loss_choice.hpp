// model.loss = "auto": training with both losses on a part of the training data, and choosing the better one.
#pragma once

#include <stop_token>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"

#include "setup/engine.hpp"

namespace concerto {

/// Returns "squared" or "softmax". A warm start keeps the loss of its model. Otherwise both are trained with the
/// settings that `config` gives them, and scored by its first ranking metric. Of large data, only a sample of the users
/// takes part. The result does not depend on the number of threads. Throws Error{kCancelled} after a stop request.
[[nodiscard]] std::string choose_loss(const Config& config, const Dataset& data, Engine& engine, const Log& log,
                                      const std::stop_token& stop);

}  // namespace concerto
