// `concerto import FACTORS --out MODEL`: a model from factors in the formats npy and text of `concerto export`.
#include <algorithm>
#include <charconv>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/library/recommender.hpp"
#include "concerto/model/versions.hpp"

#include "app/commands/commands.hpp"
#include "data/npz/npy_matrix.hpp"
#include "setup/paths.hpp"

namespace concerto {
namespace {

/// A matrix from a file, with the ids of its rows if they are known.
struct ImportedMatrix {
  std::vector<float> values;
  std::uint32_t columns = 0;
  std::vector<std::string> ids;
};

[[noreturn]] void refuse_import(std::string problem, const std::filesystem::path& file, std::size_t line = 0) {
  throw Error(ErrorCode::kBadInput, std::move(problem),
              line == 0 ? file.string() : fmt::format("{}:{}", file.string(), line));
}

template <class Number>
std::optional<Number> parse_imported(std::string_view text) {
  Number number{};
  const auto [end, status] = std::from_chars(text.data(), text.data() + text.size(), number);
  return status == std::errc{} && end == text.data() + text.size() ? std::optional(number) : std::nullopt;
}

/// Removes the text up to the first `separator` from `rest`, and returns it.
std::string_view take_until(std::string_view& rest, char separator) {
  const std::string_view taken = rest.substr(0, rest.find(separator));
  rest.remove_prefix(std::min(rest.size(), taken.size() + 1));
  return taken;
}

std::string_view take_line(std::string_view& rest) {
  const std::string_view line = take_until(rest, '\n');
  return line.ends_with('\r') ? line.substr(0, line.size() - 1) : line;
}

/// Removes the first field of a line, which may be quoted as delimited_field quotes it.
std::string take_id(std::string_view& line) {
  if (!line.starts_with('"')) return std::string(take_until(line, '\t'));
  std::string id;
  for (; line.starts_with('"'); id += '"') {
    line.remove_prefix(1);
    id += take_until(line, '"');
  }
  id.pop_back();
  take_until(line, '\t');
  return id;
}

ImportedMatrix read_text_matrix(const std::filesystem::path& file) {
  const MappedFile mapped(file);
  std::string_view rest(reinterpret_cast<const char*>(mapped.bytes().data()), mapped.bytes().size());
  ImportedMatrix matrix;
  for (std::size_t number = 1; !rest.empty(); ++number) {
    std::string_view line = take_line(rest);
    if (line.empty()) continue;
    matrix.ids.push_back(take_id(line));
    std::uint32_t columns = 0;
    for (; !line.empty(); ++columns) {
      const std::string_view field = take_until(line, '\t');
      const std::optional<double> value = parse_imported<double>(field);
      if (!value) refuse_import(fmt::format(R"("{:.100}" is not a number)", field), file, number);
      matrix.values.push_back(parse_imported<float>(field).value_or(static_cast<float>(*value)));
    }
    if (columns == 0) refuse_import("expected an id and its factors, separated by tabs", file, number);
    if (matrix.columns == 0) matrix.columns = columns;
    if (columns != matrix.columns) {
      refuse_import(fmt::format("expected {} numbers after the id, found {}", matrix.columns, columns), file, number);
    }
  }
  return matrix;
}

ImportedMatrix read_npy_matrix(const std::filesystem::path& file) {
  data::NpyMatrix matrix = data::read_npy_matrix(file, false);
  return {std::move(matrix.values), matrix.columns, {}};
}

std::vector<std::string> read_imported_ids(const std::filesystem::path& file) {
  const std::string text = read_file(file);
  std::vector<std::string> ids;
  for (std::string_view rest = text; !rest.empty();) ids.emplace_back(take_line(rest));
  if (ids.empty()) refuse_import("the file has no ids; remove it to number the rows from 0", file);
  return ids;
}

/// Numbers if all ids are small numbers, as in training data, and otherwise names.
IdArray imported_id_array(std::vector<std::string> texts) {
  IdArray ids;
  for (const std::string& text : texts) {
    const std::optional<std::uint32_t> number = parse_imported<std::uint32_t>(text);
    if (!number || *number == kNoRow || std::to_string(*number) != text) break;
    ids.values.push_back(*number);
  }
  if (ids.values.size() == texts.size()) return ids;
  ids.values.resize(texts.size());
  std::ranges::generate(ids.values, [next = std::uint32_t{0}]() mutable { return next++; });
  ids.names = std::move(texts);
  return ids;
}

/// The files of the users or the items.
struct ImportedSide {
  ImportedSide(const std::filesystem::path& folder, const std::string& noun, bool is_text) {
    const char* const extension = is_text ? ".txt" : ".npy";
    const auto read = is_text ? read_text_matrix : read_npy_matrix;
    const std::filesystem::path factors_file = folder / (noun + "s" + extension);
    if (!std::filesystem::exists(factors_file)) refuse_import("the file does not exist", factors_file);
    factors = read(factors_file);
    if (const auto file = folder / (noun + "_ids.txt"); !is_text && std::filesystem::exists(file)) {
      factors.ids = read_imported_ids(file);
    }
    const std::filesystem::path file = folder / (noun + "_biases" + extension);
    if (!std::filesystem::exists(file)) return;
    biases = read(file);
    if (biases.columns != 1 || (is_text && biases.ids != factors.ids)) {
      refuse_import(fmt::format("expected one bias for each row of {}, in the same order", factors_file.string()),
                    file);
    }
  }

  /// Takes the ids away.
  [[nodiscard]] GivenFactors given() {
    return {factors.values, factors.columns, imported_id_array(std::move(factors.ids)), biases.values};
  }

  ImportedMatrix factors;
  ImportedMatrix biases;
};

std::optional<double> read_imported_mean(const std::filesystem::path& file) {
  if (!std::filesystem::exists(file)) return std::nullopt;
  const std::string text = read_file(file);
  std::string_view rest = text;
  const std::optional<double> mean = parse_imported<double>(take_line(rest));
  if (!mean) refuse_import("expected one number, the mean rating", file);
  return mean;
}

}  // namespace

void run_import(const ImportArguments& arguments, Console& console) {
  const std::filesystem::path folder = arguments.factors;
  const bool is_text = !std::filesystem::exists(folder / "users.npy");
  if (is_text && !std::filesystem::exists(folder / "users.txt")) {
    refuse_import("expected a directory that contains users.npy and items.npy, or users.txt and items.txt", folder);
  }
  require_model_target(arguments.out, arguments.tag, "--out");
  require_apart({"--out", arguments.out}, {{"FACTORS", folder}});
  ImportedSide users(folder, "user", is_text);
  ImportedSide items(folder, "item", is_text);
  const std::optional<double> mean = read_imported_mean(folder / "mean.txt");
  const bool has_biases = !users.biases.values.empty() || !items.biases.values.empty();
  const char* const usual = mean || has_biases ? "explicit" : "implicit";
  const std::string objective = arguments.objective.empty() ? usual : arguments.objective;
  std::vector<std::string> overrides{"model.objective=" + objective};
  if (has_biases && objective == "explicit") overrides.emplace_back("model.biases=true");
  overrides.insert(overrides.end(), arguments.overrides.begin(), arguments.overrides.end());
  overrides.emplace_back("compute.backend=cpu");
  const Config config = parse_config("", "command line", overrides, ConfigUse::kAny);
  const Recommender imported = Recommender::from_factors(users.given(), items.given(), config, mean.value_or(0.0));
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
