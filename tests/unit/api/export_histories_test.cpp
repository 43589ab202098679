// Updates with seeded histories of exports must store what training on all the lines stores.
#include <cmath>
#include <cstdlib>
#include <fstream>
#include <map>
#include <random>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "concerto.hpp"
#include "load/user_items.hpp"
#include "model/adjustments.hpp"
#include "unit/model/model_support.hpp"

namespace concerto {
namespace {

enum class ExportValues : std::uint8_t { kNone, kRatings, kQuantities, kEvents };

struct ExportKind {
  ExportValues values;
  Settings settings;
};

std::vector<ExportKind> export_kinds() {
  using enum ExportValues;
  const Settings::value_type implicit{"model.objective", std::string("implicit")};
  const Settings::value_type weights{"model.values", std::string("weight")};
  const Settings::value_type aging{"model.half_life", std::string("10d")};
  const Settings::value_type min_count{"data.min_count", std::int64_t{5}};
  const Settings::value_type repeats{"model.repeats", true};
  const Settings::value_type events{"data.events", std::string("view=1,buy=5,dislike=0")};
  const auto duplicates = [](const char* rule) { return Settings::value_type{"data.duplicates", std::string(rule)}; };
  return {{kRatings, {}},
          {kRatings, {{"data.min_value", 3.0}}},
          {kRatings, {duplicates("keep")}},
          {kRatings, {implicit, {"data.min_value", 4.0}}},
          {kRatings, {implicit, weights, duplicates("last")}},
          {kNone, {implicit}},
          {kNone, {implicit, {"model.trend", std::string("7d")}, {"model.recency", 0.5}}},
          {kNone, {implicit, aging}},
          {kNone, {implicit, min_count}},
          {kNone, {implicit, min_count, repeats, aging}},
          {kRatings, {min_count}},
          {kQuantities, {implicit, {"model.alpha", 2.0}, min_count}},
          {kNone, {implicit, repeats, {"model.repeat_weight", 1.0}, {"model.repeat_half_life", std::string("9d")}}},
          {kQuantities, {implicit}},
          {kQuantities, {implicit, aging}},
          {kQuantities, {implicit, weights}},
          {kQuantities, {implicit, weights, aging}},
          {kQuantities, {implicit, weights, repeats}},
          {kQuantities, {implicit, {"model.alpha", 2.0}}},
          {kQuantities, {implicit, weights, {"model.loss", std::string("softmax")}}},
          {kEvents, {events}},
          {kEvents, {events, aging}},
          {kEvents, {events, repeats}},
          {kEvents, {{"data.events", std::string("view=1:show,buy=5,dislike=0")}}}};
}

/// A shop's log. A key has the day, the user, the item and whether the lines are returns.
using ShopKey = std::tuple<int, int, int, bool>;
using ShopLog = std::map<ShopKey, std::vector<std::string>>;

class ExportHistory {
 public:
  static constexpr int kDays = 36;

  ExportHistory(unsigned seed, ExportValues values) : random_(seed), values_(values), has_times_(seed % 7 != 0) {
    for (int line = 0; line < 12 * kDays; ++line) {
      const int day = line / 12;
      const bool is_return = values == ExportValues::kQuantities && draw(5) == 0;
      truth_[{day, draw(12 + day), draw(3 + draw(3 + day / 3)), is_return}].push_back(value(is_return));
    }
  }

  [[nodiscard]] int draw(int count) { return static_cast<int>(random_() % static_cast<unsigned>(count)); }
  [[nodiscard]] bool has_times() const { return has_times_; }

  /// Returns an export of a period. Some lines are late and so missing, and some have been corrected. Without times,
  /// no line is exported twice.
  [[nodiscard]] std::string export_days(int begin, int end) {
    ShopLog part;
    for (auto& [key, lines] : truth_) {
      const int day = std::get<0>(key);
      if (day < begin || day >= end || draw(8) == 0 || (!has_times_ && exported_.contains(key))) continue;
      if (draw(10) == 0) lines.back() = value(std::get<3>(key));
      exported_[key] = part[key] = lines;
    }
    untimed_ += text_of(part);
    return header() + text_of(part);
  }

  [[nodiscard]] std::string all_exported() const { return header() + (has_times_ ? text_of(exported_) : untimed_); }

 private:
  [[nodiscard]] std::string value(bool is_return) {
    if (values_ == ExportValues::kNone) return "";
    if (values_ == ExportValues::kEvents) return std::array{",view", ",view", ",buy", ",dislike"}.at(draw(4));
    return fmt::format(",{}", values_ == ExportValues::kRatings ? 1 + draw(5) : is_return ? -1 - draw(2) : draw(4));
  }

  [[nodiscard]] std::string header() const {
    const char* const column = std::array{"", ",rating", amounts_, ",event"}.at(static_cast<std::size_t>(values_));
    return fmt::format("user,item{}{}\n", column, has_times_ ? ",timestamp" : "");
  }

  [[nodiscard]] std::string text_of(const ShopLog& log) const {
    std::string text;
    for (const auto& [key, lines] : log) {
      const auto [day, user, item, is_return] = key;
      for (const std::string& line : lines)
        text += fmt::format("u{},i{}{}{}\n", user, item, line,
                            has_times_ ? fmt::format(",{}", 1'700'006'400 + 86'400 * day) : "");
    }
    return text;
  }

