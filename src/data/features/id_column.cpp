// Scores the columns of a feature file as candidates for the id column (see id_column.hpp). String ids rarely match by
// chance, but any column of small integers matches some integer ids.
#include "data/features/id_column.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "data/features/cells.hpp"
#include "table/text/parse_number.hpp"

namespace concerto {
namespace {

struct IdCandidate {
  const FeatureColumn* column;
  std::size_t name_priority;
  bool is_unique;
  // The factor by which `matches`, the number of known ids in the column, is multiplied. It depends on the column's
  // name and position.
  double prior_weight = 1.0;
  double matches = 0.0;

  [[nodiscard]] bool is_named() const { return name_priority != std::string::npos; }
  [[nodiscard]] bool is_index() const { return column->name == kFrameIndex; }
};

data::ColumnRole id_column_role(const FeatureFileOptions& options) {
  return options.side == Side::kUsers ? data::ColumnRole::kUser : data::ColumnRole::kItem;
}

/// The `prior_weight` of a column without repeated values whose name is not a standard one but suggests an id, as in
/// "ProductKey".
constexpr double kIdLikeNameWeight = 1.45;

double id_prior_weight(const IdCandidate& one, bool is_first, const FeatureFileOptions& options) {
  if (one.is_index()) return 0.9;
  if (one.name_priority < options.id_names.size()) return 10.0;
  // A column named just "id" gets a low weight, because it may hold only row numbers.
  if (data::name_key(one.column->name) == "id") return 1.5;
  // Repeated values lower the weight. For example, the "artist" column of a table of tracks is not its id column.
  if (one.is_named()) return one.is_unique ? 3.0 : 1.6;
  if (one.is_unique && data::name_score(one.column->name, id_column_role(options)) >= data::kClearNameScore)
    return kIdLikeNameWeight;
  return is_first && one.is_unique ? 1.4 : 1.0;
}

double count_known_ids(const Vocabulary& texts, const IdMap& known) {
  double count = 0.0;
  std::string scratch;
  for (std::uint32_t k = 0; k < texts.size(); ++k) {
    const auto row = is_packed_vector(texts[k]) ? std::nullopt : known.find(feature_token(texts[k], scratch));
    if (row && known.is_used(*row)) ++count;
  }
  return count;
}

/// Returns the columns that could hold the ids, the most likely first.
std::vector<IdCandidate> id_candidates(const FeatureTable& table, const FeatureFileOptions& options) {
  const bool has_labels = options.known->kind() == IdKind::kLabel;
  Vocabulary features;
  for (const std::string& name : options.column_names) features.add(name);
  const std::size_t first = table.columns.front().name == kFrameIndex ? 1 : 0;
  std::vector<IdCandidate> all;
  for (std::size_t k = 0; k < table.columns.size(); ++k) {
    const FeatureColumn& column = table.columns[k];
    IdCandidate one{&column, id_name_priority(column.name, options),
                    column.texts.size() * 10ULL >= column.cells.size() * 9};
    const bool may_be_ids = has_labels || one.is_named() || k <= first || (one.is_unique && table.has_header);
    if (column.cells.empty() || (!one.is_index() && (!may_be_ids || features.find(column.name)))) continue;
    one.prior_weight = id_prior_weight(one, k == first, options);
    one.matches = count_known_ids(column.texts, *options.known);
    all.push_back(one);
  }
  // The index of a data frame may hold only row numbers. It must not be preferred to a real id column whose ids match
  // poorly because they are new or spelled differently.
  const bool was_column =
      options.had_header && options.id_names.front() != kFrameIndex && options.id_names.front() != "id";
  const auto outranks_index = [&](const IdCandidate& one) {
    const std::string key = data::name_key(one.column->name);
    const bool is_plain =
        is_in_word_list(key, "item user sku") || (one.is_named() && one.is_unique && key.ends_with("id"));
    return !one.is_index() && (was_column || is_plain || one.name_priority < options.id_names.size());
  };
  if (!has_labels && std::ranges::any_of(all, outranks_index)) std::erase_if(all, std::mem_fn(&IdCandidate::is_index));
  std::ranges::stable_sort(
      all, {}, [](const IdCandidate& one) { return std::pair(-one.prior_weight * one.matches, one.name_priority); });
  return all;
}

/// Returns the reason why the first candidate may be the wrong column, or an empty string.
std::string id_column_warning(const std::vector<IdCandidate>& all, const FeatureFileOptions& options) {
  const IdCandidate& best = all.front();
  const bool has_integers = options.known->kind() != IdKind::kLabel;
  const double enough = best.matches * (best.name_priority < options.id_names.size() ? 2.0 : 0.9);
  // In a name such as "RelatedProductID", the first word may indicate that the column refers to other items.
  const bool is_clear =
      best.is_named() || data::name_score(best.column->name, id_column_role(options)) >= data::kPlainIdNameScore;
  for (const IdCandidate& other : std::span(all).subspan(1)) {
    if (other.is_index() || other.column->texts == best.column->texts) continue;
    const bool fits_too = other.matches >= enough && other.is_unique &&
                          (other.prior_weight >= kIdLikeNameWeight || other.is_named() || !is_clear);
    const bool looks_likelier = has_integers && other.prior_weight > std::max(best.prior_weight, 1.0);
    if (fits_too || (looks_likelier && (other.matches > 0 || other.name_priority < options.id_names.size())))
      return quoted_name(other.column->name) + " could be the id column too";
  }
  const bool is_weak =
      has_integers && !best.is_named() && !best.is_unique && best.matches < 0.9 * options.known->used();
  return is_weak ? "it does not look like an id column, because its values repeat and many ids are missing" : "";
}

}  // namespace

std::size_t id_name_priority(std::string_view name, const FeatureFileOptions& options) {
  const std::string key = data::name_key(name);
  if (name == kFrameIndex || data::is_digits(name)) return std::string::npos;
  for (std::size_t k = 0; k < options.id_names.size(); ++k) {
    if (name == options.id_names[k] || (!key.empty() && key == data::name_key(options.id_names[k]))) return k;
  }
  const auto usual = data::known_names(id_column_role(options));
  const auto found = key == "id" ? usual.begin() + 2 : std::ranges::find(usual, key);
  return found == usual.end() ? std::string::npos
                              : options.id_names.size() + static_cast<std::size_t>(found - usual.begin());
}

std::size_t find_id_column(FeatureTable& table, const FeatureFileOptions& options) {
  for (std::size_t k = 0; k < table.columns.size(); ++k) {
    const std::string& name = table.columns[k].name;
    const bool is_as_trained = options.had_header && name != kFrameIndex &&
                               (name == options.id_names.front() || id_name_priority(name, options) == 0);
    if (is_as_trained || find_role_override(name, options.roles) == FeatureRole::kId) return k;
  }
  const std::vector<IdCandidate> all = id_candidates(table, options);
  if (all.empty()) return 0;
  const std::string doubt = all.front().matches > 0 && table.has_header ? id_column_warning(all, options) : "";
  if (!doubt.empty() && !options.had_header) {
    const std::string remedy = options.takes_roles ? fmt::format(R"(set data.{}_feature_roles = ["NAME=id"])",
                                                                 options.side == Side::kUsers ? "user" : "item")
                                                   : "remove the other column";
    table.warnings.push_back(fmt::format("the ids are taken from {}, but {}; to choose, {}",
                                         quoted_name(all.front().column->name), doubt, remedy));
  }
  return static_cast<std::size_t>(all.front().column - table.columns.data());
}

}  // namespace concerto
