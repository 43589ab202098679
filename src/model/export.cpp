// Factors for other programs: NumPy arrays, safetensors, plain text and Parquet. Rows stand in ascending order of ids,
// beside them the ids. The Parquet table has the columns kind ("user" or "item"), id, features and perhaps bias.
//
// Sources of the formats: NumPy's format version 1.0 (numpy.lib.format); safetensors (a 64-bit length, a JSON header,
// the arrays).
#include "model/export.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/model.hpp"

#include "base/check.hpp"
#include "base/codec/decimal.hpp"
#include "base/codec/little_endian.hpp"
#include "base/delimited.hpp"
#include "io/storage/arrow_module.hpp"
#include "io/storage/storage.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

constexpr std::size_t kBufferBytes = std::size_t{1} << 20;
constexpr std::size_t kArrayAlignment = 64;  // of the first value in a .npy file, as NumPy writes it

using Sink = std::function<void(std::span<const std::byte>)>;

/// Collects small writes into large ones. `flush` comes last; without it the rest is lost.
class Buffered {
 public:
  explicit Buffered(Sink sink) : sink_(std::move(sink)) {}
  void append(std::span<const std::byte> bytes) {
    bytes_.insert(bytes_.end(), bytes.begin(), bytes.end());
    if (bytes_.size() >= kBufferBytes) flush();
  }
  void append(std::string_view text) { append(std::as_bytes(std::span(text.data(), text.size()))); }
  void flush() {
    sink_(bytes_);
    bytes_.clear();
  }

 private:
  Sink sink_;
  std::vector<std::byte> bytes_;
};

/// One array of the export: a side's factors or its biases.
struct Array {
  std::string name;
  const FactorTable* table;
  const IdMap* ids;
  bool is_biases;
  const Model* lazy;        ///< the model, if these are its users and they are read on demand
  std::size_t window_rows;  ///< of those, how many are in memory at a time

  [[nodiscard]] std::uint64_t width() const noexcept { return is_biases ? 1 : table->rank(); }
  [[nodiscard]] std::uint64_t bytes() const noexcept { return table->rows() * width() * sizeof(float); }
  /// Calls visit(place of the id, table, row in that table) in ascending order of ids.
  void for_each_row(const auto& visit) const {
    const std::span<const RowIndex> order = ids->row_order();
    for (std::size_t first = 0; first < order.size(); first += window_rows) {
      const std::span<const RowIndex> rows = order.subspan(first, std::min(window_rows, order.size() - first));
      const FactorTable window = lazy != nullptr ? gather_users(*lazy, rows) : FactorTable();
      for (RowIndex k = 0; k < rows.size(); ++k)
        visit(static_cast<RowIndex>(first + k), lazy != nullptr ? window : *table, lazy != nullptr ? k : rows[k]);
    }
  }
  [[nodiscard]] std::span<const float> values(const FactorTable& from, RowIndex row) const {
    return is_biases ? from.biases().subspan(row, 1) : from.row(row);
  }
};

struct SideName {
  std::string_view factors;
  std::string_view biases;
  std::string_view ids;
};
constexpr SideName kUsers{"users", "user_biases", "user_ids.txt"};
constexpr SideName kItems{"items", "item_biases", "item_ids.txt"};
constexpr std::string_view kMeanName = "mean.txt";

std::vector<Array> arrays_of(const Model& model, std::uint64_t window_bytes) {
  const Model* const lazy = model.read_users ? &model : nullptr;
  const std::size_t window =
      std::max<std::uint64_t>(1, window_bytes / FactorTable::bytes({1, model.users.rank(), true}));
  std::vector<Array> arrays{{std::string(kUsers.factors), &model.users, &model.user_ids, false, lazy, window},
                            {std::string(kItems.factors), &model.items, &model.item_ids, false, nullptr, window}};
  if (model.objective.biases) {
    arrays.push_back({std::string(kUsers.biases), &model.users, &model.user_ids, true, lazy, window});
    arrays.push_back({std::string(kItems.biases), &model.items, &model.item_ids, true, nullptr, window});
  }
  return arrays;
}

void write_values(const Array& array, Buffered& out) {
  array.for_each_row(
      [&](RowIndex, const FactorTable& from, RowIndex row) { out.append(std::as_bytes(array.values(from, row))); });
}

std::string npy_header(const Array& array) {
  const std::string shape = array.is_biases ? fmt::format("({},)", array.table->rows())
                                            : fmt::format("({}, {})", array.table->rows(), array.table->rank());
  std::string text = fmt::format("{{'descr': '<f4', 'fortran_order': False, 'shape': {}, }}", shape);
  constexpr std::size_t kPrefix = 10;  // magic, version, length of the text
  const std::size_t whole = (kPrefix + text.size() + 1 + kArrayAlignment - 1) / kArrayAlignment * kArrayAlignment;
  text.resize(whole - kPrefix - 1, ' ');
  text += '\n';
  std::string header("\x93NUMPY\x01\x00", 8);
  append_numbers(header, static_cast<std::uint16_t>(text.size()));
  return header + text;
}

