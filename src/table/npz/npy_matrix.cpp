// See npy_matrix.hpp.
#include "table/npz/npy_matrix.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <limits>
#include <string>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/codec/little_endian.hpp"
#include "table/bytes/input_file.hpp"
#include "table/text/parse_number.hpp"

namespace concerto::data {
namespace {

template <class Stored>
float decode_npy_number(const char* bytes) {
  Stored number{};
  std::memcpy(&number, bytes, sizeof number);
  return static_cast<float>(number);
}

float decode_npy_half(const char* bytes) {
  const auto bits = static_cast<unsigned>(decode_npy_number<std::uint16_t>(bytes));
  const auto exponent = static_cast<int>(bits >> 10U & 31U);
  if (exponent == 31) return std::numeric_limits<float>::quiet_NaN();
  const float size =
      std::ldexp(static_cast<float>((bits & 1023U) + (exponent > 0 ? 1024 : 0)), std::max(exponent, 1) - 25);
  return bits >> 15U == 0 ? size : -size;
}

struct NpyType {
  std::string_view name;
  std::size_t bytes;
  float (*read)(const char*);
};
constexpr std::array<NpyType, 9> kNpyTypes{{{"'<f4'", 4, decode_npy_number<float>},
                                            {"'<f8'", 8, decode_npy_number<double>},
                                            {"'<f2'", 2, decode_npy_half},
                                            {"'<i8'", 8, decode_npy_number<std::int64_t>},
                                            {"'<i4'", 4, decode_npy_number<std::int32_t>},
                                            {"'<i2'", 2, decode_npy_number<std::int16_t>},
                                            {"'|i1'", 1, decode_npy_number<std::int8_t>},
                                            {"'|u1'", 1, decode_npy_number<std::uint8_t>},
                                            {"'|b1'", 1, decode_npy_number<std::uint8_t>}}};

/// Parses (rows, columns) from a .npy header whose spaces have been removed. Returns 0 columns unless the shape has one
/// or two dimensions.
std::pair<std::uint64_t, std::uint64_t> parse_npy_shape(std::string_view header) {
  constexpr std::string_view kKey = "'shape':(";
  if (header.find(kKey) == std::string_view::npos) return {};
  std::string_view sizes = header.substr(header.find(kKey) + kKey.size());
  sizes = sizes.substr(0, sizes.find(')'));
  const std::string_view rows = sizes.substr(0, sizes.find(','));
  const std::string_view columns = rows.size() + 1 < sizes.size() ? sizes.substr(rows.size() + 1) : "1";
  const auto fits = [](std::string_view text) { return is_digits(text) && text.size() < 10; };
  if (!fits(rows) || !fits(columns)) return {};
  return {digits_value(rows).value_or(0), digits_value(columns).value_or(0)};
}

}  // namespace

NpyMatrix read_npy_matrix(const std::filesystem::path& path, bool takes_any_number,
                          const std::function<void(std::uint64_t)>& check_size) {
  const InputFile file(path);
  const auto refusal = [&](std::string problem) {
    return Error(ErrorCode::kBadInput, std::move(problem), file.name());
  };
  std::string buffer(std::size_t{1} << 20U, '\0');
  LittleEndianReader in(std::as_bytes(std::span(buffer.data(), file.read_at(0, buffer.data(), buffer.size()))));
  const bool has_magic = in.text(6) == "\x93NUMPY";
  const bool is_short = in.number<std::uint16_t>() % 256 == 1;
  std::string header(in.text(is_short ? in.number<std::uint16_t>() : in.number<std::uint32_t>()));
  if (!has_magic || !in.ok()) throw refusal("this is not a NumPy array; write it with numpy.save");
  const std::uint64_t begin = header.size() + (is_short ? 10 : 12);
  std::erase(header, ' ');
  const auto has = [&header](std::string_view text) { return header.find(text) != std::string::npos; };
  const auto types = std::span(kNpyTypes).first(takes_any_number ? kNpyTypes.size() : 2);
  const auto type = std::ranges::find_if(types, has, &NpyType::name);
  if (type == types.end()) throw refusal("the array must have the type float32 or float64");
  const auto [rows, columns] = parse_npy_shape(header);
  if (columns == 0) throw refusal("the array must have one or two dimensions");
  const std::uint64_t count = rows * columns;
  if (file.size() - begin != count * type->bytes)
    throw refusal(fmt::format("the file's length does not fit its shape ({}, {}); write it again", rows, columns));
  if (check_size) check_size(count);
  const bool is_by_columns = has("'fortran_order':True");
  NpyMatrix matrix{std::vector<float>(count), static_cast<std::uint32_t>(columns)};
  for (std::uint64_t k = 0; k < count; ++k) {
    const std::uint64_t at = k * type->bytes % buffer.size();
    if (at == 0) (void)file.read_at(begin + k * type->bytes, buffer.data(), buffer.size());
    matrix.values[is_by_columns ? k % rows * columns + k / rows : k] = type->read(&buffer[at]);
  }
  return matrix;
}

}  // namespace concerto::data
