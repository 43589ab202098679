// The manifest as JSON. The last member is a checksum of all text before it, so that damage to the manifest itself is
// found; it is checked on the text, before any value is believed.
#include "model/manifest.hpp"

#include <array>
#include <charconv>
#include <cmath>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "base/json.hpp"
#include "model/losses.hpp"
#include "model/metadata.hpp"

namespace concerto::model {
namespace {

constexpr std::string_view kFormat = "concerto-model";
/// 2: files of rows have a checksum for each piece. 3: says what the model was trained on, with two files for that.
constexpr std::uint64_t kFormatVersion = 3;
constexpr std::uint64_t kOldestVersion = 1;
constexpr std::string_view kChecksumMember = ",\n  \"manifest_checksum\": \"";
constexpr std::string_view kTextEnd = "\"\n}\n";
constexpr std::size_t kChecksumDigits = 16;  // of each checksum, the manifest's own and those of pieces

constexpr std::array<std::pair<Confidence, std::string_view>, 2> kConfidences{
    {{Confidence::kOnePlus, "one_plus"}, {Confidence::kProduct, "product"}}};

/// Positions are integers to older readers. A member of its own tells them apart.
constexpr std::array<std::pair<IdType, std::string_view>, 3> kIdTypes{
    {{IdType::kInteger, "integer"}, {IdType::kString, "string"}, {IdType::kPosition, "integer"}}};

/// All lists but the first are optional, and older readers ignore them.
constexpr std::array kFileLists{std::pair("files", &Manifest::files), std::pair("seen_files", &Manifest::seen_files),
                                std::pair("feature_files", &Manifest::feature_files),
                                std::pair("adjustment_files", &Manifest::adjustment_files)};

template <class Names, class Value>
std::string_view name_of(const Names& names, Value value) {
  for (const auto& [one, name] : names) {
    if (one == value) return name;
  }
  return {};
}

std::string checksum_of(std::string_view text) {
  return checksum_text(checksum(std::as_bytes(std::span(text.data(), text.size()))));
}

/// A member of a JSON object with its path for messages; every access is checked.
class Member {
 public:
  Member(const Json& value, std::string path, std::string_view where)
      : value_(value), path_(std::move(path)), where_(where) {}

  [[nodiscard]] Member at(const char* name) const {
    if (!value_.is_object() || !value_.contains(name)) fail(fmt::format("is missing the field \"{}\"", name));
    return {value_[name], path_.empty() ? name : fmt::format("{}.{}", path_, name), where_};
  }

  [[nodiscard]] std::uint64_t count(std::uint64_t highest) const {
    if (!value_.is_number_unsigned()) fail("must be a non-negative integer");
    const auto number = value_.get<std::uint64_t>();
    if (number > highest) fail(fmt::format("must be at most {}, not {}", highest, number));
    return number;
  }

  [[nodiscard]] double real() const {
    if (!value_.is_number()) fail("must be a number");
    const auto number = value_.get<double>();
    if (!std::isfinite(number)) fail("must be finite");
    return number;
  }

  [[nodiscard]] double not_negative() const {
    const double number = real();
    if (number < 0.0) fail("must not be negative");
    return number;
  }

  [[nodiscard]] float single() const {
    const double number = real();
    if (std::fabs(number) > std::numeric_limits<float>::max()) fail("must fit in 32 bits");
    return static_cast<float>(number);
  }

  [[nodiscard]] bool flag() const {
    if (!value_.is_boolean()) fail("must be true or false");
    return value_.get<bool>();
  }

  [[nodiscard]] std::string text() const {
    if (!value_.is_string()) fail("must be a string");
    return value_.get<std::string>();
  }

  [[nodiscard]] std::vector<std::string> texts() const {
    if (!value_.is_array()) fail("must be a list of strings");
    std::vector<std::string> all;
    for (const Json& one : value_) all.push_back(Member(one, path_, where_).text());
    return all;
  }

  /// Checksums, one after another, sixteen lower-case digits each.
  [[nodiscard]] std::vector<std::uint64_t> checksums() const {
    const std::string digits = text();
    if (digits.size() % kChecksumDigits != 0) fail("must consist of checksums of 16 hexadecimal digits each");
    std::vector<std::uint64_t> values(digits.size() / kChecksumDigits);
    for (std::size_t k = 0; k < values.size(); ++k) {
      const char* begin = digits.data() + k * kChecksumDigits;
      const auto [end, status] = std::from_chars(begin, begin + kChecksumDigits, values[k], 16);
      if (status != std::errc{} || end != begin + kChecksumDigits)
        fail("must consist of checksums of 16 hexadecimal digits each");
    }
    return values;
  }

