// Stores the rows of one factor matrix in the backend and on the host. A row's "rate" is its accumulator for the
// adaptive learning rate of SGD.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "compute/device.hpp"
#include "compute/host_table.hpp"
#include "data/local_rows.hpp"
#include "train/backend_arrays.hpp"

namespace concerto {

/// Returns the number of floats in a packed row, the form in which rows are sent and saved: the factors, then the bias
/// and the rate if present.
[[nodiscard]] constexpr std::size_t packed_floats(const TableShape& shape, bool has_rates) noexcept {
  return std::size_t{shape.rank} + (shape.biases ? 1 : 0) + (has_rates ? 1 : 0);
}
/// These two copy rows to and from the packed form, and return the end of the packed data. `rates` is indexed by row,
/// and may be empty.
float* pack_rows(const FactorTable& table, std::span<const float> rates, RowRange rows, float* to);
const float* unpack_rows(const float* from, RowRange rows, FactorTable& table, std::span<float> rates);

/// Returns the mapping from global to backend row indices for a worker that owns the rows `own` of a partitioned matrix
/// with `rows` rows. A backend with its own memory gets only the owned rows. A backend that computes in host memory
/// sees a window of the host's matrix, which includes the rows between the owned ranges. If `has_rates` is true, that
/// window is the whole matrix.
[[nodiscard]] LocalRows local_row_mapping(Backend& backend, std::vector<RowRange> own, RowIndex rows, bool has_rates);

/// Returns the side whose matrix is too large to keep a second copy of, if any. A single process normally keeps a
/// second copy of each matrix, so that it can stop within an epoch and return the previous one.
[[nodiscard]] inline std::optional<Side> side_without_copy(RowIndex users, RowIndex items, std::uint32_t rank) {
  constexpr std::uint64_t kMostCopiedBytes = std::uint64_t{64} << 20U;
  if (FactorTable::bytes({std::max(users, items), rank, false}) <= kMostCopiedBytes) return std::nullopt;
  return users >= items ? Side::kUsers : Side::kItems;
}

/// A factor matrix on the host and in a backend buffer. The host uses global row indices, and the buffer uses local
/// ones.
///
/// On a GPU, rows passed to `note_changed` or `unpack` are downloaded on the next call to `factors` or `rates`.
class RowStore {
 public:
  enum class HostCopyMode : std::uint8_t {
    kShared,    ///< If the backend computes in host memory, there is only one copy, and transfers do nothing.
    kSeparate,  ///< The host has its own copy, which training steps never change.
  };

  RowStore() = default;
  /// Creates a store that has no rows on the host until `assign` is called. The SGD learning rate accumulators
  /// ("rates") start at 1. `backend` must outlive the store.
  RowStore(Backend& backend, const TableShape& shape, bool has_rates, HostCopyMode host = HostCopyMode::kShared,
           LocalRows numbers = {});
  /// Creates a store with `factors` both on the host and in the backend, and without learning rate accumulators.
  RowStore(Backend& backend, FactorTable factors);

  /// Creates a store of zeros, which take memory on the host only where they are written. It has at least one row.
  [[nodiscard]] static RowStore zeros(Backend& backend, TableShape shape);

  /// Replaces the host's matrix, which may be partial. Also replaces the rates unless `rates` is empty.
  void assign(FactorTable factors, std::span<const float> rates = {});

  /// Changes which rows the backend has, and uploads them from the host. Changes that were neither downloaded nor
  /// reported to `note_changed` are lost.
  void renumber(LocalRows numbers);

  [[nodiscard]] bool exists() const noexcept { return buffer_ != nullptr; }
  [[nodiscard]] bool is_shared() const noexcept { return shared_ != nullptr; }
  [[nodiscard]] const TableShape& shape() const noexcept { return shape_; }
  [[nodiscard]] Buffer& buffer() const noexcept { return *buffer_; }
  [[nodiscard]] const LocalRows& local_indices() const noexcept { return numbers_; }
  [[nodiscard]] FactorTable& factors() {
    fetch();
    return host_table();
  }
  [[nodiscard]] const FactorTable& factors() const {
    fetch();
    return host_table();
  }
  /// Returns the host's matrix, in which only the biases are guaranteed to be current.
  [[nodiscard]] const FactorTable& with_current_biases() const;
  /// Returns the host's matrix, in which only the rows in `ranges` are guaranteed to be current.
  [[nodiscard]] const FactorTable& with_current_rows(std::span<const RowRange> ranges) const;
  [[nodiscard]] bool holds(RowRange rows) const noexcept { return host_table().holds(rows); }
  /// Returns the SGD learning rate accumulator of each row, or an empty span if the solver has none.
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

