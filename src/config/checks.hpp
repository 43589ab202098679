// What keys say about each other: contradictions, and the defaults that follow from other keys.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "concerto/config/config.hpp"

namespace concerto::config {

/// Where each given key was given: "model.rank" -> "run.toml:3".
using Places = std::map<std::string, std::string, std::less<>>;

/// Throws Error{kBadInput} for the first contradiction between keys. `places` has the keys that were given.
void check_consistent(const Config& config, const Places& places);

/// Throws Error{kBadInput} naming the first required key that is missing; `name` stands for the file.
void check_complete(const Config& config, std::string_view name);

// The following two functions are defined in fit.cpp.

/// Returns true if a saved configuration must include `key` even if it has its fixed default, because loading would
/// otherwise derive another value. For example, the softmax loss would choose its keys from the data again.
[[nodiscard]] bool must_be_saved(std::string_view key, const Config& config);

/// Adds the fitted keys that are not in `places` to `config.unnamed`. For ratings, it also chooses `solver.kind` and
/// `model.biases`, which follow from other keys. With `model.defaults = "fixed"`, setting `model.regularization` leaves
/// the other keys of the squared loss at their fixed defaults, because that value was presumably tuned with them. An
/// unset `model.rank` is added too, because a warm start or `concerto tune` may choose it.
void record_unset_keys(Config& config, const Places& places);

}  // namespace concerto::config
