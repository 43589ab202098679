// The keys whose defaults follow from the objective and the data (fit.hpp), where nobody gives them.
#pragma once

#include <span>
#include <string_view>

#include "config/checks.hpp"

namespace concerto::config {

[[nodiscard]] std::span<const std::string_view> fitted_keys();

/// Whether a saved configuration needs this key even if it has its fixed default. The softmax loss has no fixed
/// defaults, so its settled keys would be chosen from the data again.
[[nodiscard]] bool must_be_saved(std::string_view key, const Config& config);

/// Puts those that are not among `places` into `config.unnamed`, and chooses solver.kind and model.biases, which follow
/// from other keys. With model.defaults = "fixed", giving model.regularization leaves the other keys at their fixed
/// defaults, for which such a value was found. model.rank is noted too: a warm start and `concerto tune` may choose it.
void note_unnamed(Config& config, const Places& places);

}  // namespace concerto::config
