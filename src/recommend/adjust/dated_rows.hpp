// The timestamped training interactions from which a model is adjusted.
#pragma once

#include <memory>
#include <vector>

#include "data/own_users.hpp"
#include "data/times/timeline.hpp"

namespace concerto {

/// The training set of the users in `own`. Its columns are the model's item rows.
struct DatedRows {
  SharedRows by_user;
  std::shared_ptr<const std::vector<double>> seconds;  ///< The timestamp of each interaction, or null.
  data::OwnUsers own{};
  data::LogEnd end{};
  /// The earlier timestamps of repeated pairs. Null unless own counts are needed.
  std::shared_ptr<const std::vector<data::EarlierTime>> earlier{};
};

}  // namespace concerto
