// Exports the state of a run as Prometheus metrics. docs/monitoring.md lists them.
#pragma once

#include "http/prometheus_text.hpp"
#include "monitor/job_history.hpp"

namespace concerto::monitor {

/// Adds the metrics to `text`, omitting values that are not known yet. `now` is in seconds since 1970.
void write_metrics(const JobState& state, double now, serve::PrometheusText& text);

}  // namespace concerto::monitor
