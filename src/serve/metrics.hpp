// Collects the request statistics of a server and writes them in the Prometheus text format.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

#include "http/prometheus_text.hpp"
#include "serve/sources/source.hpp"

namespace concerto::serve {

/// The request counters and latency histograms of a server. Thread-safe.
class ServerMetrics {
 public:
  /// Records a finished request. `path` must come from a small fixed set of strings that outlive this object.
  void record_request(std::string_view path, unsigned status, double seconds);
  void record_lists(std::size_t lists, std::size_t fallbacks);
  void write(PrometheusText& text, const SourceStatus& source, std::size_t in_flight, bool is_ready) const;

 private:
  static constexpr std::array kBucketBounds = {0.0005, 0.001, 0.0025, 0.005, 0.01, 0.02, 0.03,
                                               0.05,   0.1,   0.25,   0.5,   1.0,  2.5,  10.0};
  struct Durations {
    std::array<std::uint64_t, kBucketBounds.size() + 1> counts{};  ///< The requests in each bucket, not cumulative.
    double sum = 0.0;
  };

  mutable std::mutex mutex_;
  std::map<std::pair<std::string_view, unsigned>, std::uint64_t> requests_;
  std::map<std::string_view, Durations> durations_;
  std::uint64_t lists_ = 0;
  std::uint64_t fallbacks_ = 0;
};

}  // namespace concerto::serve
