// Evaluates the model on a test set that stays on the device. Each warp of a fixed grid accumulates its own sums, and
// the host adds them in order.
#include "compute/device_ranking.hpp"
#include "core/score_row.cuh"
#include "core/search.cuh"
#include "core/shadow.hpp"
#include "data/held_out.hpp"
#include "device/launch.cuh"
#include "top_k/top_k.hpp"

namespace concerto::cuda {
namespace {

constexpr const char* kTestSet = "the test set";

struct TestSetBuffer final : Buffer {
  [[nodiscard]] std::uint64_t bytes() const noexcept override { return known->bytes() + unknown.bytes(); }

  std::unique_ptr<Buffer> known;
  DeviceArray<UnknownEntry> unknown;
};

LaunchShape warp_grid_for(std::size_t threads) {
  return {.grid_x = std::min(blocks_for(threads, 32), 512U)};
}

/// Reserves two sums per warp in device memory. `Device::finish` later adds them to `totals`.
double* reserve_warp_sums(KernelResults& results, const LaunchShape& shape, std::array<double, 2>& totals) {
  return results.reserve<double>(2 * std::size_t{shape.grid_x}, [&totals](std::span<const double> sums) {
    for (std::size_t k = 0; k < sums.size(); ++k) totals[k % 2] += sums[k];
  });
}

__device__ void add_warp_sums(const double (&own)[2], double* pairs) {
  const double first = warp_sum(own[0]);
  const double second = warp_sum(own[1]);
  if (threadIdx.x < 2) pairs[2 * blockIdx.x + threadIdx.x] += threadIdx.x == 0 ? first : second;
}

/// Accumulates the errors of interactions with an unknown user or item. They are predicted by the mean plus the bias of
/// the known side.
__global__ void score_unknown(const UnknownEntry* entries, std::uint64_t count, const float* user_biases,
                              const float* item_biases, double mean, ErrorMeasure measure, double* pairs) {
  double sums[2] = {};
  for (std::uint64_t k = blockIdx.x * 32 + threadIdx.x; k < count; k += std::uint64_t{gridDim.x} * 32) {
    double score = mean;
    if (entries[k].user != kNoRow && user_biases != nullptr) score += user_biases[entries[k].user];
    if (entries[k].item != kNoRow && item_biases != nullptr) score += item_biases[entries[k].item];
    measure.add(entries[k].value, score, sums);
  }
  add_warp_sums(sums, pairs);
}

/// The kernel arguments for one metric over a batch of top-N lists. The per-user arrays begin at the batch's first
/// user.
struct ListArguments {
  const EntryIndex* offsets;  ///< The CSR row offsets of the test set.
  const RowIndex* columns;
  const RowIndex* users;
  std::uint32_t user_count;
  const RowIndex* lists;
  std::uint32_t length;
  std::uint32_t depth;
  ListMetric::Count count;
  const double* place_divisors;
  const double* user_divisors;
  double* pairs;
  std::uint32_t* seen;  ///< One bit per item, set if the item is in a list. Null unless the metric is coverage.
};

__global__ void measure_lists(ListArguments a) {
  double sums[2] = {};
  for (std::uint64_t k = blockIdx.x * 32 + threadIdx.x; k < a.user_count; k += std::uint64_t{gridDim.x} * 32) {
    const EntryIndex begin = a.offsets[a.users[k]];
    const EntryIndex end = a.offsets[a.users[k] + 1];
    const RowIndex* const list = a.lists + k * a.length;
    double value = 0.0;
    std::uint32_t hits = 0;
    for (std::uint32_t place = 0; place < a.depth && list[place] != kNoRow; ++place) {
      if (a.seen != nullptr) {
        atomicOr(a.seen + list[place] / 32, 1U << list[place] % 32);
        continue;
      }
      const EntryIndex found = lower_bound_column(a.columns, begin, end, list[place]);
      if (found == end || a.columns[found] != list[place]) continue;
      value += (a.count == ListMetric::Count::kHitsSoFar ? ++hits : 1U) / a.place_divisors[place];
      if (a.count == ListMetric::Count::kFirstOnly) break;
    }
    value /= a.user_divisors[k];
    sums[0] += value;
    sums[1] += value * value;
  }
  add_warp_sums(sums, a.pairs);
}

class CudaRanking final : public DeviceRanking {
 public:
  CudaRanking(CudaBackend& backend, const RatingsBuffer& known, const RankingTask& task, const PlaceOrder& order)
      : backend_(backend),
        known_(known),
        host_users_(task.users),
        length_(task.length),
        users_(upload_array(task.users)),
        places_(upload_array(order.places)),
        rows_by_place_(upload_array(order.rows)) {
    for (const ListMetric& metric : task.metrics)
      metrics_.push_back({metric.count, upload_array(metric.place_divisors), upload_array(metric.user_divisors)});
  }

