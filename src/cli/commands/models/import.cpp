// `concerto import FACTORS --out MODEL`: builds a model from factors in the npy, text or parquet format of `concerto
// export`.
#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/library/recommender.hpp"
#include "concerto/model/versions.hpp"

#include "api/imported_ids.hpp"
#include "base/codec/decimal.hpp"
#include "cli/commands/commands.hpp"
#include "config/paths.hpp"
#include "io/storage/pipes.hpp"
#include "model/export.hpp"
#include "table/bytes/encoding.hpp"
#include "table/input/text_table.hpp"
#include "table/npz/numpy_files.hpp"
#include "table/text/ids.hpp"
#include "table/text/values.hpp"
#include "table/typed/parquet_table.hpp"

namespace concerto {
namespace {

constexpr std::array kExportedColumns{"kind", "id", "features", "bias"};

/// A matrix from a file, with the ids of its rows if they are known.
struct ImportedMatrix {
  std::vector<float> values;
  std::uint32_t columns = 0;
  ImportedIds ids{};
};

[[noreturn]] void throw_import_error(std::string problem, const std::filesystem::path& place) {
  throw Error(ErrorCode::kBadInput, std::move(problem), place.string());
}

/// Checks the length of the row whose values were added last.
void end_imported_row(ImportedMatrix& matrix, std::size_t length, const std::string& place) {
  if (matrix.columns == 0) matrix.columns = static_cast<std::uint32_t>(length);
  if (length != matrix.columns)
    throw_import_error(fmt::format("expected {} numbers after the id, found {}", matrix.columns, length), place);
}

float parse_imported_number(std::string_view text, const std::string& place) {
  const data::ParsedFloat parsed = data::parse_value(text, data::DecimalMark::kEither);
  if (parsed.kind != data::NumberKind::kFinite && parsed.kind != data::NumberKind::kNotFinite)
    throw_import_error(text.empty() ? "a factor or a bias is missing" : data::quote(text) + " is not a number", place);
  return parsed.value;
}

float parse_imported_number(const data::Cells& cells, std::size_t row, const std::string& place) {
  if (cells.is_real() && !cells.is_null(row)) return static_cast<float>(cells.real(row));
  std::int64_t number = 0;
  return cells.read_integer(row, number) ? static_cast<float>(number)
                                         : parse_imported_number(cells.to_text(row), place);
}

std::string imported_text(std::string_view cell, const data::TableRows& rows, std::uint64_t row) {
  if (!data::is_utf8(cell)) throw_import_error(data::not_utf8_message(cell, ""), rows.format_location(row));
  return std::string(cell);
}

/// Returns the ids of a text file. As in training data, "15.0" is 15 if all ids are whole numbers.
ImportedIds to_imported_ids(const std::vector<std::string>& texts) {
  const bool has_words = std::ranges::any_of(texts, [](const auto& id) { return data::whole_number(id).empty(); });
  ImportedIds ids;
  for (const std::string& id : texts) ids.add(has_words ? id : data::whole_number(id));
  return ids;
}

ImportedMatrix read_text_matrix(const std::filesystem::path& file) {
  data::TableOptions options{.use = data::TableUse::kVerbatim};
  options.reading.separator = "tab";
  return data::read_table(file, options, [](const data::Table& table) {
    ImportedMatrix matrix;
    std::vector<std::string> ids;
    const auto rows = table.rows({table.all_columns()});
    rows->for_each([&](data::Fields cells, std::uint64_t row) {
      while (!cells.empty() && data::trimmed(cells.back()).empty()) cells.pop_back();
      if (cells.empty()) return;
      const std::string place = rows->format_location(row);
      if (cells.size() == 1) throw_import_error("expected an id and its factors, separated by tabs", place);
      ids.push_back(imported_text(cells.front(), *rows, row));
      for (const std::string_view number : std::span(cells).subspan(1))
        matrix.values.push_back(parse_imported_number(number, place));
      end_imported_row(matrix, cells.size() - 1, place);
    });
    matrix.ids = to_imported_ids(ids);
    return matrix;
  });
}

std::vector<std::string> read_imported_lines(const std::filesystem::path& file) {
  return data::read_table(file, {.use = data::TableUse::kVerbatim}, [](const data::Table& table) {
    std::vector<std::string> lines;
    const auto rows = table.rows({{0}});
    rows->for_each([&](const data::Fields& cells, std::uint64_t row) {
      lines.push_back(imported_text(cells.front(), *rows, row));
    });
    while (!lines.empty() && lines.back().empty()) lines.pop_back();
    return lines;
  });
}

ImportedMatrix read_npy_matrix(const std::filesystem::path& file) {
  data::NpyMatrix matrix = data::read_npy_matrix(file, false);
  return {std::move(matrix.values), matrix.columns};
}

/// The imported factors and biases of either the users or the items.
struct ImportedSide {
  ImportedSide() = default;
  ImportedSide(const std::filesystem::path& folder, const std::string& noun, bool is_text) {
    const char* const extension = is_text ? ".txt" : ".npy";
    const auto read = is_text ? read_text_matrix : read_npy_matrix;
    const std::filesystem::path factors_file = folder / (noun + "s" + extension);
    if (!std::filesystem::exists(factors_file)) throw_import_error("the file does not exist", factors_file);
    factors = read(factors_file);
    if (const auto file = folder / (noun + "_ids.txt"); !is_text && std::filesystem::exists(file)) {
      factors.ids = to_imported_ids(read_imported_lines(file));
      if (factors.ids.array().values.empty())
        throw_import_error("the file has no ids; remove it to number the rows from 0", file);
    }
    const std::filesystem::path file = folder / (noun + "_biases" + extension);
    if (!std::filesystem::exists(file)) return;
    biases = read(file);
    if (biases.columns != 1 || (is_text && biases.ids != factors.ids)) {
      throw_import_error(fmt::format("expected one bias for each row of {}, in the same order", factors_file.string()),
                         file);
    }
  }

