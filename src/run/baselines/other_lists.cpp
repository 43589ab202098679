// Reads and evaluates the recommendations of another system (see other_lists.hpp).
#include "run/baselines/other_lists.hpp"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "data/build/grouping.hpp"
#include "data/build/row_ids.hpp"
#include "data/extended_ids.hpp"
#include "load/user_items.hpp"
#include "table/layout/column_names.hpp"
#include "train/metrics/ranking.hpp"

namespace concerto {
namespace {

constexpr std::string_view kRankWords = "rank rnk ranking position pos";
constexpr std::string_view kDistanceWords = "distance dist";

/// Returns whether the values are ranks rather than scores. Gaps are allowed, because the lists may have been filtered
/// after ranking.
bool has_ranks(const CompressedRows& lists) {
  RowIndex counted = 0;
  for (RowIndex user = 0; user < lists.rows; ++user) {
    std::vector<float> values(lists.row_values(user).begin(), lists.row_values(user).end());
    std::ranges::sort(values);
    if (std::ranges::any_of(values, [](float value) { return value < 0.0F || value != std::floor(value); }))
      return false;
    counted += !values.empty() && values.front() <= 1.0F && values.back() <= 2.0F * static_cast<float>(values.size()) &&
                       std::ranges::adjacent_find(values) == values.end()
                   ? 1
                   : 0;
  }
  return 2 * counted > RowLengths(lists).rows_with_entries();
}

CompressedMatrix ordered_lists(const RawRatings& raw, const IdMap& users, const IdMap& items, ThreadPool& pool,
                               const Log& log) {
  const RowLookup user_rows = builder::look_up(raw.users, users, pool);
  const RowLookup item_rows = builder::look_up(raw.items, items, pool);
  RowEntries entries;
  for (std::size_t k = 0; k < raw.size(); ++k) {
    const RowIndex user = user_rows.row(raw.users.values[k]);
    if (user == kNoRow) continue;
    entries.rows.push_back(user);
    entries.columns.push_back(item_rows.row(raw.items.values[k]));
    if (!raw.values.empty()) entries.values.push_back(raw.values[k]);
  }
  CompressedMatrix lists = group_stably(std::move(entries), users.size(), items.size(), pool).matrix;
  const bool ascends = has_ranks(lists.view());
  log.info(fmt::format("the other lists are ordered by {}", raw.values.empty() ? "their lines"
                                                            : ascends          ? "ascending rank"
                                                                               : "descending score"));
  for (RowIndex user = 0; user < lists.rows && !lists.values.empty(); ++user) {
    std::vector<std::pair<float, RowIndex>> list;
    for (EntryIndex e = lists.offsets[user]; e < lists.offsets[user + 1]; ++e)
      list.emplace_back(ascends ? lists.values[e] : -lists.values[e], lists.columns[e]);
    std::ranges::stable_sort(list, {}, &std::pair<float, RowIndex>::first);
    for (std::size_t k = 0; k < list.size(); ++k) lists.columns[lists.offsets[user] + k] = list[k].second;
  }
  return lists;
}

/// Returns a copy of `test` in which unknown items count as known if `items` has their ids.
HeldOut with_items_as_known(const HeldOut& test, const IdMap& items, ThreadPool& pool) {
  HeldOut more;
  RowEntries found;
  for (std::size_t k = 0; k < test.unknown.size(); ++k) {
    const std::optional<RowIndex> item =
        test.named_unknown.empty() ? std::nullopt : items.find(test.named_unknown[k].item);
    if (item && test.unknown[k].user != kNoRow) {
      found.rows.push_back(test.unknown[k].user);
      found.columns.push_back(*item);
    } else {
      more.unknown.push_back(test.unknown[k]);
    }
  }
  GroupedEntries grouped = group_by_row(std::move(found), test.known.rows, items.size(), pool);
  (void)sort_and_merge(grouped, {}, pool);
  more.known = union_of_pairs(test.known.view(), grouped.matrix.view());
  return more;
}

}  // namespace

RawRatings read_external_lists(const std::filesystem::path& path, FileRules rules, ThreadPool& pool) {
  rules.reading.need_values = false;
  ReadOptions options = rules.layouts.options_for(rules.reading, path);
  options.events = {};
  options.columns.event = "none";
  const ReadAs found = recognize(path, options);
  const auto take_column = [&](std::string_view words, bool is_whole_name) {
    const auto named = std::ranges::find_if(found.ignored, [&](const std::string& name) {
      return is_whole_name ? data::is_in_word_list(data::name_key(name), words)
                           : data::has_listed_word(name, words) &&
                                 !data::has_listed_word(name, "is id date time at type name version");
    });
    if (named != found.ignored.end()) options.columns.value = *named;
  };
  // Choose the value column by its name. A later `take_column` that finds a column overrides the earlier ones. A column
  // of predictions takes precedence over a column of true ratings.
  const std::string value = data::name_key(found.columns.value);
  if (value.empty()) {
    take_column(kDistanceWords, false);
    take_column("score prediction predicted pred probability prob proba relevance similarity affinity confidence",
                false);
    take_column(kRankWords, false);
  }
  if (value != "score" && !data::is_in_word_list(value, kRankWords))
    take_column("prediction predicted predictedrating pred est estimate", true);
  if (value != "rank") take_column("position", true);
  take_column("rank", true);
  RawRatings lists = read_ratings(path, options, pool);
  if (data::has_listed_word(lists.read_as.columns.value, kDistanceWords)) {
    for (float& distance : lists.values) distance = -distance;
  }
  if (lists.values.empty() && !found.ignored.empty()) {
    lists.read_as.warning = fmt::format(
        R"({}: no column of ranks or scores was found, so the order of the lines counts; if a column such as {} has them, name it "rank" or "score")",
        path.string(), data::quote(found.ignored.back()));
  }
  log_file_layout(path, lists.read_as, rules.log);
  return lists;
}

MetricValues evaluate_external_lists(const RawRatings& lists, const Model& model, const HeldOut& test,
                                     const CompressedRows& excluded, const std::vector<Metric>& metrics,
                                     ThreadPool& pool, const Log& log) {
  const IdMap items = extended_ids(model.item_ids, lists.items, 0);
  const CompressedMatrix ordered = ordered_lists(lists, model.user_ids, items, pool, log);
  MetricValues values = evaluate_lists(ordered.view(), with_items_as_known(test, items, pool), excluded, metrics);
  const std::uint32_t longest = std::ranges::max(metrics, {}, &Metric::k).k;
  const auto count_shorter = [&](EntryIndex length) {
    return std::ranges::count_if(values.users, [&](RowIndex user) { return ordered.view().count(user) < length; });
  };
  if (count_shorter(1) == std::ssize(values.users) || std::ranges::min(ordered.columns) >= model.item_ids.size())
    throw Error(ErrorCode::kBadInput,
                "no evaluated user has a list with a known item; write the ids as in the training data", "lists");
  if (values.values.front().second == 0.0) {
    log.warn(
        "no other list has a test item among its first places; if the lists come from a model whose own split held "
        "out this test set, they leave it out as seen");
  }
  if (count_shorter(longest) > 0) {
    log.warn(
        fmt::format("of the {} evaluated users, {} have no other list and {} have one of fewer than {} items; the "
                    "missing places count as misses",
                    values.users.size(), count_shorter(1), count_shorter(longest) - count_shorter(1), longest));
  }
  return values;
}

}  // namespace concerto