  void measure(const Buffer& users, const Buffer& items, const Buffer* exclude, RowRange positions,
               std::span<ListTotals* const> totals) override {
    const LaunchShape shape = warp_grid_for(positions.size());
    std::vector<std::pair<double*, std::uint32_t*>> outputs;
    for (ListTotals* total : totals)
      outputs.emplace_back(reserve_warp_sums(backend_.results(), shape, total->sums), reserve_seen_bits(total->seen));
    ResidentQuery resident{users_.data() + positions.begin, places_.data(), rows_by_place_.data()};
    if (exclude != nullptr) {
      resident.exclude_offsets = buffer_as<RatingsBuffer>(exclude).offsets.data();
      resident.excluded = buffer_as<RatingsBuffer>(exclude).columns.data();
    }
    const TopKQuery query{&users, std::span(host_users_).subspan(positions.begin, positions.size()), &items, nullptr,
                          length_};
    backend_.rank_resident(query, resident, [&](RowRange piece, const RowIndex* lists) {
      const RowIndex first = positions.begin + piece.begin;
      for (std::size_t m = 0; m < metrics_.size(); ++m) {
        const MetricDivisors& metric = metrics_[m];
        launch(backend_.stream(), "measure_lists", measure_lists, shape,
               ListArguments{known_.offsets.data(), known_.columns.data(), users_.data() + first, piece.size(), lists,
                             length_, static_cast<std::uint32_t>(metric.place_divisors.size()), metric.count,
                             metric.place_divisors.data(), metric.user_divisors.data() + first, outputs[m].first,
                             outputs[m].second});
      }
    });
  }

 private:
  struct MetricDivisors {
    ListMetric::Count count;
    DeviceArray<double> place_divisors;
    DeviceArray<double> user_divisors;
  };

  template <class T>
  [[nodiscard]] DeviceArray<T> upload_array(const std::vector<T>& values) const {
    return {backend_.pool(), backend_.stream(), values, kTestSet};
  }

  [[nodiscard]] std::uint32_t* reserve_seen_bits(std::vector<bool>& seen) const {
    if (seen.empty()) return nullptr;
    return backend_.results().reserve<std::uint32_t>(
        blocks_for(seen.size(), 32), [&seen](std::span<const std::uint32_t> words) {
          for (std::size_t item = 0; item < seen.size(); ++item)
            seen[item] = seen[item] || (words[item / 32] >> item % 32 & 1U) != 0;
        });
  }

  CudaBackend& backend_;
  const RatingsBuffer& known_;
  std::vector<RowIndex> host_users_;
  std::uint32_t length_;
  DeviceArray<RowIndex> users_;
  DeviceArray<RowIndex> places_;
  DeviceArray<RowIndex> rows_by_place_;
  std::vector<MetricDivisors> metrics_;
};

}  // namespace

std::unique_ptr<Buffer> CudaBackend::load_test_set(const HeldOut& part) {
  auto buffer = std::make_unique<TestSetBuffer>();
  buffer->known = load_ratings(part.known.view());
  buffer->unknown = DeviceArray<UnknownEntry>(pool_, stream_, part.unknown, kTestSet);
  return buffer;
}

ErrorSums CudaBackend::test_errors(const Buffer& test_set, const Buffer& users, const Buffer& items, double mean,
                                   float low, float high) {
  const auto& test = buffer_as<TestSetBuffer>(&test_set);
  const auto& x = buffer_as<TableBuffer>(&users);
  const auto& y = buffer_as<TableBuffer>(&items);
  const ErrorMeasure measure{low, high};
  std::array<double, 2> totals{};
  measure_errors(buffer_as<RatingsBuffer>(test.known.get()), x, y, mean, measure, totals);
  if (!test.unknown.empty()) {
    const LaunchShape shape = warp_grid_for(test.unknown.size());
    launch(stream_, "score_unknown", score_unknown, shape, test.unknown.data(), test.unknown.size(), x.biases.data(),
           y.biases.data(), mean, measure, reserve_warp_sums(results_, shape, totals));
  }
  finish();
  return {totals[0], totals[1]};
}

std::unique_ptr<DeviceRanking> CudaBackend::make_ranking(const Buffer& test_set, const RankingTask& task,
                                                         std::span<const RowIndex> tie_order) {
  const auto& known = buffer_as<RatingsBuffer>(buffer_as<TestSetBuffer>(&test_set).known.get());
  return std::make_unique<CudaRanking>(*this, known, task, place_order(tie_order));
}

}  // namespace concerto::cuda
