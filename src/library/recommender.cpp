// Answers of a model.
#include <algorithm>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "library/entries.hpp"
#include "library/recommender_state.hpp"
#include "pipeline/measuring.hpp"
#include "recommend/explained_score.hpp"
#include "recommend/histories.hpp"
#include "setup/json_text.hpp"
#include "setup/model/model_files.hpp"
#include "setup/train_options.hpp"

namespace concerto {
namespace {

RowIndex known_row(const IdMap& ids, std::string_view id, const char* what) {
  const auto row = ids.find(id);
  if (row && ids.is_used(*row)) return *row;
  throw Error(ErrorCode::kBadInput, fmt::format("the model does not know the {} {}", what, id), "Recommender");
}

std::vector<ScoredItem> list_of(const TopKResult& lists, std::size_t place, std::uint32_t count, const IdMap& items,
                                double offset) {
  std::vector<ScoredItem> list;
  for (std::size_t k = place * count; k < (place + 1) * count && lists.candidates[k] != kNoRow; ++k) {
    list.push_back({items.text(lists.candidates[k]), lists.scores[k] + offset});
  }
  return list;
}

std::vector<std::vector<ScoredItem>> lists_for(const ItemRanking& ranking, const Model& model, const FactorTable& users,
                                               const std::vector<RowIndex>& rows, const CompressedRows* seen,
                                               std::size_t most) {
  const auto count = static_cast<std::uint32_t>(std::min<std::size_t>(most, ranking.size()));
  if (count == 0) return std::vector<std::vector<ScoredItem>>(rows.size());
  std::vector<std::vector<ScoredItem>> lists;
  lists.reserve(rows.size());
  in_batches(rows, count, [&](std::span<const RowIndex> some) {
    const TopKResult best = ranking.best(users, some, seen, count);
    for (std::size_t k = 0; k < some.size(); ++k) {
      lists.push_back(list_of(best, k, count, model.item_ids, model.objective.mean + users.bias(some[k])));
    }
  });
  return lists;
}

/// What the entries of a row add to the score of an item, most first.
std::vector<ScoredItem> parts_of(const Model& model, const CompressedRows& met, RowIndex row, RowIndex item,
                                 ThreadPool& pool) {
  const ExplainedScore explained = explain_score(model, met.row_columns(row), met.row_values(row), item, pool);
  std::vector<ScoredItem> parts;
  for (const auto& [met_item, adds] : explained.entries) parts.push_back({model.item_ids.text(met_item), adds});
  return parts;
}

/// Of a model that was opened.
[[noreturn]] void refuse_untrained(const char* where, const char* remedy) {
  throw Error(ErrorCode::kBadInput,
              fmt::format("a model loaded from disk does not contain its training data; {}", remedy), where);
}

}  // namespace

CompressedMatrix met_by(const IdMap& users, const Model& model, const RawRatings& entries, ThreadPool& pool) {
  if (entries.size() == 0) return nothing_seen(model);
  DatasetOptions options;
  options.use_values = false;
  options.by_time = false;
  return build_held_out(entries, users, model.item_ids, options, pool).known;
}

RawRatings Recommender::entries_of(const Ratings& ratings, const char* what) {
  if (ratings.size() == 0) throw Error(ErrorCode::kBadInput, "there are no interactions", what);
  return ratings.entries_->all();
}

Recommender::Recommender(std::unique_ptr<State> state) : state_(std::move(state)) {}
Recommender::~Recommender() = default;
Recommender::Recommender(Recommender&&) noexcept = default;
Recommender& Recommender::operator=(Recommender&&) noexcept = default;

Recommender Recommender::open(const std::filesystem::path& model, const ComputeConfig& compute) {
  Model opened = open_model(model, "Recommender::open", 2);
  if (!opened.key) opened.key = AtRestKey::held_or_read("");  // for save()
  return Recommender(std::make_unique<State>(std::move(opened), compute));
}

void Recommender::save(const std::filesystem::path& model) const {
  save_model(state_->model, model);
}

void Recommender::save(const std::filesystem::path& model, const std::string& tag) const {
  const ModelTarget target(model, tag, true);
  check_model_target(target);
  save_model(state_->model, target);
}

std::vector<ScoredItem> Recommender::recommend(std::string_view user, std::size_t count, const Ratings* seen) const {
  return std::move(recommend(std::vector<std::string>{std::string(user)}, count, seen).front());
}

std::vector<std::vector<ScoredItem>> Recommender::recommend(const std::vector<std::string>& users, std::size_t count,
                                                            const Ratings* seen) const {
  const std::scoped_lock lock(state_->lock);
  const Model& model = state_->model;
  std::vector<RowIndex> rows;
  rows.reserve(users.size());
  for (const std::string& user : users) rows.push_back(known_row(model.user_ids, user, "user"));
  if (seen != nullptr)
    state_->remember(seen->entries_->version,
                     [&] { return met_by(model.user_ids, model, seen->entries_->all(), state_->engine.pool()); });
  const CompressedRows met_rows = state_->seen.view();
  return lists_for(state_->items(), model, model.users, rows, seen != nullptr ? &met_rows : nullptr, count);
}

std::vector<std::pair<std::string, std::vector<ScoredItem>>> Recommender::recommend_from(const Ratings& histories,
                                                                                         std::size_t count) const {
  const std::scoped_lock lock(state_->lock);
  const Model& model = state_->model;
  const RawRatings entries = entries_of(histories, "histories");
  const FoldedUsers folded = fold_in(model, entries, state_->engine.backend(), state_->engine.pool());
  const std::vector<RowIndex> rows = folded.ids.used_rows();
  const CompressedMatrix met = met_by(folded.ids, model, entries, state_->engine.pool());
  const CompressedRows seen = met.view();
  auto lists = lists_for(state_->items(), model, folded.factors, rows, &seen, count);
  std::vector<std::pair<std::string, std::vector<ScoredItem>>> named;
  for (std::size_t k = 0; k < rows.size(); ++k) {
    if (folded.seen.view().count(rows[k]) == 0) lists[k].clear();
    named.emplace_back(folded.ids.text(rows[k]), std::move(lists[k]));
  }
  return named;
}

std::vector<ScoredItem> Recommender::similar(std::string_view item, std::size_t count) const {
  const std::scoped_lock lock(state_->lock);
  const Model& model = state_->model;
  const std::vector<RowIndex> rows = {known_row(model.item_ids, item, "item")};
  const ItemRanking& ranking = state_->items();
  const auto most = static_cast<std::uint32_t>(std::min<std::size_t>(count, ranking.size()));
  return list_of(ranking.most_similar(rows, most), 0, most, model.item_ids, 0.0);
}

std::vector<ScoredItem> Recommender::explain(std::string_view user, std::string_view item) const {
  const std::scoped_lock lock(state_->lock);
  const Model& model = state_->model;
  const RowIndex of = known_row(model.item_ids, item, "item");
  const RowIndex row = known_row(model.user_ids, user, "user");
  const CompressedRows met = state_->trained.view();
  if (met.rows == 0) refuse_untrained("Recommender::explain", "pass the user's interactions");
  return parts_of(model, met, row, of, state_->engine.pool());
}

std::vector<ScoredItem> Recommender::explain(std::string_view user, std::string_view item,
                                             const Ratings& entries) const {
  const std::scoped_lock lock(state_->lock);
  const Model& model = state_->model;
  const RowIndex of = known_row(model.item_ids, item, "item");
  const FoldedUsers folded = histories_of(model, entries_of(entries, "entries"), state_->engine.pool());
  const auto row = folded.ids.find(user);
  const CompressedRows met = folded.seen.view();
  if (!row || met.count(*row) == 0) {
    throw Error(ErrorCode::kBadInput, fmt::format("user {} has no interactions with items that the model knows", user),
                "Recommender::explain: entries");
  }
  return parts_of(model, met, *row, of, state_->engine.pool());
}

std::vector<std::pair<std::string, double>> Recommender::evaluate(const Ratings& held_out, const Ratings& trained,
                                                                  const std::vector<std::string>& metrics) const {
  const std::scoped_lock lock(state_->lock);
  const CompressedMatrix seen =
      met_by(state_->model.user_ids, state_->model, trained.entries_->all(), state_->engine.pool());
  return measure(entries_of(held_out, "held_out"), seen.view(), metrics);
}

std::vector<std::pair<std::string, double>> Recommender::evaluate(const Ratings& held_out,
                                                                  const std::vector<std::string>& metrics) const {
  const std::scoped_lock lock(state_->lock);
  const CompressedRows seen = state_->trained.view();
  if (seen.rows == 0) refuse_untrained("Recommender::evaluate", "pass the training interactions");
  return measure(entries_of(held_out, "held_out"), seen, metrics);
}

std::vector<std::pair<std::string, double>> Recommender::measure(const RawRatings& held_out, const CompressedRows& seen,
                                                                 const std::vector<std::string>& metrics) const {
  const Model& model = state_->model;
  const HeldOut part =
      build_held_out(held_out, model.user_ids, model.item_ids, entry_rules(model, std::nullopt), state_->engine.pool());
  const std::vector<Metric> parsed = parse_metrics(metrics, model.objective.is_implicit());
  require_measurable(part.facts(), parsed, "Recommender::evaluate: held_out");
  return measure_model(model, part, seen, parsed, false, state_->engine.backend()).values;
}

std::vector<std::pair<std::string, double>> Recommender::metrics() const {
  std::vector<std::pair<std::string, double>> values;
  for (const auto& [name, text] : json_leaves(state_->model.metrics_json, "metrics")) {
    values.emplace_back(name, std::stod(text));
  }
  return values;
}

}  // namespace concerto