  [[nodiscard]] GivenFactors as_given_factors() const {
    return {factors.values, factors.columns, factors.ids.array(), biases.values};
  }

  ImportedMatrix factors;
  ImportedMatrix biases;
};

struct ImportedFactors {
  ImportedSide users;
  ImportedSide items;
  std::optional<double> mean;
  // Set if the Parquet file has no mean and another program wrote it. That program may have dropped the metadata that
  // holds the mean.
  bool may_have_lost_mean = false;
};

double parse_imported_mean(std::string_view text, const std::filesystem::path& file) {
  if (const std::optional<double> mean = parse_exactly<double>(text)) return *mean;
  throw_import_error("expected one number, the mean rating", file);
}

ImportedFactors read_imported_folder(const std::filesystem::path& folder) {
  const bool is_text = !std::filesystem::exists(folder / "users.npy");
  ImportedFactors all{{folder, "user", is_text}, {folder, "item", is_text}, {}};
  if (const auto file = folder / "mean.txt"; std::filesystem::exists(file)) {
    const std::vector<std::string> lines = read_imported_lines(file);
    all.mean = parse_imported_mean(lines.empty() ? "" : lines.front(), file);
  }
  return all;
}

ImportedFactors read_imported_table(const data::Table& table) {
  std::vector<std::size_t> places;
  for (const std::string_view name : kExportedColumns) {
    const auto found = std::ranges::find(table.columns, name, &data::TableColumn::name);
    if (found != table.columns.end()) {
      places.push_back(found - table.columns.begin());
    } else if (name != "bias") {
      throw_import_error("there is no column " + data::quote(name) + "; pass a table as `concerto export` writes it",
                         table.name);
    }
  }
  ImportedFactors all;
  const auto file = data::open_parquet(table.files.front(), {});
  const std::string mean = file->metadata("mean");
  all.may_have_lost_mean = mean.empty() && file->metadata(model::kExportMark).empty();
  if (!mean.empty()) all.mean = parse_imported_mean(mean, table.name);
  const auto rows = table.rows({places});
  std::uint64_t number = 0;
  for (data::TableChunk chunk; rows->next(chunk);) {
    const data::RowBatch batch = chunk.load_batch();
    for (std::size_t row = 0; row < batch.rows; ++row, ++number) {
      const std::string place = rows->format_location(number);
      const std::string kind = batch.columns[places[0]].to_text(row);
      if (kind != "user" && kind != "item") throw_import_error(R"(the kind must be "user" or "item")", place);
      ImportedSide& side = kind == "user" ? all.users : all.items;
      side.factors.ids.add(batch.columns[places[1]], row, place);
      const data::Cells& lists = batch.columns[places[2]];
      if (!lists.is_list() || lists.is_null(row) || lists.length(row) == 0)
        throw_import_error("the features must be a list of numbers", place);
      for (std::size_t k = lists.offset(row); k < lists.offset(row + 1); ++k)
        side.factors.values.push_back(parse_imported_number(lists.elements(), k, place));
      end_imported_row(side.factors, lists.length(row), place);
      if (places.size() > 3) side.biases.values.push_back(parse_imported_number(batch.columns[places[3]], row, place));
    }
  }
  return all;
}

}  // namespace

void run_import(const ImportArguments& arguments, Console& console) {
  const std::filesystem::path folder = arguments.factors;
  const bool is_folder = std::filesystem::exists(folder / "users.npy") || std::filesystem::exists(folder / "users.txt");
  if (!is_folder && !(std::filesystem::is_regular_file(storage::resolve_pipe(folder)) &&
                      data::are_parquet(data::list_part_files(folder))))
    throw_import_error(
        "expected a directory that contains users.npy and items.npy, or users.txt and items.txt, or else a Parquet "
        "file",
        folder);
  require_model_target(arguments.out, arguments.tag, "--out");
  require_no_overlap({"--out", arguments.out}, {{"FACTORS", folder}});
  note_inputs({{"FACTORS", folder}});
  const auto [users, items, mean, may_have_lost_mean] =
      is_folder ? read_imported_folder(folder) : data::read_table(folder, {}, read_imported_table);
  const bool has_biases = !users.biases.values.empty() || !items.biases.values.empty();
  const char* const usual = mean || has_biases ? "explicit" : "implicit";
  const std::string objective = arguments.objective.empty() ? usual : arguments.objective;
  if (may_have_lost_mean && has_biases && arguments.objective.empty()) {
    throw_import_error(
        "there is no \"mean\" in the metadata, which rewriting a file may drop; import the original export, or pass "
        "--objective explicit for a mean rating of 0",
        folder);
  }
  std::vector<std::string> overrides{"model.objective=" + objective};
  if (has_biases && objective == "explicit") overrides.emplace_back("model.biases=true");
  overrides.insert(overrides.end(), arguments.overrides.begin(), arguments.overrides.end());
  overrides.emplace_back("compute.backend=cpu");
  const Config config = parse_config("", "command line", overrides, ConfigUse::kAny);
  const Recommender imported =
      Recommender::from_factors(users.as_given_factors(), items.as_given_factors(), config, mean.value_or(0.0));
  const Model& model = imported.model();
  const ModelTarget target(arguments.out, arguments.tag, true);
  save_model(model, target);
  if (console.is_quiet) return;
  console.begin_summary();
  console.out << fmt::format("imported {} users and {} items with {} factors to {}", model.users.rows(),
                             model.items.rows(), model.items.rank(), target.reference().string())
              << std::endl;
}

}  // namespace concerto
