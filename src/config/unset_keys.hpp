// Tracks the unset keys whose defaults depend on the objective and the data (see fit.hpp).
#pragma once

#include <span>
#include <string_view>

#include "config/checks.hpp"

namespace concerto::config {

[[nodiscard]] std::span<const std::string_view> data_dependent_keys();

/// Returns true if a saved configuration must include `key` even if it has its fixed default, because loading would
/// otherwise derive another value. For example, the softmax loss would choose its keys from the data again.
[[nodiscard]] bool must_be_saved(std::string_view key, const Config& config);

/// Returns `config` with the `model.defaults` that it needs to be loaded again. A saved configuration omits the keys
/// that have their fixed defaults.
[[nodiscard]] Config for_saving(Config config);

/// Adds the data-dependent keys that are not in `places` to `config.unnamed`. For ratings, it also chooses
/// `solver.kind` and `model.biases`, which follow from other keys. With `model.defaults = "fixed"`, setting
/// `model.regularization` leaves the other keys of the squared loss at their fixed defaults, because that value was
/// presumably tuned with them. An unset `model.rank` is added too, because a warm start or `concerto tune` may choose
/// it.
void record_unset_keys(Config& config, const Places& places);

}  // namespace concerto::config
