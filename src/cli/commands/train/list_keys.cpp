// `concerto train --list-keys`: every configuration key with its values, default and description.
#include <fmt/format.h>

#include "cli/commands/commands.hpp"
#include "cli/output/wrapping.hpp"
#include "config/key_reference.hpp"

namespace concerto {

void run_list_keys(Console& console) {
  constexpr std::size_t kWidth = 96;
  for (const config::KeyDescription& key : config::describe_keys()) {
    console.out << fmt::format("{} ({})\n    {}\n\n", key.name, key.values, wrap_text(key.help, kWidth, "\n    "));
  }
}

}  // namespace concerto
