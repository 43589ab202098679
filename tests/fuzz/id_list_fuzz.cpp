// Feeds arbitrary bytes to the reader of id lists, and to the conversion of a column of times. Each ends with a
// consistent result or with an Error.
#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <functional>
#include <string>
#include <string_view>

#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "data/lists/id_list.hpp"
#include "table/reader.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using concerto::IdMap;
  static const std::filesystem::path path =
      std::filesystem::temp_directory_path() / ("concerto_id_list_fuzzer_" + std::to_string(::getpid()));
  static const std::array maps = {IdMap::integers({1, 2, 10, 502}, 1, 0), IdMap::labels({"1", "a", "a b", "id"}, 1, 0)};
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  std::ofstream(path, std::ios::binary | std::ios::trunc) << text;
  for (const IdMap& known : maps) {
    try {
      const concerto::IdList list =
          concerto::data::read_id_list(path, known, size % 2 == 0 ? concerto::Side::kUsers : concerto::Side::kItems)
              .list;
      CONCERTO_CHECK(std::ranges::adjacent_find(list.rows, std::greater_equal()) == list.rows.end(),
                     "rows do not ascend");
      CONCERTO_CHECK(list.rows.empty() || list.rows.back() < known.size(), "a row is out of range");
      CONCERTO_CHECK(list.match.unknown <= list.match.ids, "more ids are unknown than were read");
    } catch (const concerto::Error& error) {
      CONCERTO_CHECK(error.code() != concerto::ErrorCode::kIo, "a readable file was not read");
    }
  }
  try {
    const std::array<std::string_view, 2> times = {text, "2024-01-31"};
    CONCERTO_CHECK(concerto::read_times(std::span<const std::string_view>(times), "times").size() == 2,
                   "a time is missing");
  } catch (const concerto::Error& error) {
    CONCERTO_CHECK(error.code() == concerto::ErrorCode::kBadInput, "an unreadable time is bad input");
  }
  std::filesystem::remove(path);
  return 0;
}
