// The files of the page. cmake/embed.cmake defines page_files(), from a list in the order of these members.
#pragma once

#include <string_view>

namespace concerto::bench {

struct PageFiles {
  std::string_view html;     ///< "index.html", the skeleton: the names of the others, in {{ }}, stand where they belong
  std::string_view css;      ///< "page.css"
  std::string_view text_js;  ///< "text.js": numbers and sentences
  std::string_view charts_js;    ///< "charts.js"
  std::string_view timeline_js;  ///< "timeline.js"
  std::string_view page_js;      ///< "page.js"
  std::string_view chart_js;     ///< "chart.min.js", of the package libjs-chart.js
};
[[nodiscard]] PageFiles page_files();

}  // namespace concerto::bench
