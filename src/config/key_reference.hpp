// The list of all configuration keys that `concerto train --list-keys` prints, and the manual's reference is made from.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace concerto::config {

struct KeyDescription {
  std::string_view name;
  std::string values;  ///< the type, the range and any fixed default: "integer from 1 to 65536; default 64"
  std::string_view help;
};

[[nodiscard]] std::vector<KeyDescription> describe_keys();

}  // namespace concerto::config
