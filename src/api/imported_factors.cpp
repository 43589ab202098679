// Builds a model from factors that were trained elsewhere.
#include <algorithm>
#include <cmath>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/library/recommender.hpp"

#include "api/named_keys.hpp"
#include "config/train_options.hpp"
#include "load/reading_rules.hpp"
#include "model/losses.hpp"
#include "run/trained_model.hpp"

namespace concerto {
namespace {

/// Validates and copies the user or item factors that the caller supplied.
class SuppliedFactors {
 public:
  SuppliedFactors(const GivenFactors& given, Side side) : given_(given), side_(side) {
    if (given.rank == 0 || given.factors.empty()) reject("factors", "there are no factors");
    if (given.factors.size() % given.rank != 0 || rows() > kMaxRows) {
      reject("factors", fmt::format("{} numbers are not a matrix with {} columns and at most {} rows",
                                    given.factors.size(), given.rank, kMaxRows));
    }
    require_length("ids", given.ids.values.size());
    require_length("biases", given.biases.size());
    require_finite("factors", given.factors, given.rank);
    require_finite("biases", given.biases, 1);
  }

  void require_nonnegative() const {
    const auto negative = std::ranges::find_if(given_.factors, [](float value) { return value < 0.0F; });
    if (negative == given_.factors.end()) return;
    reject("factors", fmt::format("row {} has the negative value {:g}, but model.nonnegative is set",
                                  (negative - given_.factors.begin()) / given_.rank, *negative));
  }

  /// Checks that the rows, without their reserved last factors, have unit length if the loss requires that. Cold rows
  /// may have other lengths, so the check fails only if few rows pass, as for factors that were trained with another
  /// loss.
  void require_unit_directions(const LossInfo& loss) const {
    std::size_t used = 0;
    std::size_t units = 0;
    for (std::size_t row = 0; loss.reserved_factors > 0 && row < rows(); ++row) {
      const std::span<const float> direction =
          given_.factors.subspan(row * given_.rank, given_.rank - loss.reserved_factors);
      const double square = std::inner_product(direction.begin(), direction.end(), direction.begin(), 0.0);
      used += square > 0.0 ? 1 : 0;
      units += std::fabs(square - 1.0) < 2e-3 ? 1 : 0;
    }
    if (10 * units < used)
      reject(
          "factors",
          fmt::format(
              "the rows lack the unit length that the {} loss gives them; import other factors with the squared loss",
              loss.name));
  }

  /// Builds `ids`, and copies the factors into `table` in the row order of these ids.
  void copy(bool has_biases, IdMap& ids, FactorTable& table) const {
    std::vector<RowIndex> order(rows());  // The caller's rows, sorted by id.
    std::iota(order.begin(), order.end(), RowIndex{0});
    ids = given_.ids.names.empty() ? sort_numbers(order) : sort_names(order);
    table = FactorTable({ids.size(), given_.rank, has_biases});
    for (RowIndex place = 0; place < ids.size(); ++place) {
      const RowIndex row = ids.row_order()[place];
      std::ranges::copy(given_.factors.subspan(std::size_t{order[place]} * given_.rank, given_.rank),
                        table.row(row).begin());
      if (!given_.biases.empty()) table.biases()[row] = given_.biases[order[place]];
    }
  }

 private:
  [[nodiscard]] std::size_t rows() const { return given_.factors.size() / given_.rank; }
  /// Returns the random stream for the row order. Training uses the same streams, so the same ids get the same rows.
  [[nodiscard]] std::uint64_t random_stream() const { return side_ == Side::kUsers ? 0 : 1; }

  [[noreturn]] void reject(const char* array, std::string problem) const {
    throw Error(ErrorCode::kBadInput, std::move(problem),
                fmt::format("{}_{}", side_ == Side::kUsers ? "user" : "item", array));
  }

  void require_length(const char* array, std::size_t length) const {
    if (length == 0 || length == rows()) return;
    reject(array, fmt::format("there are {} {} for {} rows of factors", length, array, rows()));
  }

  void require_finite(const char* array, std::span<const float> values, std::uint32_t width) const {
    const auto bad = std::ranges::find_if(values, [](float value) { return !std::isfinite(value); });
    if (bad == values.end()) return;
    reject(array, fmt::format("row {} has a value that is NaN or infinite", (bad - values.begin()) / width));
  }

  template <class IdOf>
  void sort_distinct(std::vector<RowIndex>& order, const IdOf& id_of) const {
    std::ranges::stable_sort(order, {}, id_of);
    const auto twice = std::ranges::adjacent_find(order, {}, id_of);
    if (twice == order.end()) return;
    reject("ids", fmt::format(R"(rows {} and {} have the same id "{}")", twice[0], twice[1], id_of(*twice)));
  }

