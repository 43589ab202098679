// Copies anchors and their samples between the host and the device.
#include "softmax/negatives.hpp"

#include <algorithm>
#include <bit>
#include <vector>

namespace concerto::cuda {

NegativesBuffer::NegativesBuffer(MemoryPool& pool, std::uint32_t count, const TableShape& fixed_shape,
                                 std::uint32_t longest)
    : anchor_count(count),
      fixed(fixed_shape),
      capacity(sample_capacity(longest)),
      anchors(pool, std::size_t{count} * FactorTable::padded(fixed.rank), kNegativesName),
      lengths(pool, count, kNegativesName),
      rows(pool, std::bit_ceil(std::size_t{count} * capacity), kNegativesName),
      weights(pool, rows.size(), kNegativesName) {
  CONCERTO_CHECK(count > 0, "negatives need an anchor");
}

std::unique_ptr<Buffer> CudaBackend::load_negatives(NegativeSamples samples) {
  const CompressedRows lists = samples.lists.view();
  CONCERTO_CHECK(lists.rows > 0 && lists.rows == samples.anchors.rows(), "each anchor needs a sample");
  std::vector<std::uint32_t> lengths(lists.rows);
  for (RowIndex a = 0; a < lists.rows; ++a) lengths[a] = static_cast<std::uint32_t>(lists.count(a));
  auto negatives = std::make_unique<NegativesBuffer>(
      pool_, lists.rows, TableShape{lists.column_count, samples.anchors.rank(), false}, std::ranges::max(lengths));
  std::vector<RowIndex> rows(std::size_t{lists.rows} * negatives->capacity);
  std::vector<float> weights(rows.size());
  for (RowIndex a = 0; a < lists.rows; ++a) {
    for (std::size_t j = 0; j < lengths[a]; ++j) {
      rows[std::size_t{a} * negatives->capacity + j] = lists.columns[lists.offsets[a] + j];
      weights[std::size_t{a} * negatives->capacity + j] = lists.value(lists.offsets[a] + j);
    }
  }
  uploads_.copy(stream_, negatives->anchors.data(), samples.anchors.data(), negatives->anchors.bytes());
  uploads_.copy(stream_, negatives->lengths.data(), lengths.data(), negatives->lengths.bytes());
  uploads_.copy(stream_, negatives->rows.data(), rows.data(), rows.size() * sizeof(RowIndex));
  uploads_.copy(stream_, negatives->weights.data(), weights.data(), weights.size() * sizeof(float));
  return negatives;
}

NegativeSamples CudaBackend::read_negatives(const Buffer& buffer) const {
  const auto& negatives = buffer_as<NegativesBuffer>(&buffer);
  NegativeSamples samples{FactorTable({negatives.anchor_count, negatives.fixed.rank, false}),
                          {negatives.anchor_count, negatives.fixed.rows, {0}, {}, {}}};
  std::vector<std::uint32_t> lengths(negatives.anchor_count);
  std::vector<RowIndex> rows(lengths.size() * negatives.capacity);
  std::vector<float> weights(rows.size());
  copy_to_host(stream_, samples.anchors.data(), negatives.anchors.data(), negatives.anchors.bytes());
  copy_to_host(stream_, lengths.data(), negatives.lengths.data(), negatives.lengths.bytes());
  copy_to_host(stream_, rows.data(), negatives.rows.data(), rows.size() * sizeof(RowIndex));
  copy_to_host(stream_, weights.data(), negatives.weights.data(), weights.size() * sizeof(float));
  for (std::size_t a = 0; a < lengths.size(); ++a) {
    for (std::size_t j = a * negatives.capacity; j < a * negatives.capacity + lengths[a]; ++j) {
      samples.lists.columns.push_back(rows[j]);
      samples.lists.values.push_back(weights[j]);
    }
    samples.lists.offsets.push_back(samples.lists.columns.size());
  }
  return samples;
}

}  // namespace concerto::cuda
