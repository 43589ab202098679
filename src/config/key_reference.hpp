// Describes all configuration keys, for `concerto train --list-keys` and for the reference in the manual.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace concerto::config {

struct KeyDescription {
  std::string_view name;
  std::string values;  ///< The type, range and any fixed default, such as "integer from 1 to 65536; default 64".
  std::string_view help;
};

[[nodiscard]] std::vector<KeyDescription> describe_keys();

}  // namespace concerto::config
