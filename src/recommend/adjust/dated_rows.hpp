// The interactions from which a model is adjusted.
#pragma once

#include <memory>
#include <vector>

#include "data/owners/own_users.hpp"
#include "data/timeline/timeline.hpp"

namespace concerto {

/// The training set of the users that `own` has, with the columns of a model's items.
struct DatedRows {
  SharedRows by_user;
  std::shared_ptr<const std::vector<double>> seconds;  ///< The time of each entry, or null.
  data::OwnUsers own{};
  data::LogEnd end{};
  std::shared_ptr<const std::vector<data::EarlierTime>> earlier{};  ///< It is null unless own counts are wanted.
};

}  // namespace concerto
