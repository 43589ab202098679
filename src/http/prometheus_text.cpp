// Escapes label values for the Prometheus text format.
#include "http/prometheus_text.hpp"

#include <algorithm>

#include <nlohmann/json.hpp>

namespace concerto::serve {

void PrometheusText::add_label_value(std::string_view value) {
  std::string valid;
  if (std::ranges::any_of(value, [](unsigned char byte) { return byte > 127; })) {
    // Replace invalid UTF-8, because a single invalid byte makes Prometheus reject the whole scrape.
    const std::string quoted = nlohmann::json(value).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
    value = valid = nlohmann::json::parse(quoted).get<std::string>();
  }
  for (const char letter : value) {
    if (letter == '"' || letter == '\\' || letter == '\n') text_ += '\\';
    text_ += letter == '\n' ? 'n' : letter;
  }
}

}  // namespace concerto::serve
