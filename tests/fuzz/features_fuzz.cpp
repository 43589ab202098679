// Feeds arbitrary bytes to the reader and the encoder of feature files, and to the reader of a stored map. Each ends
// with a consistent result or with an Error.
#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <numeric>
#include <string>
#include <string_view>
#include <vector>

#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "model/feature_map.hpp"

namespace concerto {
namespace {

void check_encoded(const FeatureTable& table, const FeatureEncoding& encoding) {
  std::vector<RowIndex> rows(table.ids.size());
  std::iota(rows.begin(), rows.end(), 0);
  const CompressedMatrix encoded = encode_rows(table, encoding, rows);
  CONCERTO_CHECK(std::ranges::all_of(encoded.columns, [&](RowIndex feature) { return feature < encoding.features(); }),
                 "a feature is out of range");
  CONCERTO_CHECK(std::ranges::all_of(encoded.values, [](float value) { return std::isfinite(value); }),
                 "a value is not finite");
}

void read_as_features(const std::filesystem::path& path) {
  static const IdMap known = IdMap::labels({"1", "2", "a", "b"}, 1, 0);
  FeatureTable table = read_feature_table(path, {Side::kItems, &known});
  FeatureTable again = table;
  std::vector<bool> is_trained(table.ids.size(), true);
  if (is_trained.size() > 2) is_trained.back() = false;
  const FeatureEncoding encoding = learn_encoding(table, is_trained, {}, true);
  check_encoded(table, encoding);
  match_columns(again, encoding, Log());
  check_encoded(again, encoding);
}

}  // namespace
}  // namespace concerto

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static const std::filesystem::path path =
      std::filesystem::temp_directory_path() / ("concerto_features_fuzzer_" + std::to_string(::getpid()));
  std::ofstream(path, std::ios::binary | std::ios::trunc)
      << std::string_view(reinterpret_cast<const char*>(data), size);
  try {
    concerto::read_as_features(path);
  } catch (const concerto::Error&) {  // NOLINT(bugprone-empty-catch): rejecting the file is a valid result
  }
  try {
    (void)concerto::model::read_feature_image(std::as_bytes(std::span(data, size)), {4, 2, false}, "image");
  } catch (const concerto::Error& error) {
    CONCERTO_CHECK(error.code() == concerto::ErrorCode::kCorrupt || error.code() == concerto::ErrorCode::kUnsupported,
                   "a damaged map is corrupt");
  }
  try {
    const auto rows = concerto::model::read_row_features(std::as_bytes(std::span(data, size)), 2, 4, "rows");
    for (const concerto::RowIndex feature : rows.view().row_columns(1)) CONCERTO_CHECK(feature < 4, "out of range");
  } catch (const concerto::Error& error) {
    CONCERTO_CHECK(error.code() == concerto::ErrorCode::kCorrupt, "damaged features are corrupt");
  }
  std::filesystem::remove(path);
  return 0;
}
