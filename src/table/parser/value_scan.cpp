// See value_scan.hpp.
#include "table/parser/value_scan.hpp"

#include <algorithm>
#include <exception>

#include "table/parser/entry_sink.hpp"
#include "table/parser/text_reader.hpp"

namespace concerto::data {
namespace {

/// Ends the reading early.
struct ValuesVary : std::exception {};

class ValueScan final : public EntrySink {
 public:
  void begin(const ParseRules& rules) override { has_values_ = rules.layout.has_values(); }
  void number_labels(TextParser& /*chunk*/) override {}
  void append(const TextParser& chunk, double /*progress*/) override {
    if (has_values_) variety_.add({chunk.values(), chunk.size()});
    if (variety_.varies()) throw ValuesVary();
  }
  std::string sort_labels(std::size_t /*side*/, bool /*saw_decimal*/, IdColumn& /*column*/) override { return {}; }
  std::string dominant_missing_word(std::size_t /*side*/, const IdColumn& /*column*/) override { return {}; }
  void mirror_triangle(int /*sign*/, const std::string& /*file*/) override {}

 private:
  bool has_values_ = false;
  ValueVariety variety_;
};

}  // namespace

void ValueVariety::add(std::span<const float> values) noexcept {
  for (const float value : values) {
    lowest_ = std::min(lowest_, value);
    highest_ = std::max(highest_, value);
    are_flags_ = are_flags_ && (value == 0.0F || value == 1.0F);
  }
}

bool has_varying_values(const std::filesystem::path& path, ReadOptions options, unsigned threads) try {
  options.chunk_bytes = std::size_t{1} << 16U;
  ThreadPool pool(threads);
  ValueScan scan;
  (void)read_text(path, options, scan, pool);
  return false;
} catch (const ValuesVary&) {
  return true;
}

}  // namespace concerto::data
