// Writes the embeddings of users and items as one Parquet table.
#include "model/export/export_parquet.hpp"

#include <algorithm>
#include <string>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/codec/decimal.hpp"
#include "io/storage/arrow_module.hpp"
#include "io/storage/storage.hpp"

namespace concerto {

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

namespace {

using ValueType = storage::ColumnValues::Type;

/// Throws Error{kBadInput} if `path` exists and is not an earlier export. Only the end of the file is searched for
/// `kExportMark`, because that key follows the row group descriptions in the footer.
void require_replaceable_export(const std::filesystem::path& path) {
  if (storage::is_folder(path))
    throw Error(ErrorCode::kBadInput, "the path is a directory; specify a file name", path.string());
  if (!storage::is_file(path)) return;
  const InputFile file(path);
  std::string tail(std::min<std::uint64_t>(file.size(), 1U << 16U), '\0');
  file.read_at(file.size() - tail.size(), std::as_writable_bytes(std::span(tail)));
  if (tail.ends_with("PAR1") && tail.find(model::kExportMark) != std::string::npos) return;
  throw Error(ErrorCode::kBadInput,
              "file already exists and is not a Concerto export; choose another name or remove it", path.string());
}

void write_side(const Model& model, Side side, std::size_t window_rows, std::vector<storage::ColumnValues>& columns,
                storage::ParquetWriter& writer) {
  const bool is_users = side == Side::kUsers;
  const IdMap& ids = is_users ? model.user_ids : model.item_ids;
  const FactorTable& table = is_users ? model.users : model.items;
  const bool is_lazy = is_users && model.read_users;
  const std::size_t group_rows = std::max<std::size_t>(1, (std::size_t{1} << 22U) / table.rank());
  const std::span<const RowIndex> order = ids.row_order();
  for (std::size_t first = 0; first < order.size(); first += window_rows) {
    const std::span<const RowIndex> rows = order.subspan(first, std::min(window_rows, order.size() - first));
    const FactorTable window = is_lazy ? gather_users(model, rows) : FactorTable();
    const FactorTable& from = is_lazy ? window : table;
    for (RowIndex k = 0; k < rows.size(); ++k) {
      if (ids.is_used(rows[k])) {
        const RowIndex row = is_lazy ? k : rows[k];
        std::string id = ids.text_at(static_cast<RowIndex>(first + k));
        columns[0].texts.emplace_back(is_users ? "user" : "item");
        if (columns[1].type == ValueType::kInteger) {
          columns[1].integers.push_back(integer_of_id(id).value_or(0));
        } else {
          columns[1].texts.push_back(std::move(id));
        }
        columns[2].floats.insert(columns[2].floats.end(), from.row(row).begin(), from.row(row).end());
        if (model.objective.biases) columns[3].floats.push_back(from.bias(row));
      }
      if (columns[0].texts.size() < group_rows && k + 1 < rows.size()) continue;
      writer.write(columns);
      for (storage::ColumnValues& column : columns) column.clear();
    }
  }
}

}  // namespace

void model::export_parquet(const Model& model, const std::filesystem::path& path, std::uint64_t window_bytes) {
  storage::ArrowModule& arrow = storage::arrow_module(path.string());
  require_replaceable_export(path);
  const bool are_integers = has_integer_ids(model, Side::kUsers) && has_integer_ids(model, Side::kItems);
  std::vector<storage::ColumnValues> columns{{"kind"},
                                             {"id", are_integers ? ValueType::kInteger : ValueType::kText},
                                             {"features", ValueType::kFloatList, model.items.rank()}};
  if (model.objective.biases) columns.push_back({"bias", ValueType::kFloat});
  storage::ParquetWriter::Metadata metadata{{kExportMark, "1"}};
  if (!model.objective.is_implicit()) metadata.emplace_back("mean", fmt::format("{}", model.objective.mean));
  StagedFile file(path);
  const auto writer = arrow.write_parquet([&](std::span<const std::byte> bytes) { file.write(bytes); }, metadata);
  writer->write(columns);
  const std::size_t window =
      std::max<std::uint64_t>(1, window_bytes / FactorTable::bytes({1, model.items.rank(), true}));
  for (const Side side : {Side::kUsers, Side::kItems}) write_side(model, side, window, columns, *writer);
  writer->finish();
  file.commit();
}

}  // namespace concerto