  [[nodiscard]] IdMap sort_numbers(std::vector<RowIndex>& order) const {
    const std::vector<std::uint32_t>& numbers = given_.ids.values;
    if (!numbers.empty()) sort_distinct(order, [&](RowIndex row) { return numbers[row]; });
    if (numbers.empty() || numbers[order.back()] == rows() - 1) {
      return IdMap::indices(static_cast<RowIndex>(rows()), kRowOrderSeed, random_stream());
    }
    std::vector<std::uint64_t> ascending(rows());
    std::ranges::transform(order, ascending.begin(), [&](RowIndex row) { return numbers[row]; });
    return IdMap::integers(std::move(ascending), kRowOrderSeed, random_stream());
  }

  [[nodiscard]] IdMap sort_names(std::vector<RowIndex>& order) const {
    const IdArray& ids = given_.ids;
    if (ids.values.empty() || std::ranges::max(ids.values) >= ids.names.size()) {
      reject("ids", "each row needs the index of its name");
    }
    const auto name_of = [&ids](RowIndex row) -> std::string_view { return ids.names[ids.values[row]]; };
    sort_distinct(order, name_of);
    if (name_of(order.front()).empty()) reject("ids", fmt::format("the id of row {} is empty", order.front()));
    return IdMap::labels(
        rows(), [&](std::size_t place) { return name_of(order[place]); }, kRowOrderSeed, random_stream());
  }

  const GivenFactors& given_;
  Side side_;
};

/// Returns the caller's configuration, validated and completed with the settings that the arrays imply.
Config make_import_config(const Config& given, std::uint32_t rank, bool has_biases, double mean) {
  const auto refuse = [](std::string problem, const char* where) {
    throw Error(ErrorCode::kBadInput, std::move(problem), where);
  };
  Config config = as_given(given, implied_by_named_keys(given));
  const auto is_named = [&config](std::string_view key) { return std::ranges::count(config.named, key) > 0; };
  ModelConfig& model = config.model;
  if (model.loss == "auto") refuse("name the loss that the factors were trained with", "model.loss");
  if (!std::isfinite(mean)) refuse("the value is NaN or infinite", "mean");
  if (model.objective == "implicit" && (has_biases || mean != 0.0)) {
    refuse("biases and a mean need the explicit objective", "model.objective");
  }
  if (is_named("model.rank") && model.rank != rank) {
    refuse(fmt::format("it is {}, but the factors have {} columns", model.rank, rank), "model.rank");
  }
  if (has_biases && is_named("model.biases") && !model.biases)
    refuse("it is false, but biases are given", "model.biases");
  if (!model.center && mean != 0.0) refuse(fmt::format("it is false, but the mean is {:g}", mean), "model.center");
  const auto imply = [&](const char* key, auto& place, auto value) {
    if (is_named(key)) return;
    place = value;
    config.named.emplace_back(key);
  };
  imply("model.rank", model.rank, rank);
  imply("solver.kind", config.solver.kind, "als");
  if (model.objective == "explicit") {
    imply("model.biases", model.biases, has_biases);
    imply("model.center", model.center, mean != 0.0);
  }
  return as_given(config, config);
}

}  // namespace

Recommender Recommender::from_factors(const GivenFactors& users, const GivenFactors& items, const Config& config,
                                      double mean) {
  const SuppliedFactors given_users(users, Side::kUsers);
  const SuppliedFactors given_items(items, Side::kItems);
  if (users.rank != items.rank) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the items have {} factors, but the users have {}", items.rank, users.rank),
                "item_factors");
  }
  const Config settled = make_import_config(config, users.rank, !users.biases.empty() || !items.biases.empty(), mean);
  given_users.require_unit_directions(loss_named(settled.model.loss));
  given_items.require_unit_directions(loss_named(settled.model.loss));
  if (settled.model.nonnegative) {
    given_users.require_nonnegative();
    given_items.require_nonnegative();
  }
  Model model;
  model.objective = train_options(settled).objective;
  model.objective.mean = mean;
  given_users.copy(model.objective.biases, model.user_ids, model.users);
  given_items.copy(model.objective.biases, model.item_ids, model.items);
  model.user_id_type = users.ids.type;
  model.item_id_type = items.ids.type;
  model.values_ignored = !reading_rules(settled.model).use_values;
  model.lowest_value = model.values_ignored ? 1.0F : -kUnknownValueBound;
  model.highest_value = model.values_ignored ? 1.0F : kUnknownValueBound;
  model.config = StoredConfig(config_to_json(settled));
  model.given_keys = model_keys(settled.named);

  model.key = AtRestKey::held_or_read(settled.security.at_rest_key);
  return from_model(std::move(model), settled.compute);
}

}  // namespace concerto
