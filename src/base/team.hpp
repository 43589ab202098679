// A `Team` is the group of workers (its members) that prepare one data set together. A single process is a team of one,
// so there is only one code path.
//
// All workers must make the same calls in the same order, from one thread at a time.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <numeric>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/codec/record.hpp"
#include "base/system/large_array.hpp"

namespace concerto::data {

/// A message between workers. They all run the same build, so they read it with `RecordDecoder::read_trusted`.
using Message = std::vector<std::byte>;

/// Selects one of `count` consecutive, nearly equal parts of a range.
struct Share {
  std::size_t index = 0;
  std::size_t count = 1;

  [[nodiscard]] std::uint64_t begin(std::uint64_t total) const noexcept {
    return total / count * index + std::min<std::uint64_t>(index, total % count);
  }
  [[nodiscard]] std::uint64_t end(std::uint64_t total) const noexcept { return Share{index + 1, count}.begin(total); }
};

class Team {
 public:
  /// A blocking `Communicator::all_to_all`, which throws if a worker is lost.
  using AllToAll = std::function<void(std::span<const std::byte> given, std::span<std::byte> received,
                                      std::span<const std::size_t> sizes)>;

  Team() = default;
  Team(Share share, AllToAll all_to_all) : share_(share), all_to_all_(std::move(all_to_all)) {}

  [[nodiscard]] Share share() const noexcept { return share_; }
  [[nodiscard]] std::size_t index() const noexcept { return share_.index; }
  [[nodiscard]] std::size_t size() const noexcept { return share_.count; }

  /// Runs `work` and propagates errors between the workers. If `work` throws on some workers, the others abort it at
  /// their next exchange of messages. All workers then throw the error of the first worker that failed. Code inside
  /// `work` may catch an error only if that code exchanges no messages.
  void run_together(const std::function<void()>& work) const;

  /// Sends `messages[k]` to worker k, and returns the message received from each worker.
  [[nodiscard]] std::vector<Message> exchange(std::vector<Message> messages) const;
  /// Sends consecutive ranges of `given` without copying them: `counts[k]` elements to worker k. Replaces `received`
  /// with the ranges from all workers, in the memory that it has if that suffices, and returns their counts.
  template <class T>
  std::vector<std::uint32_t> exchange_ranges(const std::vector<T>& given, const std::vector<std::uint32_t>& counts,
                                             std::vector<T>& received) const {
    std::vector<std::size_t> sizes;
    std::vector<std::uint32_t> incoming;
    for (const std::vector<std::uint32_t>& of_member : gather(counts)) {
      for (const std::uint32_t count : of_member) sizes.push_back(count * sizeof(T));
      incoming.push_back(of_member[index()]);
    }
    const std::size_t total = std::reduce(incoming.begin(), incoming.end(), std::size_t{0});
    if (total > received.capacity()) reserve_large(received = std::vector<T>(), total);
    received.resize(total);
    all_to_all_(std::as_bytes(std::span(given)), std::as_writable_bytes(std::span(received)), sizes);
    return incoming;
  }

  /// Returns the `own` of every worker, in worker order. `T` may be a plain value, a string or a vector.
  template <class T>
  [[nodiscard]] std::vector<T> gather(const T& own) const {
    Message message;
    append_fields(message, own);
    const std::vector<Message> messages = exchange(std::vector(size(), message));
    std::vector<T> all(size());
    for (std::size_t member = 0; member < size(); ++member) RecordDecoder(messages[member]).read_trusted(all[member]);
    return all;
  }
  /// Draws `value_at(k)` on each worker for every `stride`-th k below `count`, and returns the values of all workers in
  /// ascending order.
  [[nodiscard]] auto gather_sorted_sample(std::uint64_t count, std::uint64_t stride, const auto& value_at) const {
    Message drawn;
    for (std::uint64_t k = 0; k < count; k += stride) append_fields(drawn, value_at(k));
    std::vector<decltype(value_at(0))> sample;
    for (const Message& message : gather(drawn)) {
      for (RecordDecoder reader(message); !reader.is_at_end();) reader.read_trusted(sample.emplace_back());
    }
    std::ranges::sort(sample);
    return sample;
  }
  /// Returns the value of the first worker that has one.
  template <class T>
  [[nodiscard]] std::optional<T> first_present(const std::optional<T>& own) const {
    for (const std::optional<T>& value : gather(own)) {
      if (value) return value;
    }
    return std::nullopt;
  }
  [[nodiscard]] std::uint64_t sum(std::uint64_t own) const;
  /// Replaces each counter with its sum over all workers. This costs as much as one `sum`.
  void add_up(std::initializer_list<std::uint64_t*> counters) const;
  /// Returns the sum of `own` over the workers that precede this one.
  [[nodiscard]] std::uint64_t sum_before(std::uint64_t own) const;
  [[nodiscard]] bool any(bool own) const { return sum(own ? 1 : 0) > 0; }
  /// Returns whether all workers pass the same value.
  [[nodiscard]] bool agree(std::uint64_t own) const {
    return std::ranges::count(gather(own), own) == static_cast<std::ptrdiff_t>(size());
  }
  template <class T>
  [[nodiscard]] T min(T own) const {
    return std::ranges::min(gather(own));
  }
  template <class T>
  [[nodiscard]] T max(T own) const {
    return std::ranges::max(gather(own));
  }

  /// Combines the arrays of all workers element by element, in place (an all-reduce). Each worker sends about twice its
  /// array, regardless of the number of workers.
  template <class T, class Combine = std::plus<>>
  void reduce(std::span<T> values, Combine combine = {}) const {
    constexpr std::size_t kWindow = std::size_t{1} << 16U;
    for (std::size_t first = 0; size() > 1 && first < values.size(); first += kWindow) {
      const std::span<T> window = values.subspan(first, std::min(kWindow, values.size() - first));
      std::vector<Message> slices(size());
      for (Share to{0, size()}; to.index < size(); ++to.index)
        append_fields(slices[to.index], window.first(to.end(window.size())).subspan(to.begin(window.size())));
      std::vector<T> own;
      std::vector<T> more;
      for (const Message& slice : exchange(std::move(slices))) {
        RecordDecoder(slice).read_trusted(own.empty() ? own : more);
        std::ranges::transform(own, more, own.begin(), combine);
      }
      auto next = window.begin();
      for (const std::vector<T>& slice : gather(own)) next = std::ranges::copy(slice, next).out;
    }
  }

 private:
  [[nodiscard]] std::vector<Message> exchange(std::vector<Message> messages, bool has_failed) const;

  Share share_;
  AllToAll all_to_all_ = [](auto given, auto received, auto /*sizes*/) { std::ranges::copy(given, received.begin()); };
};

}  // namespace concerto::data