  [[nodiscard]] bool has(const char* name) const { return value_.is_object() && value_.contains(name); }

  [[nodiscard]] const Json& object() const {
    if (!value_.is_object()) fail("must be an object");
    return value_;
  }

  template <class Names>
  [[nodiscard]] auto word(const Names& names) const {
    const std::string wanted = text();
    for (const auto& [one, name] : names) {
      if (name == wanted) return one;
    }
    fail(fmt::format("has an unknown value \"{}\"", wanted));
  }

  template <class Body>
  void for_each(const Body& body) const {
    for (const auto& [name, value] : object().items())
      body(name, Member(value, fmt::format("{}.{}", path_, name), where_));
  }

 private:
  [[noreturn]] void fail(const std::string& problem) const {
    throw Error(ErrorCode::kCorrupt, fmt::format("{} {}", path_.empty() ? "the manifest" : path_, problem),
                std::string(where_));
  }

  const Json& value_;
  std::string path_;
  std::string_view where_;
};

Json objective_json(const Objective& objective) {
  Json json;
  json["kind"] = name_of(kObjectiveNames, objective.kind);
  json["regularization"] = objective.regularization;
  json["regularization_exponent"] = objective.regularization_exponent;
  json["biases"] = objective.biases;
  json["bias_regularization"] = objective.bias_regularization;
  json["mean"] = objective.mean;
  json["unobserved_weight"] = objective.unobserved_weight;
  json["alpha"] = objective.alpha;
  json["confidence"] = name_of(kConfidences, objective.confidence);
  if (objective.nonnegative) json["nonnegative"] = true;
  for (const auto& [name, member] : loss_of(objective).parameters) json[name] = objective.*member;
  return json;
}

Objective objective_from(const Member& json) {
  Objective objective{.kind = json.at("kind").word(kObjectiveNames),
                      .regularization = json.at("regularization").not_negative(),
                      .regularization_exponent = json.at("regularization_exponent").real(),
                      .biases = json.at("biases").flag(),
                      .bias_regularization = json.at("bias_regularization").not_negative(),
                      .mean = json.at("mean").real(),
                      .unobserved_weight = json.at("unobserved_weight").not_negative(),
                      .alpha = json.at("alpha").not_negative(),
                      .confidence = json.at("confidence").word(kConfidences)};
  objective.nonnegative = json.has("nonnegative") && json.at("nonnegative").flag();
  for (const auto& [name, member] : loss_of(objective).parameters) objective.*member = json.at(name).not_negative();
  return objective;
}

Json file_json(const FileRecord& file) {
  std::string checksums;
  for (const std::uint64_t value : file.checksums) checksums += checksum_text(value);
  if (file.piece_bytes == 0) return {{"bytes", file.bytes}, {"checksum", checksums}};
  return {{"bytes", file.bytes}, {"piece_bytes", file.piece_bytes}, {"checksums", checksums}};
}

FileRecord file_from(const std::string& name, const Member& json) {
  constexpr std::uint64_t kAny = std::numeric_limits<std::uint64_t>::max();
  FileRecord file{name, json.at("bytes").count(kAny), 0, {}};
  if (json.has("piece_bytes")) file.piece_bytes = json.at("piece_bytes").count(kAny / 2);
  file.checksums = json.at(file.piece_bytes == 0 ? "checksum" : "checksums").checksums();
  return file;
}

Json checked_version(std::string_view text, std::string_view where) {
  Json json = parse_stored_json(text, where);
  const Member top(json, {}, where);
  if (!json.is_object() || !json.contains("format") || json["format"] != kFormat) {
    throw Error(ErrorCode::kBadInput, "file is not a model manifest", std::string(where));
  }
  const std::uint64_t version = top.at("format_version").count(std::numeric_limits<std::uint64_t>::max());
  if (version < kOldestVersion || version > kFormatVersion) {
    throw Error(ErrorCode::kUnsupported,
                fmt::format("unsupported model format version {}; this version of Concerto reads versions {} to {}",
                            version, kOldestVersion, kFormatVersion),
                std::string(where));
  }
  return json;
}

void check_checksum(std::string_view text, std::string_view where) {
  const std::size_t tail = kChecksumMember.size() + kChecksumDigits + kTextEnd.size();
  if (text.size() > tail) {
    const std::string_view body = text.substr(0, text.size() - tail);
    if (text.substr(body.size()) == fmt::format("{}{}{}", kChecksumMember, checksum_of(body), kTextEnd)) return;
  }
  throw Error(ErrorCode::kCorrupt, "file is corrupt: its checksum does not match", std::string(where));
}

}  // namespace

std::string manifest_text(const Manifest& manifest) {
  Json json;
  json["format"] = kFormat;
  json["format_version"] = kFormatVersion;
  json["users"] = manifest.users;
  json["items"] = manifest.items;
  json["rank"] = manifest.rank;
  json["objective"] = objective_json(manifest.objective);
  json["values_ignored"] = manifest.values_ignored;
  json["lowest_value"] = manifest.lowest_value;
  json["highest_value"] = manifest.highest_value;
  json["config"] = Json::parse(manifest.config.json());
  json["metrics"] = metrics_json(manifest.metrics);
  json["trained"] = provenance_json(manifest.trained);
  if (manifest.reference_time) json["reference_time"] = *manifest.reference_time;
  if (manifest.given_keys) json["given_keys"] = *manifest.given_keys;
  if (manifest.user_id_type != IdType::kUnknown) json["user_id_type"] = name_of(kIdTypes, manifest.user_id_type);
  if (manifest.item_id_type != IdType::kUnknown) json["item_id_type"] = name_of(kIdTypes, manifest.item_id_type);
  if (manifest.user_id_type == IdType::kPosition) json["user_order"] = "matrix";
  if (manifest.item_id_type == IdType::kPosition) json["item_order"] = "matrix";
  json["files"] = Json::object();
  for (const auto& [name, list] : kFileLists) {
    for (const FileRecord& file : manifest.*list) json[name][file.name] = file_json(file);
  }
  std::string text = json.dump(2, ' ', false, Json::error_handler_t::replace);
  text.resize(text.size() - std::string_view("\n}").size());
  return fmt::format("{}{}{}{}", text, kChecksumMember, checksum_of(text), kTextEnd);
}

Manifest parse_manifest(std::string_view text, std::string_view where) {
  const Json json = checked_version(text, where);
  check_checksum(text, where);
  const Member top(json, {}, where);
  Manifest manifest;
  manifest.digest = checksum(std::as_bytes(std::span(text)));
  manifest.users = static_cast<RowIndex>(top.at("users").count(kMaxRows));
  manifest.items = static_cast<RowIndex>(top.at("items").count(kMaxRows));
  manifest.rank = static_cast<std::uint32_t>(top.at("rank").count(kHighestRank));
  manifest.objective = objective_from(top.at("objective"));
  manifest.values_ignored = top.at("values_ignored").flag();
  manifest.lowest_value = top.at("lowest_value").single();
  manifest.highest_value = top.at("highest_value").single();
  manifest.config = StoredConfig(top.at("config").object().dump(), where);
  for (const auto& [name, value] : top.at("metrics").object().items())
    manifest.metrics.emplace_back(name, value.is_number() ? value.get<double>() : std::nan(""));
  if (top.has("trained")) manifest.trained = parse_provenance(top.at("trained").object());
  if (const std::uint32_t least = loss_of(manifest.objective).min_factors; manifest.rank < least)
    throw Error(ErrorCode::kCorrupt, fmt::format("rank must be at least {}", least), std::string(where));
  if (manifest.objective.temperature == 0.0)
    throw Error(ErrorCode::kCorrupt, "temperature must be positive", std::string(where));
  for (const auto& [list, member] : kFileLists) {
    std::vector<FileRecord>& files = manifest.*member;
    if (member != &Manifest::files && !top.has(list)) continue;
    top.at(list).for_each([&](const std::string& name, const Member& file) { files.push_back(file_from(name, file)); });
  }
  if (top.has("reference_time")) manifest.reference_time = top.at("reference_time").real();
  if (top.has("given_keys")) manifest.given_keys = top.at("given_keys").texts();
  if (top.has("user_id_type")) manifest.user_id_type = top.at("user_id_type").word(kIdTypes);
  if (top.has("item_id_type")) manifest.item_id_type = top.at("item_id_type").word(kIdTypes);
  if (top.has("user_order")) manifest.user_id_type = IdType::kPosition;
  if (top.has("item_order")) manifest.item_id_type = IdType::kPosition;
  return manifest;
}

void check_manifest_text(std::string_view text, std::string_view where) {
  (void)checked_version(text, where);
  check_checksum(text, where);
}

}  // namespace concerto::model