  /// Records that the backend has changed `rows`. They are downloaded immediately, or on demand if the backend is a
  /// GPU.
  void note_changed(RowRange rows);

  /// Appends to `runs` one `RowRun` per range, laid out one after another from `offset` in a packed buffer. Returns the
  /// offset of their end.
  std::size_t add_runs(std::span<const RowRange> ranges, std::size_t offset, std::vector<RowRun>& runs) const;
  /// These two pack rows into, and unpack them from, a buffer in the backend's memory.
  void pack(std::span<const RowRun> runs, float* to) const;
  void unpack(const float* from, std::span<const RowRun> runs);
  /// The same for single rows, without rates. `rows` must be a part of a result of `list`.
  void pack_listed(std::span<const RowIndex> rows, float* to) const;
  void unpack_listed(const float* from, std::span<const RowIndex> rows);
  [[nodiscard]] BackendFloats read_listed(std::span<const RowIndex> rows) const;
  [[nodiscard]] RowList list(std::vector<RowIndex> rows) const;

  /// Copies `rows` and their rates from the host to the backend. The overload without arguments copies all rows that
  /// the host holds. Transfers skip rows that have no local index.
  void upload(RowRange rows);
  void upload();
  void download(RowRange rows);
  /// Starts a download of `rows`, which `Backend::finish_reads` completes.
  void begin_download(RowRange rows) const;

  /// Sets `rows` to nearly zero in the backend. The random initial users are needed only for the first sweep.
  /// Over-relaxation would keep a trace of them, which outweighs the solution of a user with tiny weights. Exact zeros
  /// are avoided because they mark a user without interactions.
  void reset_to_near_zero(RowRange rows);

  /// Calls `note_changed` for `rows`, and returns true if all their values are finite.
  [[nodiscard]] bool download_and_check_finite(RowRange rows);
  /// Makes `copy` equal to factors().
  void copy_to(FactorTable& copy) const;
  /// Copies the factors within the GPU, and returns a function that downloads the copy. Returns an empty function if
  /// there is no GPU, if it lacks some of the host's rows, or if it has no room and none `is_reserved`.
  [[nodiscard]] std::function<FactorTable()> copy_on_device(bool is_reserved = false) const;

  /// Returns a checksum of the host's copy of `rows`, including their rates.
  [[nodiscard]] std::uint64_t digest(RowRange rows) const;
  /// Returns a checksum of each range as the backend has it. With `on_device`, a GPU computes checksums of its own
  /// kind.
  [[nodiscard]] std::vector<std::uint64_t> digests(std::span<const RowRange> ranges, bool on_device);
  /// Calls `visit` for parts of `rows` in parallel, if the backend has threads and there are enough rows. Otherwise
  /// calls it once with all rows.
  void for_each_part(RowRange rows, const std::function<void(RowRange)>& visit) const;

 private:
  [[nodiscard]] FactorTable& host_table() const noexcept { return buffer_owns_rows() ? shared_->factors : factors_; }
  [[nodiscard]] std::span<float> host_rates() const noexcept { return is_shared() ? shared_->accumulators : rates_; }
  [[nodiscard]] std::span<float> rates_of(RowRange rows) const noexcept;
  void fetch() const {
    if (!stale_.empty()) fetch_stale();
  }
  void fetch_stale() const;
  [[nodiscard]] bool buffer_owns_rows() const noexcept { return is_shared() && local_rows_ == shape_.rows; }
  void create_buffer();
  [[nodiscard]] std::vector<RowRun> local_runs(std::span<const RowRun> runs) const;
  /// Returns a view of the host's matrix that uses the backend's row indices around the global index `row`.
  [[nodiscard]] FactorTable local_view_at(RowIndex row) const;
  /// If the backend computes directly on the host's memory, points its buffer at the host's current rows.
  void update_shared_view();

  Backend* backend_ = nullptr;
  Device* device_ = nullptr;
  TableShape shape_;
  LocalRows numbers_;
  RowIndex local_rows_ = 0;
  std::unique_ptr<Buffer> buffer_;
  /// Equals `buffer_` if the host and the backend share their rows, and is null otherwise.
  HostTable* shared_ = nullptr;
  mutable FactorTable factors_;          ///< The host's matrix, unless `buffer_owns_rows()`.
  mutable AlignedVector<float> rates_;   ///< The host's learning rate accumulators. Unused if `is_shared()`.
  mutable std::vector<RowRange> stale_;  ///< The rows for which the device has newer values than the host.
};

}  // namespace concerto
