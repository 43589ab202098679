// Parses conditions. A condition has a metric, a relation and a limit. The limit is a number, or a reference with an
// optional factor and an optional offset.
#include "config/parsing/condition.hpp"

#include <array>
#include <charconv>
#include <cmath>
#include <optional>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "train/metrics/metrics.hpp"

namespace concerto {
namespace {

constexpr std::array<std::pair<std::string_view, Condition::Relation>, 4> kRelations{
    {{"<=", Condition::Relation::kAtMost},  // Must be tried before its prefix "<".
     {">=", Condition::Relation::kAtLeast},
     {"<", Condition::Relation::kBelow},
     {">", Condition::Relation::kAbove}}};

class ConditionReader {
 public:
  explicit ConditionReader(std::string_view text) : text_(text), rest_(text) {}

  Condition read() {
    Condition condition;
    condition.text = std::string(text_);
    condition.metric = std::string(read_word());
    if (condition.metric.empty()) fail("expected a metric at the start");
    if (!condition.is_of_size()) (void)parse_metric(condition.metric);
    condition.relation = read_relation();
    read_limit(condition);
    if (condition.is_of_size() && condition.reference >= Condition::Reference::kPopularity) {
      fail(fmt::format("the number of {} cannot be compared with popularity", condition.metric));
    }
    if (condition.reference >= Condition::Reference::kRecentPopularity && !parse_metric(condition.metric).is_ranking())
      fail("recent_popularity has only ranking metrics, and so has own_most_frequent");
    if (!rest_.empty()) fail(fmt::format("unexpected \"{}\" at the end", rest_));
    return condition;
  }

 private:
  [[noreturn]] void fail(const std::string& problem) const {
    throw Error(ErrorCode::kBadInput,
                problem + R"(; a condition looks like "recall@20 >= 0.95 * previous" or "rmse < popularity")",
                fmt::format("condition \"{}\"", text_));
  }

  void skip_space() { rest_.remove_prefix(std::min(rest_.find_first_not_of(" \t"), rest_.size())); }

  std::string_view read_word() {
    skip_space();
    const std::size_t end = std::min(rest_.find_first_of(" \t<>=*+-"), rest_.size());
    const std::string_view found = rest_.substr(0, end);
    rest_.remove_prefix(end);
    return found;
  }

  bool consume(std::string_view token) {
    skip_space();
    if (!rest_.starts_with(token)) return false;
    rest_.remove_prefix(token.size());
    skip_space();
    return true;
  }

  Condition::Relation read_relation() {
    for (const auto& [token, relation] : kRelations) {
      if (consume(token)) return relation;
    }
    fail("expected <, <=, > or >= after the metric");
  }

  std::optional<double> read_number() {
    skip_space();
    double value = 0.0;
    const auto [end, status] = std::from_chars(rest_.data(), rest_.data() + rest_.size(), value);
    if (status != std::errc{} || !std::isfinite(value)) return std::nullopt;
    rest_.remove_prefix(static_cast<std::size_t>(end - rest_.data()));
    skip_space();
    return value;
  }

  Condition::Reference read_reference() {
    const std::string_view name = read_word();
    skip_space();
    if (name == "previous") return Condition::Reference::kPrevious;
    if (name == "popularity") return Condition::Reference::kPopularity;
    if (name == "recent_popularity") return Condition::Reference::kRecentPopularity;
    if (name == "own_most_frequent") return Condition::Reference::kOwnMostFrequent;
    fail(fmt::format("expected a number, previous, popularity, recent_popularity or own_most_frequent, found \"{}\"",
                     name));
  }

  double require_number(std::string_view after) {
    const auto value = read_number();
    if (!value) fail(fmt::format("expected a number after {}", after));
    return *value;
  }

  void read_limit(Condition& condition) {
    if (const auto value = read_number()) {
      if (!consume("*")) {
        condition.offset = *value;
        return;
      }
      condition.factor = *value;
      condition.reference = read_reference();
    } else {
      condition.reference = read_reference();
      if (consume("*")) condition.factor = require_number("*");
    }
    if (consume("+")) {
      condition.offset = require_number("+");
    } else if (consume("-")) {
      condition.offset = -require_number("-");
    }
  }

  std::string_view text_;
  std::string_view rest_;
};

}  // namespace

bool Condition::is_of_size() const noexcept {
  return metric == "users" || metric == "items" || metric == "entries";
}

bool Condition::holds(double value, double limit) const noexcept {
  constexpr double kRounding = 1e-11;  // Workers sum a metric in a different order than a single process does.
  if (std::abs(value - limit) < kRounding * std::abs(limit)) value = limit;
  switch (relation) {
    case Relation::kBelow:
      return value < limit;
    case Relation::kAtMost:
      return value <= limit;
    case Relation::kAbove:
      return value > limit;
    case Relation::kAtLeast:
      break;
  }
  return value >= limit;
}

Condition parse_condition(std::string_view text) {
  return ConditionReader(text).read();
}

}  // namespace concerto
