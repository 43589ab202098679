// The arrays in which the builder keeps interactions. They live in memory until the budget is reached, and then in
// temporary files. The files have no names, so the operating system deletes them when they are closed or the process
// ends. They are read with positional reads and never mapped, so they do not count toward the memory of the process.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/system/descriptor.hpp"
#include "base/system/large_array.hpp"
#include "data/build/workspace.hpp"
#include "data/times/time_batches.hpp"
#include "io/encryption/stored_file.hpp"
#include "table/reader.hpp"

namespace concerto::builder {

/// An anonymous temporary file, which is created by the first write. Throws Error{kIo} with the name of the folder if
/// an operation fails. Move-only.
class AnonymousFile {
 public:
  explicit AnonymousFile(const Budget& budget) : budget_(&budget) {}

  [[nodiscard]] bool exists() const noexcept { return static_cast<bool>(descriptor_); }
  void write_at(std::uint64_t offset, std::span<const std::byte> bytes);
  void read_at(std::uint64_t offset, std::span<std::byte> bytes) const;

 private:
  void create();
  void put(std::uint64_t offset, std::span<const std::byte> bytes);
  [[noreturn]] void fail(const char* action) const;

  const Budget* budget_;
  std::optional<ScratchCipher> cipher_;
  Descriptor descriptor_;
};

/// An array that lives in memory until its workspace spills, and then in a temporary file. A column that was never
/// written is absent, such as the values of data that has none.
///
/// Several threads may read, take and write disjoint ranges, but only one may extend the column.
template <class T>
class Column {
 public:
  explicit Column(const Workspace& space) : space_(&space), file_(space.budget()) {}

  [[nodiscard]] bool exists() const noexcept { return !memory_.empty() || file_.exists(); }
  /// Returns the whole column if the workspace is not spilling.
  [[nodiscard]] std::span<const T> in_memory() const noexcept { return memory_; }

  void write(EntryIndex first, std::span<const T> numbers) {
    if (numbers.empty()) return;
    const EntryIndex end = first + numbers.size();
    if (end > size_) {
      settle();
      size_ = end;
    }
    if (memory_.empty() && space_->is_spilling()) return file_.write_at(first * sizeof(T), std::as_bytes(numbers));
    if (end > memory_.capacity()) reserve_large(memory_, std::max(end, 2 * memory_.size()));
    if (first == memory_.size()) return memory_.append_range(numbers);
    if (end > memory_.size()) memory_.resize(end);
    std::ranges::copy(numbers, memory_.data() + first);
  }
  /// Reserves the memory for a column that has reached the fraction `progress` of its size, as far as the budget
  /// allows.
  void expect_growth(double progress) {
    constexpr double kMargin = 1.125;
    const double most = static_cast<double>(space_->budget().memory_bytes) / (8 * sizeof(T));
    const double count = static_cast<double>(memory_.size()) / std::max(progress, 1e-4);
    if (count > static_cast<double>(memory_.capacity()))
      reserve_large(memory_, static_cast<std::size_t>(std::min(kMargin * count, most)));
  }
  /// Works like `write`, but avoids the copy if `numbers` becomes the whole column in memory.
  void put(EntryIndex first, std::vector<T> numbers) {
    if (first > 0 || space_->is_spilling() || exists()) return write(first, numbers);
    size_ = numbers.size();
    memory_ = std::move(numbers);
  }

  /// Returns the elements from `begin` to `end`, or an empty vector if the column is absent.
  [[nodiscard]] std::vector<T> read(EntryIndex begin, EntryIndex end) const {
    if (!memory_.empty()) return {memory_.data() + begin, memory_.data() + end};
    std::vector<T> numbers(exists() ? end - begin : 0);
    file_.read_at(begin * sizeof(T), std::as_writable_bytes(std::span(numbers)));
    return numbers;
  }
  /// Works like `read`, but moves a whole column out of memory. The column is then absent until it is `put` back.
  [[nodiscard]] std::vector<T> take(EntryIndex begin, EntryIndex end) {
    return begin == 0 && end == memory_.size() ? std::exchange(memory_, {}) : read(begin, end);
  }

