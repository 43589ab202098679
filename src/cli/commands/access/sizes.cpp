// Parses byte sizes with decimal and binary units.
#include "cli/commands/access/sizes.hpp"

#include <array>
#include <charconv>
#include <string_view>
#include <utility>

#include "table/text/text_fields.hpp"

namespace concerto {

std::optional<std::uint64_t> parse_byte_size(const std::string& text) {
  constexpr std::array<std::pair<std::string_view, double>, 10> kSizeUnits = {{{"", 1.0},
                                                                               {"b", 1.0},
                                                                               {"kb", 1e3},
                                                                               {"mb", 1e6},
                                                                               {"gb", 1e9},
                                                                               {"tb", 1e12},
                                                                               {"kib", 0x1p10},
                                                                               {"mib", 0x1p20},
                                                                               {"gib", 0x1p30},
                                                                               {"tib", 0x1p40}}};
  double count = 0.0;
  const char* const end = text.data() + text.size();
  std::string unit(std::from_chars(text.data(), end, count, std::chars_format::fixed).ptr, end);
  std::erase(unit, ' ');
  unit = data::in_lower_case(unit);
  for (const auto& [name, bytes] : kSizeUnits) {
    if (name == unit && count * bytes >= 1.0 && count * bytes < 0x1p62)
      return static_cast<std::uint64_t>(count * bytes);
  }
  return std::nullopt;
}

}  // namespace concerto
