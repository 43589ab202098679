// An `EntrySink` that appends parsed interactions directly to their final arrays. It reserves capacity by extrapolating
// from the fraction of the file read so far. Reserved memory that is never written costs nothing, so the arrays need
// only their own size, unless an estimate is too low and one has to be reallocated.
#pragma once

#include <algorithm>
#include <array>
#include <memory>
#include <mutex>

#include "base/thread_pool.hpp"
#include "table/parser/entry_sink.hpp"
#include "table/reader.hpp"

namespace concerto::data {

class ArraySink final : public EntrySink {
 public:
  explicit ArraySink(ThreadPool& pool) : pool_(&pool) {}

  void begin(const ParseRules& rules) override;
  void number_labels(TextParser& chunk) override;
  void append(const TextParser& chunk, double progress) override;
  void prepare_next_append() override;
  [[nodiscard]] unsigned row_groups_ahead() const override { return std::min(pool_->size() / 2, 8U); }
  [[nodiscard]] std::string sort_labels(std::size_t side, bool saw_decimal, IdColumn& column) override;
  [[nodiscard]] std::string dominant_missing_word(std::size_t side, const IdColumn& column) override;
  void mirror_triangle(int sign, const std::string& file) override;

  /// Moves the id, value and time arrays into `ratings`, and leaves its other fields unchanged.
  void move_into(RawRatings& ratings);

 private:
  template <class T>
  void append_array(std::vector<T>& all, const T* more, std::size_t count, double progress);
  [[nodiscard]] std::vector<std::uint32_t>& ids_of(std::size_t side) noexcept {
    return side == 0 ? entries_.users.values : entries_.items.values;
  }

  ThreadPool* pool_;
  RawRatings entries_;
  std::array<std::unique_ptr<LabelTable>, 2> labels_;  // For users and items. Null for a column of integer ids.
  bool has_values_ = false;
  bool has_times_ = false;
  bool keeps_spellings_ = false;
  std::mutex mutex_;  // Guards `soon_written_`.
  std::vector<std::span<std::byte>> soon_written_;
};

}  // namespace concerto::data
