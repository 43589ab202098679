// The HTML report of a hyperparameter search. It is one self-contained file that shows every trial and which settings
// mattered.
#pragma once

#include <string>
#include <string_view>

#include "run/tune/search.hpp"

namespace concerto::tune {

/// What the report says about the search, apart from its trials.
struct SearchSummary {
  std::string title;  ///< The path of the configuration file, or else of the training data.
  std::string data;   ///< A description of the training data and its size.
  std::string metric;
  bool higher_is_better = true;
  std::string result;                                           ///< The path of the file with the best settings.
  std::vector<std::pair<std::string, std::string>> settings{};  ///< The best settings, as written to that file.
  double seconds = 0.0;
};

/// Returns the HTML of the report. File names and settings are escaped, so they cannot inject markup.
[[nodiscard]] std::string render_search_page(const Space& space, const Outcome& outcome, const SearchSummary& facts);

/// Returns the HTML template, in which "{{data}}" marks the place for the JSON data.
/// Returns the page without data. cmake/embed.cmake generates the definition.
[[nodiscard]] std::string_view page_skeleton();

}  // namespace concerto::tune
