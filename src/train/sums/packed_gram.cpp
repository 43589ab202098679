// See packed_gram.hpp.
#include "train/sums/packed_gram.hpp"

#include <algorithm>

namespace concerto {
namespace {

constexpr std::size_t kRowsOfGroup = 1024;
constexpr RowIndex kGroupsAtATime = 64;                                 // bounds the memory of sums
constexpr Objective kOnes{.kind = ObjectiveKind::kImplicitUnobserved};  // an entry without a value weighs 1

}  // namespace

PackedGram::PackedGram(Backend& backend, const TableShape& shape, std::span<const RowRange> rows)
    : backend_(backend), rank_(shape.rank) {
  groups_.column_count = shape.rows;
  groups_.offsets.push_back(0);
  for (const RowRange range : rows) {
    for (RowIndex r = range.begin; r < range.end; ++r) {
      groups_.columns.push_back(r);
      if (groups_.columns.size() % kRowsOfGroup == 0) groups_.offsets.push_back(groups_.columns.size());
    }
  }
  if (groups_.offsets.back() != groups_.columns.size()) groups_.offsets.push_back(groups_.columns.size());
  groups_.rows = static_cast<RowIndex>(groups_.offsets.size() - 1);
  ratings_ = backend.load_ratings(groups_.view());
}

std::vector<float> PackedGram::of(const Buffer& table) const {
  const SystemLayout layout{rank_, false};
  if (Device* const device = device_of(backend_)) {
    std::vector<float> gram(layout.gram_floats());
    const auto summed = device->allocate(gram.size(), "Gram matrices");
    sum_on_device(table, summed->floats());
    device->begin_download(summed->floats().data(), gram);
    backend_.finish_reads();
    return gram;
  }
  std::vector<double> sum(layout.gram_floats(), 0.0);
  std::vector<float> systems;
  for (RowIndex begin = 0; begin < groups_.rows; begin += kGroupsAtATime) {
    const RowRange rows{begin, std::min(groups_.rows, begin + kGroupsAtATime)};
    systems.resize(rows.size() * layout.floats());
    backend_.sum_systems({.ratings = ratings_.get(), .fixed = &table, .rows = rows, .objective = kOnes}, systems);
    for (std::size_t g = 0; g < rows.size(); ++g) {
      const float* of_group = systems.data() + g * layout.floats();
      for (std::size_t k = 0; k < sum.size(); ++k) sum[k] += static_cast<double>(of_group[k]);
    }
  }
  std::vector<float> gram(sum.size());
  std::ranges::transform(sum, gram.begin(), [](double value) { return static_cast<float>(value); });
  return gram;
}

void PackedGram::sum_on_device(const Buffer& table, std::span<float> gram) const {
  constexpr std::size_t kFloatsAtATime = std::size_t{1} << 20U;
  Device& device = *device_of(backend_);
  const std::size_t floats = SystemLayout{rank_, false}.floats();
  const auto most = static_cast<RowIndex>(std::min<std::size_t>(kFloatsAtATime / floats + 1, groups_.rows));
  const auto systems = device.allocate(most * floats, "Gram matrices");
  device.add_in_order(nullptr, 0, 0, gram, false);
  for (RowIndex begin = 0; begin < groups_.rows; begin += most) {
    const RowRange rows{begin, std::min(groups_.rows, begin + most)};
    device.sum_systems_into({ratings_.get(), &table, rows, kOnes}, systems->floats().data());
    device.add_in_order(systems->floats().data(), floats, rows.size(), gram, true);
  }
}

void PackedGram::measure(const Buffer& table, std::span<float> gram) {
  Device& device = *device_of(backend_);
  if (measured_ == nullptr) measured_ = device.allocate(gram.size(), "Gram matrices");
  sum_on_device(table, measured_->floats());
  device.begin_download(measured_->floats().data(), gram);
}

double inner_product(std::span<const float> a, std::span<const float> b, std::uint32_t rank) {
  double sum = 0.0;
  std::size_t k = 0;
  for (std::uint32_t i = 0; i < rank; ++i) {
    for (std::uint32_t j = i; j < rank; ++j, ++k) {
      sum += (i == j ? 1.0 : 2.0) * static_cast<double>(a[k]) * static_cast<double>(b[k]);
    }
  }
  return sum;
}

}  // namespace concerto
