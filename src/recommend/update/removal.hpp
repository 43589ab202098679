// Removes users and items from a model, with everything that the model stores about them.
#pragma once

#include <span>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// Returns the model without these ids, their factors, features and interactions. The other rows keep their factors
/// and their order. An unknown id gets a warning. Throws Error{kBadInput} if no user or no item would remain.
[[nodiscard]] Model without_ids(const Model& old, std::span<const std::string> users,
                                std::span<const std::string> items, ThreadPool& pool, const Log& log);

}  // namespace concerto
