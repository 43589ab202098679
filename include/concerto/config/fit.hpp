// Settings that follow from the data: the penalty, the weight of unobserved pairs, the scale of first values, the
// learning rate and the number of epochs.
//
// What is fitted has noise in it, and the noise of a sparse matrix has singular values of up to about
// sigma (sqrt(n_u) + sqrt(n_i)), n_u and n_i the mean number of entries of a user and an item (Bandeira and van Handel
// 2016). A penalty P on both factors of a component takes P away from its singular value, so that with P a share of
// that edge most noise is gone and most taste is left. The shares were found on ratings and clicks of many shapes. Real
// implicit feedback with short rows is far more clustered than such noise, and takes a smaller share.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "concerto/config/config.hpp"

namespace concerto {

/// What the settings follow from: training data alone.
struct DataShape {
  std::uint64_t users = 0;  ///< with entries
  std::uint64_t items = 0;  ///< with entries
  std::uint64_t entries = 0;
  double value_size = 1.0;    ///< the mean of their absolute values; 1 where entries have none
  double value_stddev = 0.0;  ///< 0 where entries have no values
  /// The number of entries of the item of an average entry. It is far above the mean if a few items are very popular.
  /// 0 if it is not known.
  double item_crowd = 0.0;
};

/// `config` with the keys of `config.unnamed` chosen for data of this shape, to three digits; others are left as they
/// are. Pure; the identity where nothing is unnamed.
[[nodiscard]] Config fit_to_data(Config config, const DataShape& shape);

/// Replaces model.loss = "auto" with "squared" or "softmax", and removes the keys of the other loss.
[[nodiscard]] Config with_loss(Config config, const std::string& loss);

/// Gives each unnamed real-valued key the value that `earlier` returns for its name, if any, and then counts it as
/// settled.
[[nodiscard]] Config with_earlier_values(Config config,
                                         const std::function<std::optional<double>(std::string_view key)>& earlier);

/// Returns what the same named keys would give with the other value of model.defaults, before fit_to_data. Returns
/// nothing if no key is named for which the two modes differ.
[[nodiscard]] std::optional<Config> with_other_defaults(Config config);

/// Lists the data-dependent keys in which two configurations differ, as "model.biases = false instead of true, ...".
[[nodiscard]] std::string describe_differences(const Config& config, const Config& other);

/// The settings that nobody has named and that take part in this run, as TOML: "model.biases = true,
/// model.regularization = 0.41, ...". Empty where there are none.
[[nodiscard]] std::string describe_unnamed(const Config& config);

}  // namespace concerto
