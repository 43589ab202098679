// The arrays of arguments and variables that exec takes.
#pragma once

#include <string>
#include <vector>

namespace concerto {

/// Returns pointers into `texts`, and a null pointer. Call this before fork, because the child must not allocate.
[[nodiscard]] inline std::vector<char*> exec_pointers(std::vector<std::string>& texts) {
  std::vector<char*> result;
  result.reserve(texts.size() + 1);
  for (std::string& text : texts) result.push_back(text.data());
  result.push_back(nullptr);
  return result;
}

}  // namespace concerto
