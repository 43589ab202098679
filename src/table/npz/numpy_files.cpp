// The .npy format is specified in numpy.lib.format. A saved CSR matrix is a zip archive of such arrays, which are named
// format, shape, indptr (the ends of the rows), indices (the columns) and data (the values).
#include "table/npz/numpy_files.hpp"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstring>
#include <limits>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/codec/little_endian.hpp"
#include "table/bytes/file_source.hpp"
#include "table/bytes/part_files.hpp"
#include "table/bytes/zip_archive.hpp"
#include "table/text/parse_number.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {
namespace {

constexpr std::size_t kNpyBlock = std::size_t{1} << 14U;

template <class Stored>
double decode_npy_number(const char* bytes) {
  Stored number{};
  std::memcpy(&number, bytes, sizeof number);
  return static_cast<double>(number);
}

double decode_npy_half(const char* bytes) {
  const auto bits = static_cast<unsigned>(decode_npy_number<std::uint16_t>(bytes));
  const auto exponent = static_cast<int>(bits >> 10U & 31U);
  if (exponent == 31) return std::nan("");
  const double size = std::ldexp((bits & 1023U) + (exponent > 0 ? 1024 : 0), std::max(exponent, 1) - 25);
  return bits >> 15U == 0 ? size : -size;
}

struct NpyHeader {
  bool is_big_endian = false;
  std::string type;  // Such as "f4".
  std::size_t element_bytes = 0;
  double (*decode)(const char*) = nullptr;  // Null unless the elements are real numbers.
  std::vector<std::uint64_t> shape;
  bool is_by_columns = false;
};

/// Parses the header of an array, whose next bytes `read(count)` returns. Returns nothing if it is malformed.
std::optional<NpyHeader> read_npy_header(const std::function<std::string(std::size_t)>& read) {
  static const std::map<std::string, double (*)(const char*)> decoders{{"f2", decode_npy_half},
                                                                       {"f4", decode_npy_number<float>},
                                                                       {"f8", decode_npy_number<double>},
                                                                       {"b1", decode_npy_number<std::uint8_t>},
                                                                       {"i1", decode_npy_number<std::int8_t>},
                                                                       {"i2", decode_npy_number<std::int16_t>},
                                                                       {"i4", decode_npy_number<std::int32_t>},
                                                                       {"i8", decode_npy_number<std::int64_t>},
                                                                       {"u1", decode_npy_number<std::uint8_t>},
                                                                       {"u2", decode_npy_number<std::uint16_t>},
                                                                       {"u4", decode_npy_number<std::uint32_t>},
                                                                       {"u8", decode_npy_number<std::uint64_t>}};
  constexpr std::uint32_t kMostHeaderBytes = 1U << 20U;
  const std::string magic = read(8);
  if (magic.size() < 8 || !magic.starts_with("\x93NUMPY") || magic[6] < 1 || magic[6] > 3) return std::nullopt;
  const std::string length_bytes = read(magic[6] == 1 ? 2 : 4).append(2, '\0');
  const auto length = LittleEndianReader(std::as_bytes(std::span(length_bytes))).number<std::uint32_t>();
  std::string dictionary = read(std::min(length, kMostHeaderBytes));
  std::erase(dictionary, ' ');
  const auto value_between = [&dictionary](std::string_view before, char after) -> std::optional<std::string> {
    const std::size_t key = dictionary.find(before);
    if (key == std::string::npos) return std::nullopt;
    const std::string rest = dictionary.substr(key + before.size());
    return rest.substr(0, rest.find(after));
  };
  const std::optional<std::string> type = value_between("'descr':", ',');
  const std::optional<std::string> shape = value_between("'shape':(", ')');
  if (length > kMostHeaderBytes || !type || type->size() < 4 || !shape) return std::nullopt;

  NpyHeader header;
  header.type = type->substr(2, type->size() - 3);
  header.element_bytes =
      header.type.size() < 6 && is_digits(header.type.substr(1)) ? std::stoul(header.type.substr(1)) : 0;
  header.is_big_endian = (*type)[1] == '>' && header.element_bytes > 1;
  if (header.type.starts_with('U')) header.element_bytes *= 4;
  if (decoders.contains(header.type) && !header.is_big_endian) header.decode = decoders.at(header.type);
  header.is_by_columns = value_between("'fortran_order':", ',') == "True";
  Fields sizes;
  split_fields(*shape, Delimiter::kComma, sizes);
  std::erase(sizes, "");
  for (const std::string_view size : sizes) {
    if (!is_digits(size)) return std::nullopt;
    header.shape.push_back(digits_value(size).value_or(UINT64_MAX));
  }
  return header;
}

NpyMatrix read_dense_matrix(const InputFile& file, bool takes_any_number,
                            const std::function<void(std::uint64_t)>& check_size) {
  const auto refusal = [&](std::string problem) {
    return Error(ErrorCode::kBadInput, std::move(problem), file.name());
  };
  std::uint64_t offset = 0;
  const auto read = [&](std::size_t count) { return file.text_at(std::exchange(offset, offset + count), count); };
  const std::optional<NpyHeader> header = read_npy_header(read);
  if (!header) throw refusal("this is not a NumPy array; write it with numpy.save");
  if (header->decode == nullptr || (!takes_any_number && header->type != "f4" && header->type != "f8"))
    throw refusal("the array must have the type float32 or float64");
  constexpr std::uint64_t kTooLong = 1'000'000'000;
  const std::vector<std::uint64_t>& shape = header->shape;
  const std::uint64_t columns = shape.size() == 2 ? shape[1] : shape.size();
  if (shape.size() > 2 || columns == 0 || std::ranges::max(shape) >= kTooLong)
    throw refusal("the array must have one or two dimensions");
  const std::uint64_t rows = shape[0];
  const std::uint64_t count = rows * columns;
  if (file.size() != offset + count * header->element_bytes)
    throw refusal(fmt::format("the file's length does not fit its shape ({}, {}); write it again", rows, columns));
  if (check_size) check_size(count);

  NpyMatrix matrix{std::vector<float>(count), static_cast<std::uint32_t>(columns)};
  std::string block;
  for (std::uint64_t k = 0; k < count; ++k) {
    if (k % kNpyBlock == 0) block = read(kNpyBlock * header->element_bytes);
    matrix.values[header->is_by_columns ? k % rows * columns + k / rows : k] =
        static_cast<float>(header->decode(&block[k % kNpyBlock * header->element_bytes]));
  }
  return matrix;
}

/// One array of a .npz archive, which is a vector or a scalar.
class ArchivedArray {
 public:
  ArchivedArray(const ZipArchive& archive, const std::string& member) : stream_(archive, member) {
    const std::optional<NpyHeader> header = read_npy_header([this](std::size_t count) { return read(count); });
    if (!header) reject(ErrorCode::kCorrupt, "not a .npy array");
    header_ = *header;
    if (header_.element_bytes == 0) reject(ErrorCode::kUnsupported, "unsupported element type " + quote(header_.type));
    if (header_.is_big_endian) reject(ErrorCode::kUnsupported, "big-endian arrays are not supported");
    const std::uint64_t bytes = stream_.bytes_left();
    if (header_.shape.size() > 1 || size() != bytes / header_.element_bytes || bytes % header_.element_bytes != 0)
      reject(ErrorCode::kCorrupt, "the array length does not match its header");
  }

