// The interface of the optional module that contains Apache Arrow (src/arrow_module). The engine loads the module when
// it first needs a Parquet file or an S3 address, and receives tables only through Arrow's C stream interface.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "io/storage/object_store.hpp"

namespace concerto::storage {

enum class ParquetTypes : std::uint8_t {
  kFlat,
  /// Reads the types of kFlat, and also maps, lists of lists and durations. Durations are converted to seconds.
  kNested,
  kAll,  ///< Like kNested, but durations keep their unit.
};

/// A column that holds one value or one list per row. A field of a struct is named like "user.id".
struct ParquetColumn {
  enum class Content : std::uint8_t { kNumber, kTime, kText, kList };
  std::string name;
  Content content = Content::kText;
  /// The total number of values if the column holds flat lists of floating-point numbers, and otherwise 0.
  std::uint64_t vector_values = 0;
  std::string field{};        ///< The name of the top-level field that contains the column.
  std::string stored_type{};  ///< The type of its values as Arrow prints it, such as "uint64".
};

class ParquetReader {
 public:
  virtual ~ParquetReader() = default;
  [[nodiscard]] virtual const std::vector<ParquetColumn>& columns() const = 0;
  [[nodiscard]] virtual std::uint64_t rows() const = 0;
  [[nodiscard]] virtual std::vector<std::uint64_t> rows_of_groups() const = 0;
  /// Returns an empty string if the file has no such key.
  [[nodiscard]] virtual std::string metadata(const std::string& key) const = 0;
  /// Sets the batch size for reading `columns`, and must be called before `read`. Returns the number of rows per batch,
  /// which may be less than `wanted` if there are list columns.
  virtual std::int64_t set_batch_rows(std::span<const std::size_t> columns, std::int64_t wanted) = 0;
  /// Creates one ArrowArrayStream in the array `streams` for each of `columns`, covering the row groups `groups`. This
  /// reader must outlive the streams. Different threads may read different streams.
  ///
  /// A column arrives as int64, float, double, microseconds or strings. A flat list arrives as a large list of those
  /// types, and a map or a list of lists arrives as JSON text. Strings may also arrive as fixed-size cells that each
  /// hold a std::string_view, or as a dictionary of such cells in which the code -1 means null.
  virtual void read(std::span<const std::size_t> columns, const std::vector<int>& groups, void* streams) = 0;
  /// Throws the Error that caused a stream to fail.
  [[noreturn]] virtual void fail(const std::string& message) const = 0;
};

/// The values of one column. Only the member that matches the type is used.
struct ColumnValues {
  enum class Type : std::uint8_t { kInteger, kText, kFloat, kFloatList };
  std::string name;
  Type type = Type::kText;
  std::size_t list_length = 0;
  std::vector<std::int64_t> integers{};
  std::vector<std::string> texts{};
  std::vector<float> floats{};

  void clear() noexcept {
    integers.clear();
    texts.clear();
    floats.clear();
  }
};

class ParquetWriter {
 public:
  using Sink = std::function<void(std::span<const std::byte>)>;
  using Metadata = std::vector<std::pair<std::string, std::string>>;
  virtual ~ParquetWriter() = default;
  /// Writes one row group. The first call, which may have no rows, fixes the names and types.
  virtual void write(std::span<const ColumnValues> columns) = 0;
  virtual void finish() = 0;
};

class ArrowModule {
 public:
  virtual ~ArrowModule() = default;
  [[nodiscard]] virtual ObjectStore& s3() = 0;
  /// `name` is the file's name in errors.
  [[nodiscard]] virtual std::unique_ptr<ParquetReader> read_parquet(std::shared_ptr<const Readable> file,
                                                                    const std::string& name, ParquetTypes types) = 0;
  [[nodiscard]] virtual std::unique_ptr<ParquetWriter> write_parquet(ParquetWriter::Sink sink,
                                                                     const ParquetWriter::Metadata& metadata) = 0;
};

/// The name of the module's only exported function, which returns an `ArrowModule*`. Increment the number in the name
/// when the interface changes.
inline constexpr const char* kArrowModuleEntry = "concerto_arrow_module_5";

/// Loads the module on first use. If that fails, throws Error{kUnsupported} with the location `where` and installation
/// instructions.
[[nodiscard]] ArrowModule& arrow_module(const std::string& where);

}  // namespace concerto::storage