/// Opens `path`, lets `body` write it and makes it durable.
void write_new_file(const fs::path& path, const std::function<void(Buffered&)>& body) {
  OutputFile file(path);
  Buffered out([&](std::span<const std::byte> bytes) { file.write(bytes); });
  body(out);
  out.flush();
  file.finish();
}

void write_ids(const IdMap& ids, Buffered& out) {
  ids.stream([&](RowRange ranks) {
    for (RowIndex rank = ranks.begin; rank < ranks.end; ++rank) out.append(ids.text_at(rank) + '\n');
  });
}

/// What both directory formats have beside the arrays.
void write_companions(const Model& model, const fs::path& folder) {
  write_new_file(folder / kUsers.ids, [&](Buffered& out) { write_ids(model.user_ids, out); });
  write_new_file(folder / kItems.ids, [&](Buffered& out) { write_ids(model.item_ids, out); });
  if (!model.objective.is_implicit()) {
    write_new_file(folder / kMeanName, [&](Buffered& out) { out.append(fmt::format("{}\n", model.objective.mean)); });
  }
}

/// The files that an export to a directory may consist of: the first one always does.
std::vector<std::string> file_names(std::string_view extension) {
  std::vector<std::string> names;
  for (const std::string_view stem : {kUsers.factors, kItems.factors, kUsers.biases, kItems.biases}) {
    names.push_back(std::string(stem) + std::string(extension));
  }
  for (const std::string_view name : {kUsers.ids, kItems.ids, kMeanName}) names.emplace_back(name);
  return names;
}

/// Writes every array by `write`, the ids and the mean into a directory that appears whole.
void export_directory(const Model& model, const std::vector<Array>& arrays, const fs::path& path,
                      std::string_view extension, const std::function<void(const Array&, Buffered&)>& write) {
  storage::require_local(path, "a directory of factors cannot be written atomically",
                         "use the format parquet or safetensors");
  const std::vector<std::string> names = file_names(extension);
  StagedDirectory directory(path, std::vector<std::string_view>(names.begin(), names.end()));
  for (const Array& array : arrays) {
    write_new_file(directory.path() / (array.name + std::string(extension)), [&](Buffered& out) { write(array, out); });
  }
  write_companions(model, directory.path());
  directory.commit();
}

void write_npy(const Array& array, Buffered& out) {
  out.append(npy_header(array));
  write_values(array, out);
}

void write_lines(const Array& array, Buffered& out) {
  fmt::memory_buffer line;
  array.for_each_row([&](RowIndex rank, const FactorTable& from, RowIndex row) {
    line.clear();
    fmt::format_to(fmt::appender(line), "{}", delimited_field(array.ids->text_at(rank), '\t'));
    for (const float value : array.values(from, row)) fmt::format_to(fmt::appender(line), "\t{}", value);
    line.push_back('\n');
    out.append(std::string_view(line.data(), line.size()));
  });
}

constexpr std::string_view kMetadata = R"({"__metadata__":{"format":"concerto")";

std::string safetensors_header(const Model& model, const std::vector<Array>& arrays) {
  std::string members(kMetadata.substr(1));
  if (!model.objective.is_implicit()) members += fmt::format(R"(,"mean":"{}")", model.objective.mean);
  members += "}";
  std::uint64_t begin = 0;
  for (const Array& array : arrays) {
    const std::string shape = array.is_biases ? fmt::format("[{}]", array.table->rows())
                                              : fmt::format("[{},{}]", array.table->rows(), array.table->rank());
    members += fmt::format(R"(,"{}":{{"dtype":"F32","shape":{},"data_offsets":[{},{}]}})", array.name, shape, begin,
                           begin + array.bytes());
    begin += array.bytes();
  }
  std::string text = fmt::format("{{{}}}", members);
  text.resize((text.size() + 7) / 8 * 8, ' ');  // the arrays begin at a multiple of eight
  std::string header;
  append_numbers(header, std::uint64_t{text.size()});
  return header + text;
}

/// An export may be replaced by the next one, and nothing else by it. A file of safetensors has its mark at the start.
/// Parquet has it in the footer, after the descriptions of the row groups.
void require_no_foreign_file(const fs::path& path, ExportFormat format) {
  if (storage::is_folder(path)) {
    throw Error(ErrorCode::kBadInput, "the path is a directory; specify a file name", path.string());
  }
  if (!storage::is_file(path)) return;
  const InputFile file(path);
  const bool is_parquet = format == ExportFormat::kParquet;
  std::string text(std::min<std::uint64_t>(file.size(), 1U << 16U), '\0');
  file.read_at(is_parquet ? file.size() - text.size() : 0, std::as_writable_bytes(std::span(text)));
  if (is_parquet ? text.ends_with("PAR1") && text.contains(model::kExportMark)
                 : text.find(kMetadata) == sizeof(std::uint64_t))
    return;
  throw Error(ErrorCode::kBadInput,
              "file already exists and is not a Concerto export; choose another name or remove it", path.string());
}

