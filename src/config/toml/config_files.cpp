// Builds a `Config` from a TOML file and command-line overrides.
#include <algorithm>
#include <filesystem>
#include <string>
#include <string_view>
#include <system_error>
#include <variant>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/config/config.hpp"

#include "base/codec/decimal.hpp"
#include "base/codec/split.hpp"
#include "config/config_builder.hpp"
#include "config/toml/document.hpp"
#include "config/toml/run_settings.hpp"
#include "config/values.hpp"
#include "io/storage/pipes.hpp"
#include "io/storage/storage.hpp"
#include "keys/keys.hpp"
#include "table/reader.hpp"

namespace concerto {
namespace {

using config::BareWords;

/// Returns how to interpret an unquoted value of the key `name`.
BareWords bare_word_mode(std::string_view name) {
  const config::Key* const key = config::find_key(name);
  if (key == nullptr) return BareWords::kValue;
  if (std::holds_alternative<config::TextListKey>(key->kind)) return BareWords::kList;
  const bool is_text =
      std::holds_alternative<config::TextKey>(key->kind) || std::holds_alternative<config::WordKey>(key->kind);
  return is_text ? BareWords::kText : BareWords::kValue;
}

void add_override(const std::string& text, config::ConfigBuilder& given) {
  const std::string name = config::override_name(text);
  if (config::is_reset(text)) {
    given.reset(name, config::override_place(text));
    return;
  }
  for (const config::Entry& entry : config::read_override(text, bare_word_mode(name))) {
    given.add_with_table(entry);
  }
}

/// Parses a flag's value as `true`, an integer or a real number, and otherwise keeps it as a string. Unlike TOML, it
/// accepts numbers such as ".1" or "04".
Json parse_flag_value(const std::string& text) {
  const std::string_view digits = std::string_view(text).substr(text.starts_with('+') ? 1 : 0);
  if (text == "true") return true;
  if (const auto integer = parse_exactly<std::int64_t>(digits)) return *integer;
  if (const auto real = parse_exactly<double>(digits)) return *real;
  return text;
}

config::Entry entry_of(const config::KeyFlag& flag) {
  const bool is_text = bare_word_mode(flag.key) == BareWords::kText;
  return {flag.key, is_text ? Json(flag.value) : parse_flag_value(flag.value),
          fmt::format("{} {}", flag.flag, config::one_line(flag.value))};
}

void add_flag(const config::KeyFlag& flag, config::ConfigBuilder& given) {
  // A test file and a test split exclude each other, so a flag for one discards an earlier setting of the other.
  if (flag.key == "data.test") given.reset("data.split", flag.flag);
  if (flag.key == "data.split.test") given.reset("data.test", flag.flag);
  given.add_with_table(entry_of(flag));
}

/// Returns true if `line` starts one of Concerto's tables or sets one of its keys. No line of a data file does.
bool is_line_of_configuration(std::string_view line) {
  constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
  if (line.starts_with(kByteOrderMark)) line.remove_prefix(kByteOrderMark.size());
  const std::size_t end = line.find_first_of("]=");
  if (end == std::string_view::npos) return false;
  std::string name(line.substr(0, end));
  std::erase_if(name, [](char letter) { return letter == ' ' || letter == '\t'; });
  if (line[end] == ']') name = name.starts_with('[') ? name.substr(1) : std::string();
  return config::is_key_or_table(name);
}

bool has_line_of_configuration(std::string_view text) {
  return std::ranges::any_of(split_at(text, '\n'), is_line_of_configuration);
}

}  // namespace

void config::assign_flag(const KeyFlag& flag, Config& config) {
  assign(key_of(config, flag.key), entry_of(flag));
}

bool config::is_configuration(const std::filesystem::path& input, bool if_empty) {
  namespace fs = std::filesystem;
  if (input.extension() == ".toml")
    storage::require_local(input, "a configuration cannot be read", "copy it to a local file");
  if (storage::is_remote(input) || (is_glob(input) && input.extension() != ".toml")) return false;
  std::error_code ignored;
  const fs::path file = storage::resolve_pipe(input);
  const fs::file_status status = fs::status(file, ignored);
  if (fs::is_directory(status)) return false;
  if (input.extension() == ".toml") return true;
  if (!fs::exists(status) && (input == "-" || input.parent_path() == "/dev/fd"))
    throw Error(ErrorCode::kBadInput, "this pipe cannot be opened, as in the workers of a job; pass a file",
                input.string());
  if (!fs::exists(status)) {
    throw Error(ErrorCode::kBadInput, "no such file; pass a data file or a TOML configuration", input.string());
  }
  if (!fs::is_regular_file(status)) return true;  // Data cannot be read from a device.
  if (fs::file_size(file, ignored) > config::kMostDocumentBytes) return false;
  const std::string text = read_file(file);
  try {
    if (!config::read_document(text, input.string()).empty()) return true;
  } catch (const Error&) {
    return has_line_of_configuration(text);
  }
  return if_empty;
}

config::RunConfig config::load_run_config(const RunSettings& settings, ConfigUse use,
                                          const std::function<ValueKind(const Config&)>& look) {
  const std::string& input = settings.input;
  const bool sets_data = std::ranges::any_of(settings.overrides, [](const std::string& one) {
    const std::string name = override_name(one);
    return name == "data.train" || name == "data";
  });
  const std::string file = !input.empty() && is_configuration(input, sets_data) ? input : std::string();
  ConfigBuilder given;
  if (!file.empty()) {
    for (const Entry& entry : read_document(read_document_file(file, "configuration"), file)) given.add(entry);
  } else if (!input.empty()) {
    given.add({"data.train", input, one_line(input)});
  }
  const ConfigBuilder of_file = given;
  std::vector<KeyFlag> flags = settings.flags;  // --test comes first, because it resets data.split.
  std::ranges::stable_partition(flags, [](const KeyFlag& flag) { return flag.key == "data.test"; });
  for (const KeyFlag& flag : flags) add_flag(flag, given);
  for (const std::string& one : settings.overrides) add_override(one, given);
  for (const KeyFlag& flag : flags) {
    if (flag.key == "security.at_rest_key") add_flag(flag, given);  // No override may turn this encryption off.
  }
  if (settings.resumed_defaults && !given.has("model.defaults"))
    add_override("model.defaults=" + settings.resumed_defaults(given.assigned()), given);
  const std::string note = look ? given.infer_objective(look) : "";
  if (!file.empty()) {
    given.require_choice_of_defaults(of_file);
    RunConfig run{given.build(use, file), file, note};
    if (run.config.data.train.empty()) check_complete(run.config, file);
    return run;
  }
  const std::string where = "command line";
  RunConfig run{given.build(ConfigUse::kAny, where), file, note};
  if (run.config.data.train.empty()) {
    throw Error(ErrorCode::kBadInput, "pass a data file or a configuration file, or set data.train (see --help)",
                where);
  }
  if (use == ConfigUse::kTraining && run.config.output.model.empty()) {
    throw Error(ErrorCode::kBadInput,
                "pass --out with the directory to write the model to, such as --out my.model (or set output.model)",
                where);
  }
  return run;
}

Config parse_config(std::string_view text, std::string_view name, const std::vector<std::string>& overrides,
                    ConfigUse use) {
  config::ConfigBuilder given;
  for (const config::Entry& entry : config::read_document(text, name)) given.add(entry);
  const config::ConfigBuilder of_text = given;
  for (const std::string& one : overrides) add_override(one, given);
  given.require_choice_of_defaults(of_text);
  return given.build(use, name);
}

Config load_config(const std::filesystem::path& file, const std::vector<std::string>& overrides, ConfigUse use) {
  return parse_config(config::read_document_file(file, "configuration"), file.string(), overrides, use);
}

}  // namespace concerto
