// The rows of one factor matrix, in the backend and on the host. Both trainers keep their matrices in it.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "concerto/compute/host_table.hpp"
#include "concerto/data/local_rows.hpp"

#include "compute/device.hpp"

namespace concerto {

/// Floats of a row as it travels or is saved: the factors, the bias if there is one, and the rate if there is one.
[[nodiscard]] constexpr std::size_t packed_floats(const TableShape& shape, bool has_rates) noexcept {
  return std::size_t{shape.rank} + (shape.biases ? 1 : 0) + (has_rates ? 1 : 0);
}
/// Copies rows into that form and back, and returns the end. `rates` is by row, and may be empty.
float* pack_rows(const FactorTable& table, std::span<const float> rates, RowRange rows, float* to);
const float* unpack_rows(const float* from, RowRange rows, FactorTable& table, std::span<float> rates);

/// The numbers under which a backend gets the rows that a worker owns of a partitioned matrix with this many `rows`. A
/// backend with memory of its own gets just these rows. One that computes in host memory sees a window of the host's
/// table, which includes the rows between them; with rates, that is the whole table.
[[nodiscard]] LocalRows local_numbers(Backend& backend, std::vector<RowRange> own, RowIndex rows, bool has_rates);

/// A single process keeps a second copy of each matrix, so that it can stop within an epoch and return the one before.
/// This returns the side that is too large for that, if there is one.
[[nodiscard]] inline std::optional<Side> side_without_copy(RowIndex users, RowIndex items, std::uint32_t rank) {
  constexpr std::uint64_t kMostCopiedBytes = std::uint64_t{64} << 20U;
  if (FactorTable::bytes({std::max(users, items), rank, false}) <= kMostCopiedBytes) return std::nullopt;
  return users >= items ? Side::kUsers : Side::kItems;
}

/// The host has rows under their global numbers, and the buffer under local ones.
///
/// On a GPU, rows that note_changed() or unpack() names are downloaded when factors() or rates() is next called.
class RowStore {
 public:
  enum class HostRows : std::uint8_t {
    kShared,    ///< If the backend computes in host memory, there is only one copy, and transfers do nothing.
    kSeparate,  ///< Steps never change the rows of the host.
  };

  RowStore() = default;
  /// Has no rows on the host until assign(). Rates start at 1. The backend outlives this.
  RowStore(Backend& backend, const TableShape& shape, bool has_rates, HostRows host = HostRows::kShared,
           LocalRows numbers = {});
  /// A store without rates that has these rows in both places.
  RowStore(Backend& backend, FactorTable factors);

  /// Replaces the rows of the host, which may be a partial table, and the rates unless `rates` is empty.
  void assign(FactorTable factors, std::span<const float> rates = {});

  /// Gives the backend other rows, from the host. Changes that were not downloaded are lost.
  void renumber(LocalRows numbers);

  [[nodiscard]] bool exists() const noexcept { return buffer_ != nullptr; }
  [[nodiscard]] bool is_shared() const noexcept { return shared_ != nullptr; }
  [[nodiscard]] const TableShape& shape() const noexcept { return shape_; }
  [[nodiscard]] Buffer& buffer() const noexcept { return *buffer_; }
  [[nodiscard]] const LocalRows& numbers() const noexcept { return numbers_; }
  [[nodiscard]] FactorTable& factors() {
    fetch();
    return host_table();
  }
  [[nodiscard]] const FactorTable& factors() const {
    fetch();
    return host_table();
  }
  /// The host's table, of which only the biases are sure to be current.
  [[nodiscard]] const FactorTable& with_biases() const;
  /// The host's table, of which only these rows are sure to be current.
  [[nodiscard]] const FactorTable& with_rows(std::span<const RowRange> ranges) const;
  [[nodiscard]] bool holds(RowRange rows) const noexcept { return host_table().holds(rows); }
  /// Of all rows; empty if the solver has none.
  [[nodiscard]] std::span<float> rates() {
    fetch();
    return host_rates();
  }
  [[nodiscard]] std::span<const float> rates() const {
    fetch();
    return host_rates();
  }
  [[nodiscard]] bool has_rates() const noexcept { return !host_rates().empty(); }
  [[nodiscard]] std::size_t row_floats() const noexcept { return packed_floats(shape_, has_rates()); }

  /// The backend has changed these rows. They are downloaded now, or from a GPU on demand.
  void note_changed(RowRange rows);

  /// Appends runs that lay out these rows one after another from `offset`, and returns their end.
  std::size_t add_runs(std::span<const RowRange> ranges, std::size_t offset, std::vector<RowRun>& runs) const;
  /// Copies rows of a table without local numbers to and from the memory that the backend computes in.
  void pack(std::span<const RowRun> runs, float* to) const;
  void unpack(const float* from, std::span<const RowRun> runs);

  /// Copies rows with their rates from the host to the backend; without an argument, all rows that the host holds.
  /// Transfers skip rows without local numbers.
  void upload(RowRange rows);
  void upload();
  void download(RowRange rows);
  /// The host has the rows after Backend::finish_reads().
  void begin_download(RowRange rows) const;

  /// Makes these rows of the backend nearly zero. Random users serve only the first sweep. Over-relaxation would keep a
  /// trace of them, which outweighs the solution of a user with tiny weights. Exact zeros would mark a user without
  /// interactions.
  void forget(RowRange rows);

  /// As note_changed(), and returns whether the rows are finite.
  [[nodiscard]] bool take_changed(RowRange rows);
  /// Makes `copy` equal to factors().
  void copy_to(FactorTable& copy) const;
  /// Copies the factors within a GPU, and returns a function that downloads the copy. It returns an empty function if
  /// there is no GPU, or if that lacks the room or some of the rows.
  [[nodiscard]] std::function<FactorTable()> copy_on_device() const;

  /// A checksum of these rows on the host, with their rates.
  [[nodiscard]] std::uint64_t digest(RowRange rows) const;
  /// Visits parts that cover `rows`, on the threads of the backend if it has some and there is enough to do.
  void for_each_part(RowRange rows, const std::function<void(RowRange)>& visit) const;

 private:
  [[nodiscard]] FactorTable& host_table() const noexcept { return is_in_buffer() ? shared_->factors : factors_; }
  [[nodiscard]] std::span<float> host_rates() const noexcept { return is_shared() ? shared_->accumulators : rates_; }
  [[nodiscard]] std::span<float> rates_of(RowRange rows) const noexcept;
  void fetch() const {
    if (!stale_.empty()) fetch_stale();
  }
  void fetch_stale() const;
  [[nodiscard]] bool is_in_buffer() const noexcept { return is_shared() && local_rows_ == shape_.rows; }
  void create_buffer();
  /// The window of the host's table in which the global `row` has its local number.
  [[nodiscard]] FactorTable window_at(RowIndex row) const;
  /// Points a shared buffer to the host's rows.
  void show_rows();

  Backend* backend_ = nullptr;
  Device* device_ = nullptr;
  TableShape shape_;
  LocalRows numbers_;
  RowIndex local_rows_ = 0;
  std::unique_ptr<Buffer> buffer_;
  HostTable* shared_ = nullptr;          ///< `buffer_`, if it is in host memory
  mutable FactorTable factors_;          ///< unless is_in_buffer()
  mutable AlignedVector<float> rates_;   ///< unless is_shared()
  mutable std::vector<RowRange> stale_;  ///< the rows of which the device has newer values
};

}  // namespace concerto