void export_safetensors(const Model& model, const std::vector<Array>& arrays, const fs::path& path) {
  require_no_foreign_file(path, ExportFormat::kSafetensors);
  const std::string beside = path.string() + ".";
  StagedFile users(beside + std::string(kUsers.ids));
  StagedFile items(beside + std::string(kItems.ids));
  StagedFile factors(path);
  const auto write = [](StagedFile& file, const std::function<void(Buffered&)>& body) {
    Buffered out([&](std::span<const std::byte> bytes) { file.write(bytes); });
    body(out);
    out.flush();
  };
  write(users, [&](Buffered& out) { write_ids(model.user_ids, out); });
  write(items, [&](Buffered& out) { write_ids(model.item_ids, out); });
  write(factors, [&](Buffered& out) {
    out.append(safetensors_header(model, arrays));
    for (const Array& array : arrays) write_values(array, out);
  });
  StagedFile::commit_all(std::array{&users, &items, &factors});  // the ids first: where factors stand, theirs do
}

void export_parquet(const Model& model, const std::vector<Array>& arrays, const fs::path& path) {
  using ValueType = storage::ColumnValues::Type;
  storage::ArrowModule& arrow = storage::arrow_module(path.string());
  require_no_foreign_file(path, ExportFormat::kParquet);
  const bool are_integers = has_integer_ids(model, Side::kUsers) && has_integer_ids(model, Side::kItems);
  std::vector<storage::ColumnValues> columns{{"kind"},
                                             {"id", are_integers ? ValueType::kInteger : ValueType::kText},
                                             {"features", ValueType::kFloatList, model.items.rank()}};
  if (model.objective.biases) columns.push_back({"bias", ValueType::kFloat});
  storage::ParquetWriter::Metadata metadata{{model::kExportMark, "1"}};
  if (!model.objective.is_implicit()) metadata.emplace_back("mean", fmt::format("{}", model.objective.mean));
  StagedFile file(path);
  const auto writer = arrow.write_parquet([&](std::span<const std::byte> bytes) { file.write(bytes); }, metadata);
  writer->write(columns);
  const std::size_t group_rows = std::max<std::size_t>(1, (std::size_t{1} << 22U) / model.items.rank());
  for (const Array& array : std::span(arrays).first(2)) {
    const IdMap& ids = *array.ids;
    array.for_each_row([&](RowIndex rank, const FactorTable& from, RowIndex row) {
      if (ids.is_used(ids.row_order()[rank])) {
        columns[0].texts.emplace_back(array.table == &model.users ? "user" : "item");
        if (are_integers) {
          columns[1].integers.push_back(integer_of_id(ids.text_at(rank)).value_or(0));
        } else {
          columns[1].texts.push_back(ids.text_at(rank));
        }
        columns[2].floats.insert(columns[2].floats.end(), from.row(row).begin(), from.row(row).end());
        if (model.objective.biases) columns[3].floats.push_back(from.bias(row));
      }
      const bool ends_window = (rank + 1) % array.window_rows == 0 || rank + 1 == ids.size();
      if (columns[0].texts.size() < group_rows && !ends_window) return;
      writer->write(columns);
      for (storage::ColumnValues& column : columns) column.clear();
    });
  }
  writer->finish();
  file.commit();
}

}  // namespace

std::optional<std::int64_t> integer_of_id(std::string_view id) {
  const bool is_padded = (id.starts_with('0') && id.size() > 1) || id.starts_with("-0");
  return is_padded ? std::nullopt : parse_exactly<std::int64_t>(id);
}

bool has_integer_ids(const Model& model, Side side) {
  const IdMap& ids = side == Side::kUsers ? model.user_ids : model.item_ids;
  if ((side == Side::kUsers ? model.user_id_type : model.item_id_type) == IdType::kString) return false;
  if (ids.kind() != IdKind::kLabel) return ids.size() == 0 || integer_of_id(ids.text_at(ids.size() - 1));
  for (RowIndex rank = 0; rank < ids.size(); ++rank) {
    if (!integer_of_id(ids.text_at(rank))) return false;
  }
  return true;
}

void export_model(const Model& model, ExportFormat format, const fs::path& path) {
  export_model(model, format, path, std::uint64_t{256} << 20U);
}

void export_model(const Model& model, ExportFormat format, const fs::path& path, std::uint64_t window_bytes) {
  CONCERTO_CHECK(model.user_ids.size() == model.users.rows() && model.item_ids.size() == model.items.rows(),
                 "every row of a model has an id");
  const std::vector<Array> arrays = arrays_of(model, window_bytes);
  switch (format) {
    case ExportFormat::kNpy:
      return export_directory(model, arrays, path, ".npy", write_npy);
    case ExportFormat::kSafetensors:
      return export_safetensors(model, arrays, path);
    case ExportFormat::kParquet:
      return export_parquet(model, arrays, path);
    case ExportFormat::kText:
      return export_directory(model, arrays, path, ".txt", write_lines);
  }
}

}  // namespace concerto
