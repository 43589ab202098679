// Labels are paths of the service and names of versions, neither of which needs escaping.
#include "serve/metrics.hpp"

#include <algorithm>

#include <fmt/format.h>

namespace concerto::serve {

void ServerMetrics::count(std::string_view path, unsigned status, double seconds) {
  const std::scoped_lock lock(mutex_);
  ++requests_[{path, status}];
  Durations& durations = durations_[path];
  ++durations.counts[std::ranges::lower_bound(kBounds, seconds) - kBounds.begin()];
  durations.sum += seconds;
}

std::string ServerMetrics::text(const SourceStatus& source, std::size_t in_flight) const {
  std::string text;
  const auto family = [&](std::string_view name, std::string_view type, std::string_view help) {
    text += fmt::format("# HELP concerto_{0} {2}\n# TYPE concerto_{0} {1}\n", name, type, help);
  };
  const auto single = [&](std::string_view name, std::string_view help, std::uint64_t value) {
    family(name, name.ends_with("_total") ? "counter" : "gauge", help);
    text += fmt::format("concerto_{} {}\n", name, value);
  };
  const std::scoped_lock lock(mutex_);
  family("requests_total", "counter", "Number of HTTP requests, by path and status code.");
  for (const auto& [key, count] : requests_) {
    text += fmt::format("concerto_requests_total{{path=\"{}\",code=\"{}\"}} {}\n", key.first, key.second, count);
  }
  family("request_duration_seconds", "histogram",
         "Time from receiving a complete request until its response is ready, in seconds.");
  for (const auto& [path, durations] : durations_) {
    std::uint64_t count = 0;
    for (std::size_t k = 0; k < durations.counts.size(); ++k) {
      count += durations.counts[k];
      text += fmt::format("concerto_request_duration_seconds_bucket{{path=\"{}\",le=\"{}\"}} {}\n", path,
                          k < kBounds.size() ? fmt::format("{}", kBounds[k]) : "+Inf", count);
    }
    text += fmt::format("concerto_request_duration_seconds_sum{{path=\"{}\"}} {}\n", path, durations.sum);
    text += fmt::format("concerto_request_duration_seconds_count{{path=\"{}\"}} {}\n", path, count);
  }
  single("requests_in_flight", "Number of requests that are queued or in progress.", in_flight);
  family("version_info", "gauge", "Model version that is served at the consistency level eventual.");
  if (!source.version.empty()) text += fmt::format("concerto_version_info{{version=\"{}\"}} 1\n", source.version);
  single("source_up",
         "1 if the latest model, or every worker that owns item factors of the job, can be read; otherwise 0.",
         source.trouble.empty() ? 1 : 0);
  single("loads_total", "Number of models loaded, or of chunks of item factors fetched from a job.", source.loads);
  single("load_failures_total", "Number of failed attempts to load a model or to refresh the item factors of a job.",
         source.failed_loads);
  single("cache_hits_total", "Number of factor rows found in the cache.", source.cache_hits);
  single("cache_misses_total", "Number of factor rows read from a file or fetched from a worker.", source.cache_misses);
  return text;
}

}  // namespace concerto::serve
