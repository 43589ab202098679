// What `train` ends with, for people: all of it, or one line.
#pragma once

#include "concerto/config/config.hpp"

#include "app/output/report.hpp"
#include "app/process/log.hpp"

namespace concerto {

/// Ends with a command to try next or, if the model was not published, with the reason. With --quiet it is one line.
void print_summary(const Config& config, const TrainReport& report, Console& console);

}  // namespace concerto
