// Writes metrics in the text format of Prometheus.
#pragma once

#include <cmath>
#include <initializer_list>
#include <iterator>
#include <string>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "http/http_message.hpp"

namespace concerto::serve {

class PrometheusText {
 public:
  using Labels = std::initializer_list<std::pair<std::string_view, std::string_view>>;

  /// Starts the metric family concerto_NAME. Without a `type`, it is a counter if the name ends in _total, and a gauge
  /// otherwise.
  PrometheusText& family(std::string_view name, std::string_view help, std::string_view type = {}) {
    name_ = name;
    if (type.empty()) type = name.ends_with("_total") ? "counter" : "gauge";
    fmt::format_to(std::back_inserter(text_), "# HELP concerto_{0} {1}\n# TYPE concerto_{0} {2}\n", name, help, type);
    return *this;
  }

  /// Adds a sample to the current family. `suffix` is appended to the name, such as "_bucket" for a histogram.
  template <class Number>
  void add(Number number, Labels labels = {}, std::string_view suffix = {}) {
    text_.append("concerto_").append(name_).append(suffix);
    char separator = '{';
    for (const auto& [name, value] : labels) {
      text_.append(1, std::exchange(separator, ',')).append(name).append("=\"");
      add_label_value(value);
      text_ += '"';
    }
    const auto value = static_cast<double>(number);
    text_.append(separator == ',' ? "} " : " ").append(std::isfinite(value) ? fmt::format("{}", value) : "NaN") += '\n';
  }

  [[nodiscard]] HttpResponse response() && {
    return {200, std::move(text_), "text/plain; version=0.0.4; charset=utf-8"};
  }

 private:
  void add_label_value(std::string_view value);

  std::string text_;
  std::string name_;
};

}  // namespace concerto::serve
