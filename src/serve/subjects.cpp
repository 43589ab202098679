// A history counts as the same lines of a file would for `recommend --history`.
#include "serve/subjects.hpp"

#include <algorithm>
#include <iterator>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/train/fold_in.hpp"

#include "setup/data/value_checks.hpp"

namespace concerto::serve {
namespace {

using ValuedItems = std::vector<std::pair<RowIndex, float>>;

/// Ascending by item, repeats merged as in training. Fills in what `subject` has met.
ValuedItems entries_that_count(const std::vector<HistoryEntry>& history, const Catalog& catalog, Subject& subject) {
  const DatasetOptions& rules = catalog.entry_rules();
  ValuedItems entries;
  for (const auto& [id, value] : history) {
    if (!value && !catalog.model().objective.is_implicit()) {
      throw Refusal(422, "invalid",
                    R"(this model requires ratings; POST a history whose elements are {"item": ID, "value": NUMBER})");
    }
    const std::optional<RowIndex> item = catalog.find(Side::kItems, id);
    subject.unknown_items += item ? 0 : 1;
    if (item) subject.met.push_back(*item);
    if (item && !(value && rules.min_value && *value < *rules.min_value))
      entries.emplace_back(*item, value.value_or(1.0F));
  }
  std::ranges::stable_sort(entries, {}, &ValuedItems::value_type::first);
  ValuedItems merged;
  for (const auto& [item, value] : entries) {
    if (merged.empty() || merged.back().first != item || rules.duplicates == Duplicates::kKeep) {
      merged.emplace_back(item, value);
    } else if (rules.duplicates == Duplicates::kError) {
      throw Refusal(422, "invalid",
                    "history contains a duplicate item, which this model's data.duplicates setting does not allow");
    } else {
      merged.back().second = rules.duplicates == Duplicates::kSum ? merged.back().second + value : value;
    }
  }
  return merged;
}

/// One row.
FactorTable folded_in(const ValuedItems& entries, const View& view, Backend& backend) {
  const Catalog& catalog = view.catalog();
  const Objective& objective = catalog.model().objective;
  if (entries.empty()) return FactorTable(catalog.shape(1));
  const auto count = static_cast<RowIndex>(entries.size());
  CompressedMatrix history{1, count, {0, count}, std::vector<RowIndex>(count), {}};
  std::iota(history.columns.begin(), history.columns.end(), RowIndex{0});
  std::vector<RowIndex> items;
  for (const auto& [item, value] : entries) {
    items.push_back(item);
    if (catalog.entry_rules().use_values) history.values.push_back(value);
  }
  const FactorTable met = view.factors(Side::kItems, items);
  const auto gram = objective.is_implicit() ? std::span(view.gram(backend)) : std::span<const double>();
  try {
    require_weights(history.view(), objective, "history");
    return fold_in_users(backend, met, history.view(), objective, gram, catalog.ids(Side::kItems).size());
  } catch (const Error& error) {
    throw Refusal(422, "invalid", error.what());
  }
}

bool is_all_zero(const FactorTable& table, RowIndex row) {
  return table.bias(row) == 0.0F && std::ranges::all_of(table.row(row), [](float value) { return value == 0.0F; });
}

}  // namespace

const ItemLookup::Found& ItemLookup::of(const Ids& ids) {
  const auto [at, is_new] = found_.try_emplace(ids.get());
  Found& found = at->second;
  if (!is_new || !ids) return found;
  for (const std::string& id : *ids) {
    if (const auto row = catalog_.find(Side::kItems, id)) found.rows.push_back(*row);
  }
  found.unknown = ids->size() - found.rows.size();
  std::ranges::sort(found.rows);
  found.rows.erase(std::unique(found.rows.begin(), found.rows.end()), found.rows.end());
  return found;
}

Subjects subjects_of(const Query& query, const View& view, Backend& backend, Deadline deadline) {
  const Catalog& catalog = view.catalog();
  const Side side = query.kind == Query::Kind::kSimilar ? Side::kItems : Side::kUsers;
  const std::string word = side == Side::kItems ? "item" : "user";
  Subjects subjects{std::vector<Subject>(query.asks.size()), FactorTable(catalog.shape(query.asks.size()))};
  std::vector<RowIndex> places;
  std::vector<RowIndex> rows;
  for (RowIndex place = 0; place < query.asks.size(); ++place) {
    const Ask& ask = query.asks[place];
    Subject& subject = subjects.list[place];
    const std::optional<RowIndex> row = ask.id ? catalog.find(side, *ask.id) : std::nullopt;
    if (row && side == Side::kItems) subject.met = {*row};
    if (ask.id && side == Side::kUsers) std::ranges::copy(catalog.seen_by(*ask.id), std::back_inserter(subject.met));
    if (ask.history) {
      require_time(deadline);
      copy_factors(folded_in(entries_that_count(*ask.history, catalog, subject), view, backend), 0, subjects.factors,
                   place);
      std::ranges::sort(subject.met);
    } else if (row) {
      places.push_back(place);
      rows.push_back(*row);
    } else {
      const char* const remedy =
          side == Side::kUsers ? "; pass the user's history, or fallback=popular to recommend popular items" : "";
      subject.problem.emplace(404, "unknown_" + word, fmt::format("the model does not know this {}{}", word, remedy));
    }
  }
  const FactorTable known = view.factors(side, rows);
  for (RowIndex k = 0; k < known.rows(); ++k) copy_factors(known, k, subjects.factors, places[k]);
  for (RowIndex place = 0; place < query.asks.size() && side == Side::kUsers; ++place) {
    Subject& subject = subjects.list[place];
    if (subject.problem || !is_all_zero(subjects.factors, place)) continue;
    subject.problem.emplace(
        422, "no_entries",
        "this user has no interactions that the model can use; pass fallback=popular to recommend popular items");
  }
  return subjects;
}

}  // namespace concerto::serve
