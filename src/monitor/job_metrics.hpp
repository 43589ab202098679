// The state of a run as metrics for Prometheus. docs/monitoring.md lists them.
#pragma once

#include "http/prometheus_text.hpp"
#include "monitor/job_history.hpp"

namespace concerto::monitor {

/// `now` is in seconds since 1970. A value that is not known yet has no series.
void write_metrics(const JobState& state, double now, serve::PrometheusText& text);

}  // namespace concerto::monitor
