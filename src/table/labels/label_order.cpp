// Implements a sample sort. Splitters from a sample divide the strings into cache-sized buckets, which are then sorted
// independently. Because ids often start alike, both steps skip the common prefix and compare the next eight characters
// as one integer.
#include "table/labels/label_order.hpp"

#include <algorithm>
#include <cstddef>
#include <span>
#include <utility>

#include "base/system/large_array.hpp"

namespace concerto::data {
namespace {

constexpr std::size_t kBucketLabels = std::size_t{1} << 12U;
constexpr std::size_t kSamplesPerBucket = 16;

[[nodiscard]] std::size_t common_prefix_length(std::string_view one, std::string_view other) noexcept {
  return static_cast<std::size_t>(std::ranges::mismatch(one, other).in1 - one.begin());
}

/// The sorted strings that separate the buckets. A string belongs to bucket k if exactly k splitters are less than or
/// equal to it.
class Splitters {
 public:
  Splitters(std::vector<std::string_view> sample, std::size_t buckets) {
    std::sort(sample.begin(), sample.end());
    for (std::size_t k = 1; k < buckets; ++k) texts_.push_back(sample[k * sample.size() / buckets]);
    if (texts_.empty()) return;
    prefix_ = texts_.front().substr(0, common_prefix_length(texts_.front(), texts_.back()));
    for (const std::string_view text : texts_) keys_.push_back(byte_order_key(text, prefix_.size()));
  }

  [[nodiscard]] std::uint32_t bucket(std::string_view text) const noexcept {
    if (!text.starts_with(prefix_)) return text < prefix_ ? 0 : static_cast<std::uint32_t>(texts_.size());
    const std::uint64_t key = byte_order_key(text, prefix_.size());
    std::size_t bucket = count_smaller_keys(key);
    if (bucket < keys_.size() && keys_[bucket] == key) {
      const auto equal = std::upper_bound(keys_.begin() + static_cast<std::ptrdiff_t>(bucket), keys_.end(), key);
      const auto last = texts_.begin() + (equal - keys_.begin());
      bucket = static_cast<std::size_t>(
          std::upper_bound(texts_.begin() + static_cast<std::ptrdiff_t>(bucket), last, text) - texts_.begin());
    }
    return static_cast<std::uint32_t>(bucket);
  }

 private:
  /// Returns the number of keys that are less than `key`, using a branchless binary search.
  [[nodiscard]] std::size_t count_smaller_keys(std::uint64_t key) const noexcept {
    const std::uint64_t* at = keys_.data();
    for (std::size_t count = keys_.size(); count > 0;) {
      const std::size_t half = (count + 1) / 2;
      at += at[half - 1] < key ? half : 0;
      count -= half;
    }
    return static_cast<std::size_t>(at - keys_.data());
  }

  std::vector<std::string_view> texts_;
  std::string_view prefix_;  // The common prefix of all `texts_`.
  std::vector<std::uint64_t> keys_;
};

[[nodiscard]] Splitters choose_splitters(const std::vector<std::vector<NumberedLabel>>& parts, std::size_t buckets) {
  std::vector<std::string_view> sample;
  if (buckets == 1) return {sample, buckets};
  for (const std::vector<NumberedLabel>& part : parts) {
    for (std::size_t k = 0; k < part.size(); k += kBucketLabels / kSamplesPerBucket) {
      sample.push_back(label_text(part[k].label));
    }
  }
  return {std::move(sample), buckets};
}

/// Calls `take(rank, label)` for the labels in ascending order, with ranks from 0.
template <class Take>
void visit_sorted(std::span<const NumberedLabel> labels, const Take& take) {
  struct KeyedLabel {
    std::uint64_t key;
    std::uint32_t position;
  };
  if (labels.empty()) return;
  const std::string_view first = label_text(labels.front().label);
  std::size_t prefix = first.size();
  constexpr std::size_t kAhead = 16;  // The strings are scattered in memory, so prefetch this far ahead.
  for (std::size_t k = 0; k < labels.size(); ++k) {
    __builtin_prefetch(labels[std::min(k + kAhead, labels.size() - 1)].label);
    prefix = common_prefix_length(first.substr(0, prefix), label_text(labels[k].label));
  }
  std::vector<KeyedLabel> order(labels.size());
  for (std::uint32_t k = 0; k < labels.size(); ++k) order[k] = {byte_order_key(label_text(labels[k].label), prefix), k};
  std::sort(order.begin(), order.end(), [&](const KeyedLabel& left, const KeyedLabel& right) {
    if (left.key != right.key) return left.key < right.key;
    return label_text(labels[left.position].label) < label_text(labels[right.position].label);
  });
  for (std::size_t rank = 0; rank < order.size(); ++rank) take(rank, labels[order[rank].position]);
}

}  // namespace

std::vector<std::string> sort_labels(std::vector<std::vector<NumberedLabel>> parts, std::vector<std::uint32_t>& ranks,
                                     ThreadPool& pool) {
  std::size_t count = 0;
  for (const std::vector<NumberedLabel>& part : parts) count += part.size();
  const std::size_t buckets = count / kBucketLabels + 1;
  const Splitters splitters = choose_splitters(parts, buckets);

  // `places[part][bucket]` first counts the part's labels in that bucket, and later holds their next write position.
  std::vector<std::vector<std::size_t>> places(parts.size());
  pool.parallel_for(parts.size(), 1, [&](std::size_t part, std::size_t, unsigned) {
    places[part].resize(buckets);
    for (NumberedLabel& one : parts[part]) {
      one.bucket = splitters.bucket(label_text(one.label));
      ++places[part][one.bucket];
    }
  });
  std::vector<std::size_t> begins(buckets + 1);
  for (std::size_t bucket = 0; bucket < buckets; ++bucket) {
    begins[bucket + 1] = begins[bucket];
    for (std::vector<std::size_t>& place : places)
      begins[bucket + 1] += std::exchange(place[bucket], begins[bucket + 1]);
  }

  std::vector<NumberedLabel> labels = large_array<NumberedLabel>(count);
  pool.parallel_for(parts.size(), 1, [&](std::size_t part, std::size_t, unsigned) {
    for (const NumberedLabel& one : parts[part]) labels[places[part][one.bucket]++] = one;
    std::vector<NumberedLabel>().swap(parts[part]);
  });

  std::vector<std::string> sorted = large_array<std::string>(count);
  pool.parallel_for(buckets, 1, [&](std::size_t bucket, std::size_t, unsigned) {
    const std::size_t begin = begins[bucket];
    const std::span<const NumberedLabel> own(labels.data() + begin, begins[bucket + 1] - begin);
    visit_sorted(own, [&](std::size_t rank, const NumberedLabel& one) {
      sorted[begin + rank] = label_text(one.label);
      ranks[one.number] = static_cast<std::uint32_t>(begin + rank);
    });
  });
  return sorted;
}

}  // namespace concerto::data