  [[nodiscard]] std::uint64_t size() const { return header_.shape.empty() ? 1 : header_.shape[0]; }

  /// Throws an error about the array, or about the element that is being visited.
  [[noreturn]] void reject(ErrorCode code, const std::string& problem) const {
    throw Error(code, problem, element_ ? fmt::format("{}: element {}", stream_.where(), *element_) : stream_.where());
  }

  template <class Visit>
  void for_each_number(const Visit& visit) {
    if (header_.decode == nullptr || header_.type == "f2")
      reject(ErrorCode::kUnsupported, "unsupported element type " + header_.type + "; expected real numbers");
    std::string block;
    for (std::uint64_t k = 0; k < size(); ++k) {
      if (k % kNpyBlock == 0) block = read(std::min<std::uint64_t>(kNpyBlock, size() - k) * header_.element_bytes);
      element_ = k;
      visit(header_.decode(&block[k % kNpyBlock * header_.element_bytes]));
    }
    element_.reset();
  }

  template <class Visit>
  void for_each_index(const Visit& visit) {
    if (header_.type.find_first_of("iu") != 0 || header_.element_bytes < 4)
      reject(ErrorCode::kUnsupported, "the array must contain 32-bit or 64-bit integers");
    for_each_number([&](double number) {
      if (number < 0) reject(ErrorCode::kBadInput, fmt::format("\"{}\" is negative", number));
      visit(static_cast<std::uint64_t>(std::min(number, 0x1p63)));
    });
  }

  /// Returns the characters of a short string in bytes or in Unicode, which must be ASCII.
  [[nodiscard]] std::string text() {
    if (header_.type.find_first_of("SU") != 0 || size() != 1 || header_.element_bytes > 64)
      reject(ErrorCode::kCorrupt, "expected a short string");
    std::string characters = read(header_.element_bytes);
    std::erase(characters, '\0');
    return characters;
  }

 private:
  std::string read(std::size_t count) {
    std::string bytes(count, '\0');
    stream_.read(bytes.data(), count);
    if (stream_.bytes_left() == 0) stream_.finish();
    return bytes;
  }

