// Sends rows as changes of 8 bits, which are encoded and applied on the host. In the first epoch they are relative to
// zero, because workers may have different initial factors. README.md explains why all copies of a row share the base
// of later epochs.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "compute/row_changes.hpp"
#include "train/training_run.hpp"

namespace concerto {

class RowRounding {
 public:
  explicit RowRounding(TrainingRun& run)
      : backend_(&run.backend), codec_(run.options.rank, run.options.objective, run.options.nonnegative) {}

  /// Returns the size of a row's change, in floats.
  [[nodiscard]] std::size_t width() const noexcept { return (codec_.row_bytes() + sizeof(float) - 1) / sizeof(float); }

  /// Calls `solve`, writes how it has changed `rows` to `outgoing`, and replaces these rows by the rounded ones.
  void solve_and_encode(RowStore& store, std::span<const RowIndex> rows, std::uint32_t epoch,
                        const std::function<void()>& solve, std::span<float> outgoing) const {
    std::vector<float> values = bases(store, rows, epoch);
    solve();
    const std::vector<float> solved = copy_to_host(*backend_, store.read_listed(rows).floats());
    const std::size_t floats = store.row_floats();
    std::vector<float> changes(outgoing.size());
    for_each_index(*backend_, rows.size(), [&](std::size_t k) {
      codec_.encode(std::span(values).subspan(k * floats, floats), std::span(solved).subspan(k * floats, floats),
                    change_of(changes, k));
    });
    copy_from_host(*backend_, changes, outgoing);
    add_changes(changes, values, store, rows);
  }

  void apply(std::span<const float> incoming, std::uint32_t epoch, RowStore& store,
             std::span<const RowIndex> rows) const {
    std::vector<float> changes = copy_to_host(*backend_, incoming);
    std::vector<float> values = bases(store, rows, epoch);
    add_changes(changes, values, store, rows);
  }

 private:
  [[nodiscard]] std::span<std::byte> change_of(std::span<float> changes, std::size_t k) const {
    return std::as_writable_bytes(changes.subspan(k * width())).first(codec_.row_bytes());
  }

  [[nodiscard]] std::vector<float> bases(const RowStore& store, std::span<const RowIndex> rows,
                                         std::uint32_t epoch) const {
    if (epoch == 1) return std::vector<float>(rows.size() * store.row_floats());
    return copy_to_host(*backend_, store.read_listed(rows).floats());
  }

  void add_changes(std::span<float> changes, std::span<float> values, RowStore& store,
                   std::span<const RowIndex> rows) const {
    const std::size_t floats = store.row_floats();
    for_each_index(*backend_, rows.size(),
                   [&](std::size_t k) { codec_.apply(change_of(changes, k), values.subspan(k * floats, floats)); });
    BackendFloats rounded(*backend_, "exchange buffers");
    copy_from_host(*backend_, values, rounded.resize(values.size()));
    store.unpack_listed(rounded.floats().data(), rows);
  }

  Backend* backend_;
  RowDeltaCodec codec_;
};

}  // namespace concerto
