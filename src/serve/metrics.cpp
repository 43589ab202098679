// Implements `ServerMetrics`, and defines the names and help texts of the server's Prometheus metrics.
#include "serve/metrics.hpp"

#include <algorithm>
#include <ctime>

#include <fmt/format.h>

namespace concerto::serve {

void ServerMetrics::record_request(std::string_view path, unsigned status, double seconds) {
  const std::scoped_lock lock(mutex_);
  ++requests_[{path, status}];
  Durations& durations = durations_[path];
  ++durations.counts[std::ranges::lower_bound(kBucketBounds, seconds) - kBucketBounds.begin()];
  durations.sum += seconds;
}

void ServerMetrics::record_lists(std::size_t lists, std::size_t fallbacks) {
  const std::scoped_lock lock(mutex_);
  lists_ += lists;
  fallbacks_ += fallbacks;
}

void ServerMetrics::write(PrometheusText& text, const SourceStatus& source, std::size_t in_flight,
                          bool is_ready) const {
  const std::scoped_lock lock(mutex_);
  text.family("requests_total", "Number of HTTP requests, by path and status code.");
  for (const auto& [key, count] : requests_)
    text.add(count, {{"path", key.first}, {"code", std::to_string(key.second)}});
  text.family("request_duration_seconds",
              "Time from receiving a complete request until its response is ready, in seconds.", "histogram");
  for (const auto& [path, durations] : durations_) {
    std::uint64_t count = 0;
    for (std::size_t k = 0; k < durations.counts.size(); ++k) {
      count += durations.counts[k];
      text.add(count, {{"path", path}, {"le", k < kBucketBounds.size() ? fmt::format("{}", kBucketBounds[k]) : "+Inf"}},
               "_bucket");
    }
    text.add(durations.sum, {{"path", path}}, "_sum");
    text.add(count, {{"path", path}}, "_count");
  }
  text.family("requests_in_flight", "Number of requests that are queued or in progress.").add(in_flight);
  text.family("ready", "1 if /readyz reports that the server is ready; otherwise 0.").add(is_ready);
  text.family("recommendations_total", "Number of recommendation lists returned.").add(lists_);
  text.family("fallbacks_total", "Number of those lists that consist of popular items.").add(fallbacks_);
  text.family("version_info", "Model version that is served at the consistency level eventual, or live for a job.");
  if (!source.version.empty()) text.add(1, {{"version", source.epoch ? "live" : source.version}});
  if (source.epoch)
    text.family("served_epoch", "Epoch of the job's oldest item factors in this server.").add(*source.epoch);
  if (source.trained_at) {
    text.family("model_age_seconds", "Time since the served model was trained.")
        .add(std::time(nullptr) - *source.trained_at);
  }
  text.family("search_overlap", "Fraction of the exact lists of sampled users that the search finds.")
      .add(source.overlap);
  text.family("source_up",
              "1 if the latest model, or every worker that owns item factors of the job, can be read; otherwise 0.")
      .add(source.error.empty());
  text.family("loads_total", "Number of models loaded, or of chunks of item factors fetched from a job.")
      .add(source.loads);
  text.family("load_failures_total",
              "Number of failed attempts to load a model or to refresh the item factors of a job.")
      .add(source.failed_loads);
  text.family("cache_hits_total", "Number of factor rows found in the cache.").add(source.cache_hits);
  text.family("cache_misses_total", "Number of factor rows read from a file or fetched from a worker.")
      .add(source.cache_misses);
}

}  // namespace concerto::serve