  ZipStream stream_;
  NpyHeader header_;
  std::optional<std::uint64_t> element_;
};

ArchivedArray open_array(const ZipArchive& archive, const std::string& name) {
  if (archive.contains(name)) return {archive, name};
  throw Error(ErrorCode::kBadInput, "file is not a SciPy sparse matrix: it contains no " + name, archive.file().name());
}

void read_shape(ArchivedArray array, RawRatings& ratings) {
  if (array.size() != 2) array.reject(ErrorCode::kCorrupt, "the shape must have two dimensions");
  array.for_each_index([&](std::uint64_t size) {
    if (size > kMaxRows)
      array.reject(ErrorCode::kBadInput, fmt::format("{} is too large: the limit is 4294967295 rows", size));
    ratings.shape_users = std::exchange(ratings.shape_items, static_cast<RowIndex>(size));
  });
}

/// Returns `index` if it is less than the size of the matrix, and than the declared count unless that is 0.
RowIndex checked_index(const ArchivedArray& array, const char* noun, std::uint64_t index, std::uint64_t size,
                       std::uint64_t declared) {
  const bool is_declared = declared != 0 && declared < size;
  if (index < (is_declared ? declared : size)) return static_cast<RowIndex>(index);
  array.reject(ErrorCode::kBadInput,
               fmt::format("{} {} is out of range: the {} {}", noun, index,
                           is_declared ? "declared count is" : "matrix shape allows", is_declared ? declared : size));
}

void read_users(ArchivedArray array, const ReadOptions& options, RawRatings& ratings) {
  const std::uint64_t entries = ratings.items.values.size();
  const std::uint64_t rows = ratings.shape_users;
  if (array.size() != rows + 1)
    array.reject(ErrorCode::kCorrupt, fmt::format("the array has {} elements for {} rows", array.size(), rows));
  std::vector<RowIndex>& users = ratings.users.values;
  users.reserve(entries);
  std::uint64_t position = 0;  // The element at this position is the end of the row before it.
  array.for_each_index([&](std::uint64_t end) {
    if (end < users.size() || end > (position == 0 ? 0 : entries))
      array.reject(ErrorCode::kCorrupt, fmt::format("{} is out of order", end));
    if (end > users.size()) users.resize(end, checked_index(array, "user", position - 1, rows, options.declared_users));
    ++position;
  });
  if (users.size() != entries) {
    array.reject(ErrorCode::kCorrupt,
                 fmt::format("the last element is {}, but there are {} indices", users.size(), entries));
  }
}

void read_values(ArchivedArray array, RawRatings& ratings) {
  if (array.size() != ratings.size()) {
    array.reject(ErrorCode::kCorrupt,
                 fmt::format("the array has {} elements for {} indices", array.size(), ratings.size()));
  }
  ratings.values.reserve(array.size());
  array.for_each_number([&](double value) {
    // The comparison is also false for NaN.
    if (!(std::abs(value) <= static_cast<double>(std::numeric_limits<float>::max())))
      array.reject(ErrorCode::kBadInput, quote(std::to_string(value)) + " is not a finite 32-bit number");
    ratings.values.push_back(static_cast<float>(value));
  });
}

RawRatings read_sparse_matrix(const ZipArchive& archive, const ReadOptions& options) {
  const std::string& file = archive.file().name();
  if (options.keep_times) throw Error(ErrorCode::kBadInput, "a sparse matrix has no timestamp column", file);
  if (const std::string format = open_array(archive, "format.npy").text(); format != "csr") {
    throw Error(ErrorCode::kUnsupported,
                "the matrix is in " + quote(format) + " format; save it in CSR format (matrix.tocsr())", file);
  }
  RawRatings ratings;
  ratings.format = FileFormat::kNpz;
  ratings.bytes = archive.file().size();
  ratings.users.first_index = ratings.items.first_index = 0;
  read_shape(open_array(archive, "shape.npy"), ratings);
  ArchivedArray items = open_array(archive, "indices.npy");
  if (items.size() == 0) throw Error(ErrorCode::kBadInput, "file contains no interactions", file);
  ratings.items.values.reserve(items.size());
  items.for_each_index([&](std::uint64_t item) {
    ratings.items.values.push_back(checked_index(items, "item", item, ratings.shape_items, options.declared_items));
  });
  read_users(open_array(archive, "indptr.npy"), options, ratings);
  read_values(open_array(archive, "data.npy"), ratings);
  return ratings;
}

}  // namespace

NpyMatrix read_npy_matrix(const std::filesystem::path& path, bool takes_any_number,
                          const std::function<void(std::uint64_t)>& check_size) {
  return read_unchanged(list_part_files(path),
                        [&] { return read_dense_matrix(InputFile(path), takes_any_number, check_size); });
}

RawRatings read_npz(const std::filesystem::path& path, const ReadOptions& options) {
  return read_unchanged(list_part_files(path), [&] { return read_sparse_matrix(ZipArchive(path), options); });
}

}  // namespace concerto::data
