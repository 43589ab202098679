// Runs the workers of a `data::Team` as threads of the test.
#pragma once

#include <algorithm>
#include <barrier>
#include <functional>
#include <numeric>
#include <span>
#include <thread>
#include <vector>

#include "base/team.hpp"

namespace concerto::test {

struct TeamTraffic {
  std::vector<std::size_t> received;   ///< The bytes that each worker has received.
  std::vector<std::size_t> most_sent;  ///< The most bytes that each worker has sent in one exchange.
};

/// Calls `work` on `count` threads.
inline TeamTraffic run_as_team(std::size_t count, const std::function<void(const data::Team&)>& work) {
  std::barrier<> meeting(static_cast<std::ptrdiff_t>(count));
  std::vector<std::span<const std::byte>> offered(count);
  TeamTraffic traffic{std::vector<std::size_t>(count), std::vector<std::size_t>(count)};
  const auto all_to_all = [&](std::size_t own, auto given, auto received, auto sizes) {
    offered[own] = given;
    traffic.received[own] += received.size();
    traffic.most_sent[own] = std::max(traffic.most_sent[own], given.size());
    meeting.arrive_and_wait();
    auto next = received.begin();
    for (std::size_t from = 0; from < count; ++from) {
      const auto before = sizes.subspan(from * count, own);
      const auto part = offered[from].subspan(std::reduce(before.begin(), before.end()), sizes[from * count + own]);
      next = std::ranges::copy(part, next).out;
    }
    meeting.arrive_and_wait();
  };
  std::vector<std::jthread> workers;
  workers.reserve(count);
  for (std::size_t own = 0; own < count; ++own)
    workers.emplace_back(work, data::Team({own, count}, std::bind_front(all_to_all, own)));
  workers.clear();
  return traffic;
}

}  // namespace concerto::test
