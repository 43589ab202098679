// Implements the responses of /model, /items, /history and /explain.
#include "serve/answers/browsing.hpp"

#include <numeric>

#include <fmt/ranges.h>

#include "data/features/cells.hpp"
#include "data/features/words.hpp"
#include "load/user_items.hpp"
#include "model/adjustments.hpp"
#include "model/losses.hpp"
#include "recommend/explained_score.hpp"
#include "recommend/histories.hpp"
#include "serve/answers/json_parts.hpp"

namespace concerto::serve {
namespace {

/// Returns a JSON array of a few ids. Rows are stored in random order, so the first ones form a random sample.
std::string example_ids(const IdMap& ids, const std::set<std::string>& erased) {
  constexpr std::size_t kExamples = 8;
  std::vector<std::string> examples;
  for (RowIndex row = 0; row < ids.size() && examples.size() < kExamples; ++row) {
    if (ids.is_used(row) && !erased.contains(ids.text(row))) examples.push_back(quote_json_id(ids.text(row)));
  }
  return fmt::format("[{}]", fmt::join(examples, ","));
}

}  // namespace

std::string model_members(const Reading& reading) {
  constexpr std::size_t kMostShownValues = 200;
  constexpr std::size_t kMostShownColumns = 20;
  const Catalog& catalog = reading.view->catalog();
  const Model& model = catalog.model();
  std::vector<std::string> columns = catalog.table() ? catalog.table()->category_columns() : std::vector<std::string>();
  columns.resize(std::min<std::size_t>(columns.size(), kMostShownColumns));
  std::string categories;
  for (const std::string& column : columns) {
    const Vocabulary& names = catalog.table()->values(column).names();
    if (names.size() > kMostShownValues) continue;
    std::vector<std::string> texts;
    texts.reserve(names.size());
    for (std::uint32_t k = 0; k < names.size(); ++k) texts.emplace_back(names[k]);
    const auto is_amount = [](const std::string& text) { return text.contains('.') && parse_cell_number(text); };
    if (2 * std::ranges::count_if(texts, is_amount) > std::ssize(texts)) continue;
    std::string values;
    for (const std::string& text : texts) add_element(values, quote_json_id(text));
    add_element(categories, fmt::format("{}:[{}]", quote_json_id(column), values));
  }
  return fmt::format(
      R"("users":{},"items":{},"factors":{},"loss":"{}","highest_rating":{},"event_weights":{},"overlap":{:.4g},"example_users":{},"example_items":{},"categories":{{{}}})",
      model.user_ids.used(), model.item_ids.used(), catalog.shape(0).rank, loss_of(model.objective).name,
      model.objective.is_implicit() ? "null" : format_json_float(model.highest_value),
      quote_json_id(catalog.entry_rules().events), reading.view->overlap,
      example_ids(model.user_ids, reading.live.erased), example_ids(model.item_ids, {}), categories);
}

std::string item_search_members(const Catalog& catalog, const std::string& search, std::uint32_t top) {
  const IdMap& ids = catalog.ids(Side::kItems);
  const std::string lowered = caseless_token(search.substr(0, 200));
  CellSplitter splitter;
  const data::Fields& words = splitter.split(lowered, ' ');
  const RowIndex named = catalog.find(Side::kItems, search).value_or(kNoRow);
  std::vector<RowIndex> found = ids.used_rows();
  std::erase_if(found, [&](RowIndex item) {
    if (catalog.table() && catalog.table_row(item) == kNoRow) return true;
    if (search.empty() || item == named) return false;
    const std::string name = catalog.title(item).empty() ? ids.text(item) : std::string(catalog.title(item));
    const std::string text = caseless_token(name);
    return std::ranges::any_of(words, [&text](std::string_view word) { return !text.contains(word); });
  });
  const std::vector<std::uint32_t>& counts = catalog.model().item_counts;
  std::vector<RowIndex> best(std::min<std::size_t>(top, found.size()));
  const auto merit = [&](RowIndex item) { return std::tuple(item == named, counts.empty() ? 0 : counts[item], item); };
  std::ranges::partial_sort_copy(found, best, std::greater(), merit, merit);
  std::string text;
  for (const RowIndex item : best) add_element(text, '{' + item_members(catalog, item) + '}');
  return fmt::format(R"("items":[{}],"count":{})", text, found.size());
}

std::string history_members(const Reading& reading, const std::string& id, std::uint32_t top) {
  const View& view = *reading.view;
  const Catalog& catalog = view.catalog();
  const bool is_erased = reading.live.erased.contains(id);
  const RowIndex user = is_erased ? kNoRow : catalog.find(Side::kUsers, id).value_or(kNoRow);
  const LiveUser& live = reading.live.user(id);
  const std::span<const StoredEvent> events = std::span(live.events).subspan(live.learned);
  std::string text;
  std::uint32_t room = top;
  for (auto event = events.rbegin(); event != events.rend() && room > 0; ++event, --room) {
    std::string members = item_members(catalog, row_of_event_id(catalog, Side::kItems, event->item), &event->item);
    if (!event->type.empty()) members += R"(,"type":)" + quote_json_id(event->type);
    if (event->value) members += R"(,"value":)" + format_json_float(*event->value);
    add_element(text,
                fmt::format(R"({{{},"time":{},"recent":true}})", members, static_cast<double>(event->time) / 1e6));
  }
  const Model& model = view.model_with_histories();
  const CompressedRows all = model.seen && user != kNoRow ? model.seen->trained.rows : CompressedRows();
  std::vector<EntryIndex> entries(all.rows > 0 ? all.count(user) : 0);
  if (!entries.empty()) std::iota(entries.begin(), entries.end(), all.offsets[user]);
  const auto time_of = [&seconds = adjustments_of(model).seconds](EntryIndex e) {
    return seconds ? (*seconds)[e] : data::kUndated;
  };
  std::ranges::stable_sort(entries, std::greater(), [&](EntryIndex e) { return std::pair(time_of(e), all.value(e)); });
  for (const EntryIndex e : std::span(entries).first(std::min<std::size_t>(room, entries.size()))) {
    std::string members = item_members(catalog, all.columns[e]);
    if (!model.values_ignored) members += R"(,"value":)" + format_json_float(all.value(e));
    if (time_of(e) > data::kUndated) members += fmt::format(R"(,"time":{})", time_of(e));
    add_element(text, '{' + members + '}');
  }
  std::vector<std::string> untrained;  // For example, dislikes and the interactions that a split held out.
  if (model.seen && !is_erased) {
    const RowIndex row = model.user_ids.find(id).value_or(kNoRow);
    for (const RowIndex item : items_of(model.seen->untrained, model.user_ids, row, id)) {
      if (untrained.size() < top && (entries.empty() || !std::ranges::binary_search(all.row_columns(user), item)))
        untrained.push_back('{' + item_members(catalog, item) + '}');
    }
  }
  if (user == kNoRow && events.empty() && untrained.empty()) return {};
  return fmt::format(R"("items":[{}],"count":{},"is_complete":{},"untrained_items":[{}])", text,
                     events.size() + live.left_out + entries.size(), model.seen != nullptr, fmt::join(untrained, ","));
}

ScoreExplainer::ScoreExplainer(const View& view, RowIndex user, const CompressedMatrix& history,
                               const BlendedUser& recent, Backend& backend)
    : view_(view), backend_(backend) {
  const auto add = [&](const CompressedMatrix& row, float weight) {
    if (!row.columns.empty()) parts_.push_back({row, weight, view.fold_in(backend)(backend, row.view(), nullptr)});
  };
  const bool is_stored = history.rows == 0 && user != kNoRow;
  if (is_stored && !view.model_with_histories().seen)
    throw Refusal(
        422, "invalid",
        "the model does not store the interactions of its users; pass a history, or train with output.keep_seen");
  add(is_stored ? stored_history(view.model_with_histories(), user) : history, recent.earlier_weight);
  add(recent.user.row, recent.recent_weight);
}

std::string ScoreExplainer::explanation_member(RowIndex item, std::uint32_t top, Deadline deadline) const {
  check_request_deadline(deadline);
  const bool adds_up = loss_of(view_.catalog().model().objective).explanations_add_up;
  std::map<RowIndex, double> by_item;
  for (const auto& [row, weight, user] : parts_) {
    const std::vector<double> parts =
        explain_entries(view_, row.view(), user.row(0), item, [this] { return view_.gram(backend_); });
    for (std::size_t k = 0; k < parts.size(); ++k) {
      double& sum = by_item[row.columns[k]];
      sum = adds_up ? sum + weight * parts[k] : parts[k];
    }
  }
  std::vector<std::pair<RowIndex, double>> best(by_item.begin(), by_item.end());
  std::ranges::stable_sort(best, std::greater(), &std::pair<RowIndex, double>::second);
  best.resize(std::min<std::size_t>(best.size(), top));
  std::string text;
  for (const auto& [other, part] : best)
    add_element(text, fmt::format(R"({{{},"{}":{}}})", item_members(view_.catalog(), other),
                                  adds_up ? "adds" : "cosine", format_json_float(static_cast<float>(part))));
  return fmt::format(R"(,"because":[{}])", text);
}

}  // namespace concerto::serve