  /// Calls `visit` with each batch of the column as a span, in order.
  void for_each(const auto& visit) const {
    if (!memory_.empty()) return visit(in_memory());
    space_->for_each_batch(exists() ? size_ : 0, [&](EntryIndex begin, EntryIndex end) { visit(read(begin, end)); });
  }
  [[nodiscard]] bool any_of(const auto& is_wanted) const {
    bool has_some = false;
    for_each([&](std::span<const T> numbers) { has_some = has_some || std::ranges::any_of(numbers, is_wanted); });
    return has_some;
  }
  /// Lets `change` modify each batch of the column, in order.
  void rewrite(const std::function<void(std::span<T>)>& change) {
    space_->for_each_batch(exists() ? size_ : 0, [&](EntryIndex begin, EntryIndex end) {
      std::vector<T> numbers = take(begin, end);
      change(numbers);
      put(begin, std::move(numbers));
    });
  }
  /// Replaces each element from `begin` to `end` with `change(element)`, on several threads.
  void transform(EntryIndex begin, EntryIndex end, const auto& change) {
    space_->run_batches_ordered(end - begin, [&](EntryIndex first, EntryIndex last, ThreadPool& /*pool*/) {
      std::vector<T> numbers = take(begin + first, begin + last);
      for (T& number : numbers) number = change(number);
      put(begin + first, std::move(numbers));
      return Workspace::OrderedStep();
    });
  }

  /// Moves the column to disk if the workspace is spilling.
  void settle() {
    if (!space_->is_spilling() || memory_.empty()) return;
    const std::vector<T> numbers = std::exchange(memory_, {});
    file_.write_at(0, std::as_bytes(std::span(numbers)));
  }
  void discard() { *this = Column(*space_); }

 private:
  const Workspace* space_;
  std::vector<T> memory_;
  AnonymousFile file_;
  EntryIndex size_ = 0;
};

/// A view of a range of the interactions in a `Triples`.
struct EntrySpans {
  std::span<const RowIndex> users;
  std::span<const RowIndex> items;
  std::span<const float> values;
  std::span<const std::int64_t> times;
};

/// Interactions as one column for each field.
struct EntryColumns {
  explicit EntryColumns(const Workspace& space) : users(space), items(space), values(space), times(space) {}

  [[nodiscard]] Column<std::uint32_t>& ids(Side side) noexcept { return side == Side::kUsers ? users : items; }
  [[nodiscard]] const Column<std::uint32_t>& ids(Side side) const noexcept {
    return side == Side::kUsers ? users : items;
  }

  void append(Triples entries);
  void append(EntryColumns more, const Workspace& space);
  /// The next six functions apply that of `Column` to each column, and leave `size` unchanged.
  void expect_growth(double progress);
  void write(EntryIndex first, const EntrySpans& entries);
  void put(EntryIndex first, Triples entries);
  [[nodiscard]] Triples read(EntryIndex begin, EntryIndex end) const;
  [[nodiscard]] Triples take(EntryIndex begin, EntryIndex end);
  void settle();
  /// Removes all interactions and frees their memory or disk space.
  void clear();

  Column<std::uint32_t> users;
  Column<std::uint32_t> items;
  Column<float> values;
  Column<std::int64_t> times;
  EntryIndex size = 0;
};

/// Puts a batch into `raw`, by default without labels, so that the rules for lines can be applied to it.
[[nodiscard]] RawRatings as_ratings(Triples entries, RawRatings raw = {});
/// Moves the interactions out of `lines`.
[[nodiscard]] Triples take_triples(RawRatings& lines);

/// Returns the timestamps of the interactions of all workers. `entries` must outlive the result.
[[nodiscard]] data::TimeBatches times_of(const EntryColumns& entries, const data::Team& team);

}  // namespace concerto::builder