  std::mt19937 random_;
  ExportValues values_;
  bool has_times_;
  const char* amounts_ = draw(2) == 0 ? ",quantity" : ",amount";
  ShopLog truth_;
  ShopLog exported_;
  std::string untimed_;
};

/// What a model stores, by ids.
struct StoredByIds {
  std::set<std::string> hidden;
  std::multimap<std::string, std::pair<double, double>> trained;  ///< The value and the own count of a pair at a time.
};

/// Weights that age are given as they were at the time `reference`.
StoredByIds stored_by(const Model& model, double reference, bool has_times) {
  const Adjustments& adjustments = adjustments_of(model);
  const CompressedRows& trained = model.seen->trained.rows;
  const double aging = std::exp2((model.reference_time.value_or(reference) - reference) / (10 * 86'400.0));
  const UserItems& hidden = model.seen->untrained;
  const bool hides_trained = !model.config->data.events.empty() &&
                             (model.config->model.repeats || EventWeights(model.config->data.events).shows_some());
  StoredByIds stored;
  for (RowIndex user = 0; user < hidden.items.rows; ++user) {
    const bool has_row = user < trained.rows;
    const std::string id = has_row ? model.user_ids.text(user) : hidden.other_users.text(user - trained.rows);
    if (!has_row && model.user_ids.find(id)) continue;
    for (const RowIndex item : hidden.items.view().row_columns(user)) {
      if (hides_trained || !has_row || !std::ranges::binary_search(trained.row_columns(user), item))
        stored.hidden.insert(id + " hides " + model.item_ids.text(item));
    }
    for (const RowIndex item :
         hidden.other_pairs.rows > 0 ? hidden.other_pairs.view().row_columns(user) : std::span<const RowIndex>()) {
      if (!model.item_ids.find(hidden.other_items.text(item)))
        stored.hidden.insert(id + " hides " + hidden.other_items.text(item));
    }
  }
  for (RowIndex user = 0; user < trained.rows; ++user) {
    for (EntryIndex e = trained.offsets[user]; e < trained.offsets[user + 1]; ++e) {
      const double time = has_times && adjustments.seconds ? (*adjustments.seconds)[e] : 0.0;
      stored.trained.emplace(
          fmt::format("{} {} at {}", model.user_ids.text(user), model.item_ids.text(trained.columns[e]), time),
          std::pair(trained.value(e) * aging,
                    adjustments.own_counts.owner ? adjustments.own_counts.rows.values[e] : 0.0F));
    }
  }
  return stored;
}

void check_export_history(ExportHistory& history, const Config& config) {
  const test::TemporaryFolder folder;
  const auto file_of = [&folder](const std::string& text) {
    std::ofstream(folder / "export.csv") << text;
    return folder / "export.csv";
  };
  const auto trained_on = [&](const std::string& text) {
    return train(Ratings::read_for(file_of(text), config), config);
  };
  Recommender model = trained_on(history.export_days(0, 20));
  for (int end = 24; end <= ExportHistory::kDays; end += 4) {
    if (history.draw(8) == 0) {
      model.save(folder / std::to_string(end));
      model = Recommender::open(folder / std::to_string(end));
    }
    const int begin = std::array{0, 10, 20, end - 4}.at(history.draw(4));
    model = model.updated(model.read(file_of(history.export_days(begin, end))));
  }
  const int begin = history.draw(20);  // An old period is exported again, with its late lines and corrections.
  if (history.has_times()) model = model.updated(model.read(file_of(history.export_days(begin, begin + 6))));
  const Recommender whole = trained_on(history.all_exported());
  const double reference = whole.model().reference_time.value_or(0.0);
  const StoredByIds updated = stored_by(model.model(), reference, history.has_times());
  const StoredByIds expected = stored_by(whole.model(), reference, history.has_times());
  EXPECT_THAT(updated.hidden, testing::ContainerEq(expected.hidden));
  std::vector<testing::Matcher<std::pair<const std::string, std::pair<double, double>>>> entries;
  for (const auto& [pair, numbers] : expected.trained)
    entries.push_back(testing::Pair(
        pair, testing::Pair(testing::DoubleNear(numbers.first, 1e-4), testing::DoubleNear(numbers.second, 1e-4))));
  EXPECT_THAT(updated.trained, testing::ElementsAreArray(entries));
}

TEST(ExportHistories, UpdatesStoreWhatTrainingOnAllLinesStores) {
  const std::vector<ExportKind> kinds = export_kinds();
  const unsigned histories = std::getenv("CONCERTO_SHORT_TESTS") != nullptr ? 140 : 1000;
  for (unsigned seed = 0, done = 0; done < histories; ++seed) {
    const ExportKind& kind = kinds[seed % kinds.size()];
    ExportHistory history(seed, kind.values);
    Settings settings = kind.settings;
    settings.insert(
        settings.end(),
        {{"model.rank", std::int64_t{4}}, {"solver.epochs", std::int64_t{2}}, {"compute.threads", std::int64_t{1}}});
    const Config config = make_config(settings);
    if (!history.has_times() && (config.model.uses_times() || !config.model.half_life.empty())) continue;
    ++done;
    SCOPED_TRACE(fmt::format("seed {}, kind {}", seed, seed % kinds.size()));
    EXPECT_NO_THROW(check_export_history(history, config));
  }
}

}  // namespace
}  // namespace concerto
