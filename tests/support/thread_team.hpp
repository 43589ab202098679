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

/// Calls `work` on `count` threads, and returns how many bytes each has received.
inline std::vector<std::size_t> run_as_team(std::size_t count, const std::function<void(const data::Team&)>& work) {
  std::barrier<> meeting(static_cast<std::ptrdiff_t>(count));
  std::vector<std::span<const std::byte>> offered(count);
  std::vector<std::size_t> received_bytes(count);
  const auto all_to_all = [&](std::size_t own, auto given, auto received, auto sizes) {
    offered[own] = given;
    received_bytes[own] += received.size();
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
  return received_bytes;
}

}  // namespace concerto::test
