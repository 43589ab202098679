// Implements the storage of a factor matrix on the host and in the backend (see row_store.hpp).
#include "train/row_store.hpp"

#include <algorithm>
#include <atomic>
#include <utility>

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "base/thread_pool.hpp"
#include "data/partition.hpp"
#include "train/start.hpp"

namespace concerto {

float* pack_rows(const FactorTable& table, std::span<const float> rates, RowRange rows, float* to) {
  for (RowIndex r = rows.begin; r < rows.end; ++r) {
    to = std::copy_n(table.row(r).data(), table.rank(), to);
    if (table.shape().biases) *to++ = table.bias(r);
    if (!rates.empty()) *to++ = rates[r];
  }
  return to;
}

const float* unpack_rows(const float* from, RowRange rows, FactorTable& table, std::span<float> rates) {
  table.hold(rows);
  for (RowIndex r = rows.begin; r < rows.end; ++r) {
    std::copy_n(from, table.rank(), table.row(r).data());
    from += table.rank();
    if (table.shape().biases) table.biases()[r] = *from++;
    if (!rates.empty()) rates[r] = *from++;
  }
  return from;
}

LocalRows local_row_mapping(Backend& backend, std::vector<RowRange> own, RowIndex rows, bool has_rates) {
  if (own.empty()) own.push_back({0, std::min<RowIndex>(rows, 1)});  // Avoids a backend matrix with no rows.
  if (dynamic_cast<HostTable*>(backend.create_table({1, 1, false}).get()) == nullptr) return LocalRows(std::move(own));
  return has_rates ? LocalRows() : LocalRows(std::vector{RowRange{own.front().begin, own.back().end}});
}

RowStore::RowStore(Backend& backend, const TableShape& shape, bool has_rates, HostCopyMode host, LocalRows numbers)
    : backend_(&backend),
      device_(device_of(backend)),
      shape_(shape),
      numbers_(std::move(numbers)),
      local_rows_(numbers_.count(shape.rows)) {
  if (host == HostCopyMode::kShared) {
    // A one-row matrix reveals whether the backend uses host memory.
    buffer_ = backend.create_table({1, shape.rank, shape.biases});
    shared_ = dynamic_cast<HostTable*>(buffer_.get());
  }
  create_buffer();
  (is_shared() ? shared_->accumulators : rates_).assign(has_rates ? shape.rows : 0, 1.0F);
}

void RowStore::create_buffer() {
  if (is_shared()) {
    CONCERTO_CHECK(numbers_.ranges().size() == 1, "a window has no gaps");
    return;
  }
  // The old matrix is freed first, because a device may not have room for both. The one-row matrix keeps `buffer_`
  // valid if the allocation fails.
  buffer_ = backend_->create_table({1, shape_.rank, shape_.biases});
  buffer_ = backend_->create_table({local_rows_, shape_.rank, shape_.biases});
}

void RowStore::renumber(LocalRows numbers) {
  if (numbers == numbers_) return;
  FactorTable table = std::move(factors());
  numbers_ = std::move(numbers);
  local_rows_ = numbers_.count(shape_.rows);
  factors() = std::move(table);
  create_buffer();
  upload();
}

FactorTable RowStore::local_view_at(RowIndex row) const {
  const RowIndex first = row - numbers_.local(row);
  return factors_.window({first, first + local_rows_});
}

void RowStore::update_shared_view() {
  if (!is_shared() || buffer_owns_rows()) return;
  shared_->factors = factors_.rows() == 0 ? FactorTable() : local_view_at(numbers_.ranges().front().begin);
}

RowStore::RowStore(Backend& backend, FactorTable factors) : RowStore(backend, factors.shape(), false) {
  assign(std::move(factors));
  upload();
}

RowStore RowStore::zeros(Backend& backend, TableShape shape) {
  shape.rows = std::max<RowIndex>(shape.rows, 1);
  RowStore store(backend, shape, false);
  store.assign(FactorTable(shape));
  return store;
}

void RowStore::assign(FactorTable factors, std::span<const float> rates) {
  CONCERTO_CHECK(factors.shape() == shape_ && rates.size() <= host_rates().size(), "the state of another training");
  // If the old rates are kept, the device may still have newer values of them, so their download stays pending.
  if (!has_rates() || !rates.empty()) stale_.clear();
  this->factors() = std::move(factors);
  std::ranges::copy(rates, this->rates().begin());
  update_shared_view();
}

std::span<float> RowStore::rates_of(RowRange rows) const noexcept {
  return has_rates() ? host_rates().subspan(rows.begin, rows.size()) : std::span<float>();
}

void RowStore::note_changed(RowRange rows) {
  if (device_ == nullptr) {
    download(rows);
  } else if (!has_rows(stale_, rows)) {
    add_rows(stale_, rows);
  }
}

void RowStore::for_each_part(RowRange rows, const std::function<void(RowRange)>& visit) const {
  // Small enough for a part to stay in the L2 cache between two passes over it.
  constexpr std::size_t kPartFloats = 65'536;
  constexpr std::size_t kPartsOfLargePage = 8;
  const auto part_rows =
      static_cast<RowIndex>(std::max<std::size_t>(1, kPartFloats / FactorTable::padded(shape_.rank)));
  ThreadPool* const pool = backend_->host_threads();
  if (pool == nullptr || rows.size() <= 2 * part_rows) return visit(rows);
  const std::size_t parts =
      std::clamp<std::size_t>(rows.size() / part_rows / (8 * std::size_t{pool->size()}), 1, kPartsOfLargePage);
  pool->parallel_for(rows.size(), parts * part_rows, [&](std::size_t begin, std::size_t end, unsigned) {
    for (; begin < end; begin += part_rows) {
      visit({static_cast<RowIndex>(rows.begin + begin),
             static_cast<RowIndex>(rows.begin + std::min(end, begin + part_rows))});
    }
  });
}

void RowStore::reset_to_near_zero(RowRange rows) {
  constexpr float kNearlyZero = 1e-12F;
  const RowRange local = numbers_.local(rows);
  if (device_ != nullptr) return device_->fill_factors(*buffer_, local, kNearlyZero);
  auto* const in_host = dynamic_cast<HostTable*>(buffer_.get());
  FactorTable staged;
  if (in_host == nullptr) staged = FactorTable::partial({local_rows_, shape_.rank, false});
  FactorTable& table = in_host != nullptr ? in_host->factors : staged;
  table.hold(local);
  for_each_part(local, [&](RowRange part) {
    for (RowIndex row = part.begin; row < part.end; ++row) std::ranges::fill(table.row(row), kNearlyZero);
  });
  if (in_host == nullptr) backend_->write_rows(*buffer_, local, staged);
}

bool RowStore::download_and_check_finite(RowRange rows) {
  std::atomic<bool> is_finite = true;
  for_each_part(rows, [&](RowRange part) {
    note_changed(part);
    if (!all_finite(factors(), part)) is_finite = false;
  });
  return is_finite;
}

void RowStore::copy_to(FactorTable& copy) const {
  const FactorTable& table = factors();
  if (table.is_partial() || copy.is_partial() || table.rows() == 0) {
    copy = table;
    return;
  }
  if (copy.shape() != table.shape()) copy = FactorTable::for_overwrite(table.shape());
  for_each_part({0, table.rows()}, [&](RowRange part) { copy.copy_rows(table, part, part.begin); });
}

std::function<FactorTable()> RowStore::copy_on_device(bool is_reserved) const {
  const std::vector<RowRange>& held = host_table().held();
  if (device_ == nullptr || !rows_without(held, numbers_.ranges()).empty() ||
      !(is_reserved || device_->has_room_for(buffer_->bytes())))
    return {};
  return [copy = std::shared_ptr(device_->copy_table(*buffer_)), backend = backend_, shape = shape_, numbers = numbers_,
          held, is_partial = host_table().is_partial()] {
    FactorTable table = is_partial ? FactorTable::partial(shape) : FactorTable::for_overwrite(shape);
    for (const RowRange rows : held) {
      table.hold(rows);
      const RowIndex first = rows.begin - numbers.local(rows.begin);
      FactorTable window = table.window({first, first + numbers.count(shape.rows)});
      backend->read_rows(*copy, numbers.local(rows), window);
    }
    return table;
  };
}

void RowStore::fetch_stale() const {
  for (const RowRange rows : stale_) begin_download(rows);
  backend_->finish_reads();
  stale_.clear();
}

const FactorTable& RowStore::with_current_rows(std::span<const RowRange> ranges) const {
  if (stale_.empty()) return host_table();
  for (const RowRange wanted : ranges) {
    for (const RowRange rows : rows_within(stale_, wanted)) begin_download(rows);
  }
  backend_->finish_reads();
  stale_ = rows_without(stale_, ranges);
  return host_table();
}

const FactorTable& RowStore::with_current_biases() const {
  if (!shape_.biases || stale_.empty()) return host_table();
  for (const RowRange rows : stale_) {
    for (const RowRange part : rows_within(numbers_.ranges(), rows)) {
      device_->begin_read_biases(*buffer_, numbers_.local(part), factors_.biases().subspan(part.begin, part.size()));
    }
  }
  backend_->finish_reads();
  return factors_;
}

std::size_t RowStore::add_runs(std::span<const RowRange> ranges, std::size_t offset, std::vector<RowRun>& runs) const {
  for (const RowRange rows : ranges) runs.push_back({rows, std::exchange(offset, offset + rows.size() * row_floats())});
  return offset;
}

std::vector<RowRun> RowStore::local_runs(std::span<const RowRun> runs) const {
  std::vector<RowRun> local(runs.begin(), runs.end());
  for (RowRun& run : local) run.rows = numbers_.local(run.rows);
  return local;
}

void RowStore::pack(std::span<const RowRun> runs, float* to) const {
  if (device_ != nullptr) return device_->pack_rows(*buffer_, local_runs(runs), has_rates(), to);
  for (const RowRun& run : runs) pack_rows(factors(), rates(), run.rows, to + run.offset);
}

void RowStore::unpack(const float* from, std::span<const RowRun> runs) {
  if (device_ != nullptr) device_->unpack_rows(from, local_runs(runs), has_rates(), *buffer_);
  for (const RowRun& run : runs) {
    if (device_ != nullptr) {
      note_changed(run.rows);
    } else {
      FactorTable& table = factors();
      const std::span<float> row_rates = rates();
      for_each_part(run.rows, [&](RowRange part) {
        unpack_rows(from + run.offset + (part.begin - run.rows.begin) * row_floats(), part, table, row_rates);
      });
      upload(run.rows);
    }
  }
}

RowList RowStore::list(std::vector<RowIndex> rows) const {
  if (device_ != nullptr)
    std::ranges::transform(rows, rows.begin(), [this](RowIndex row) { return numbers_.local(row); });
  return {*backend_, std::move(rows)};
}

void RowStore::pack_listed(std::span<const RowIndex> rows, float* to) const {
  if (device_ != nullptr) return device_->pack_listed(*buffer_, rows, to);
  const FactorTable& table = factors();
  const std::size_t floats = packed_floats(shape_, false);
  for_each_index(*backend_, rows.size(), [&](std::size_t k) {
    std::copy_n(table.row(rows[k]).data(), shape_.rank, to + k * floats);
    if (shape_.biases) to[k * floats + shape_.rank] = table.bias(rows[k]);
  });
}

BackendFloats RowStore::read_listed(std::span<const RowIndex> rows) const {
  BackendFloats packed(*backend_, "copies of rows");
  if (!rows.empty()) pack_listed(rows, packed.resize(rows.size() * packed_floats(shape_, false)).data());
  return packed;
}

void RowStore::unpack_listed(const float* from, std::span<const RowIndex> rows) {
  if (rows.empty()) return;
  if (device_ != nullptr) {
    device_->unpack_listed(from, rows, *buffer_);
    for (const RowRange held : host_table().held()) note_changed(held);
    return;
  }
  FactorTable& table = factors();
  const std::size_t floats = packed_floats(shape_, false);
  for_each_index(*backend_, rows.size(), [&](std::size_t k) {
    std::copy_n(from + k * floats, shape_.rank, table.row(rows[k]).data());
    if (shape_.biases) table.biases()[rows[k]] = from[k * floats + shape_.rank];
  });
  for (std::size_t k = 0; k < rows.size() && !is_shared(); ++k) upload({rows[k], rows[k] + 1});
}

void RowStore::upload(RowRange rows) {
  if (is_shared()) return;
  fetch();
  for (const RowRange range : rows_within(numbers_.ranges(), rows)) {
    for_each_part(range, [this](RowRange part) {
      backend_->write_rows(*buffer_, numbers_.local(part), local_view_at(part.begin));
      if (!rates_.empty()) backend_->write_state(*buffer_, numbers_.local(part), rates_of(part));
    });
  }
}

void RowStore::upload() {
  update_shared_view();
  for (const RowRange rows : factors().held()) upload(rows);
}

void RowStore::download(RowRange rows) {
  if (is_shared()) return;
  for (const RowRange part : rows_within(numbers_.ranges(), rows)) {
    FactorTable window = local_view_at(part.begin);
    backend_->read_rows(*buffer_, numbers_.local(part), window);
    if (!rates_.empty()) backend_->read_state(*buffer_, numbers_.local(part), rates_of(part));
  }
}

void RowStore::begin_download(RowRange rows) const {
  if (is_shared()) return;
  for (const RowRange part : rows_within(numbers_.ranges(), rows)) {
    FactorTable window = local_view_at(part.begin);
    backend_->begin_read(*buffer_, numbers_.local(part), window, rates_of(part));
  }
}

std::vector<std::uint64_t> RowStore::digests(std::span<const RowRange> ranges, bool on_device) {
  std::vector<std::uint64_t> all(ranges.size());
  if (on_device) {
    device_->measure_digests(*buffer_, ranges, has_rates(), all);
    device_->finish();
  } else {
    note_changed({0, shape_.rows});
    std::ranges::transform(ranges, all.begin(), [this](RowRange rows) { return digest(rows); });
  }
  return all;
}

std::uint64_t RowStore::digest(RowRange rows) const {
  const FactorTable& table = factors();
  ChecksumStream stream;
  const auto add = [&](std::span<const float> values) { stream.update(std::as_bytes(values)); };
  if (table.stride() == table.rank()) {
    add({table.data() + rows.begin * table.stride(), rows.size() * table.stride()});
  } else {
    for (RowIndex r = rows.begin; r < rows.end; ++r) add(table.row(r));
  }
  if (shape_.biases) add(table.biases().subspan(rows.begin, rows.size()));
  if (!rates().empty()) add(rates().subspan(rows.begin, rows.size()));
  return stream.digest();
}

}  // namespace concerto
