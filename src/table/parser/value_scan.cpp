// See value_scan.hpp.
#include "table/parser/value_scan.hpp"

#include <algorithm>
#include <cmath>
#include <exception>
#include <set>

#include "table/parser/entry_sink.hpp"
#include "table/parser/text_reader.hpp"

namespace concerto::data {
namespace {

/// Ends the reading early.
struct ValuesSettled : std::exception {};

class ValueScan final : public EntrySink {
 public:
  explicit ValueScan(ValueVariety& variety) : variety_(variety) {}

  void begin(const ParseRules& rules) override { has_values_ = rules.layout.has_values(); }
  void number_labels(TextParser& /*chunk*/) override {}
  void append(const TextParser& chunk, double /*progress*/) override {
    if (has_values_) variety_.add({chunk.values(), chunk.size()});
    if (variety_.is_settled()) throw ValuesSettled();
  }
  std::string sort_labels(std::size_t /*side*/, bool /*saw_decimal*/, IdColumn& /*column*/) override { return {}; }
  std::string dominant_missing_word(std::size_t /*side*/, const IdColumn& /*column*/) override { return {}; }
  void mirror_triangle(int /*sign*/, const std::string& /*file*/) override {}

 private:
  bool has_values_ = false;
  ValueVariety& variety_;
};

}  // namespace

void ValueVariety::add(std::span<const float> values) {
  for (const float value : values) {
    if (std::isnan(value)) {
      has_unreadable_ = true;
      continue;
    }
    if (first_.size() < kFirstValues) first_.push_back(value);
    lowest_ = std::min(lowest_, value);
    highest_ = std::max(highest_, value);
    are_flags_ = are_flags_ && (value == 0.0F || value == 1.0F);
  }
}

bool ValueVariety::look_like_counts() const {
  constexpr std::size_t kLongestScale = 10;
  constexpr float kLongTail = 4.0F;  // The least ratio of the 95th percentile to the median.
  std::vector<float> sorted = first_;
  std::ranges::sort(sorted);
  const std::size_t distinct = std::set(sorted.begin(), sorted.end()).size();
  if (distinct <= kLongestScale || sorted.front() < 1.0F ||
      !std::ranges::all_of(sorted, [](float value) { return value == std::floor(value); }))
    return false;
  const float median = sorted[sorted.size() / 2];
  return sorted[sorted.size() / 3] == 1.0F ||
         (distinct > kLongestScale * kLongestScale && sorted[sorted.size() * 95 / 100] > kLongTail * median);
}

ValueVariety scan_values(const std::filesystem::path& path, ReadOptions options, unsigned threads) {
  options.chunk_bytes = 65536;  // Small chunks let the scan end early.
  options.may_lack_values = true;
  options.missing_value = std::numeric_limits<float>::quiet_NaN();
  ThreadPool pool(threads);
  ValueVariety variety;
  ValueScan scan(variety);
  try {
    (void)read_text(path, options, scan, pool);
  } catch (const ValuesSettled&) {  // NOLINT(bugprone-empty-catch): the result is complete
  }
  return variety;
}

}  // namespace concerto::data
