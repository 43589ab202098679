// Reads the AWS environment variables and parses the AWS profile files.
#include "arrow_module/s3/aws_settings.hpp"

#include <cctype>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <initializer_list>
#include <regex>
#include <string_view>

#include <pwd.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

namespace concerto::arrow_module {
namespace {

std::string trim_whitespace(std::string_view text) {
  const std::size_t first = text.find_first_not_of(" \t\r");
  if (first == std::string_view::npos) return {};
  return std::string(text.substr(first, text.find_last_not_of(" \t\r") + 1 - first));
}

/// Turns a heading such as `[profile  'my work']` into "profile my work".
std::string section_name(const std::string& heading) {
  const std::regex gap_or_quote(R"(\s+['"]?|['"]$)");
  return trim_whitespace(std::regex_replace(heading.substr(1, heading.rfind(']') - 1), gap_or_quote, " "));
}

std::string aws_file_path(const char* variable, const char* otherwise) {
  std::string path = first_nonempty_env({variable}, otherwise);
  if (path.starts_with("~/")) {
    const passwd* const user = getpwuid(getuid());
    path.replace(0, 1, first_nonempty_env({"HOME"}, user == nullptr ? "" : user->pw_dir));
  }
  return path;
}

using Sections = std::map<std::string, Fields>;

/// Parses a file in the syntax of Python's configparser, which AWS's tools use. An indented key below `s3 =` is
/// returned as "s3.KEY". A missing file has no sections.
Sections read_sections(const std::string& file) {
  Sections sections;
  std::ifstream lines(file);
  Fields* section = nullptr;
  std::string parent;  // The last key that is not nested. Lines that are indented further than it belong to it.
  std::size_t parent_indent = 0;
  int number = 0;
  for (std::string line; std::getline(lines, line);) {
    ++number;
    const std::string text = trim_whitespace(line);
    if (text.empty() || text.starts_with('#') || text.starts_with(';')) continue;
    const std::size_t indent = line.find_first_not_of(" \t");
    const bool is_nested = !parent.empty() && indent > parent_indent;
    const std::size_t sign = text.find_first_of("=:");
    const std::string key = lower_case(trim_whitespace(text.substr(0, sign)));
    const std::string value = trim_whitespace(text.substr(sign + 1));
    // NOLINTNEXTLINE(clang-analyzer-core.CallAndMessage): a parent exists only within a section.
    if (is_nested && !(*section)[parent].empty()) {
      (*section)[parent] += ' ' + text;
    } else if (text.starts_with('[') && text.contains(']')) {
      section = &sections[section_name(text)];
      parent.clear();
    } else if (section == nullptr || sign == std::string::npos ||
               !section->emplace((is_nested ? parent + '.' : "").append(key), value).second) {
      throw Error(ErrorCode::kBadInput,
                  "expected a [section], or a key = value that is new in its section; correct the line, and save the "
                  "file as UTF-8 without a byte order mark",
                  file + ':' + std::to_string(number));
    } else if (!is_nested) {
      parent = key;
      parent_indent = indent;
    }
  }
  // Mounting a missing file into a container creates a directory, which opens but cannot be read.
  if (std::error_code unknown; !lines.eof() && std::filesystem::exists(file, unknown))
    throw Error(ErrorCode::kBadInput, "cannot read the AWS settings; make this a readable file, or remove it", file);
  const Fields inherited = sections["DEFAULT"];
  for (auto& [name, fields] : sections) fields.insert(inherited.begin(), inherited.end());
  return sections;
}

Sections read_config_file() {
  return read_sections(aws_file_path("AWS_CONFIG_FILE", "~/.aws/config"));
}

/// Finds the system's CA certificate bundle, whose location is unknown to the libcurl bundled in a Python wheel.
std::string system_ca_bundle() {
  for (const char* const file : {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"}) {
    if (std::error_code unknown; std::filesystem::exists(file, unknown)) return file;
  }
  return {};
}

}  // namespace

std::string lower_case(std::string text) {
  for (char& letter : text) letter = static_cast<char>(std::tolower(static_cast<unsigned char>(letter)));
  return text;
}

std::string first_nonempty_env(std::initializer_list<const char*> names, const std::string& otherwise) {
  for (const char* const name : names) {
    if (const char* const value = std::getenv(name); value != nullptr && *value != '\0') return value;
  }
  return otherwise;
}

std::string name_of_profile() {
  return first_nonempty_env({"AWS_PROFILE", "AWS_DEFAULT_PROFILE"}, "default");
}

std::optional<Fields> read_profile(const std::string& name) {
  Sections credentials = read_sections(aws_file_path("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials"));
  Sections config = read_config_file();
  if (name != "default" && !credentials.contains(name) && !config.contains("profile " + name)) return std::nullopt;
  Fields configured = config["profile " + name];
  if (name == "default") configured.merge(config[name]);
  Fields profile = credentials[name];
  // The keys in the configuration file are the last choice, and are never combined with those of another source.
  if (profile.contains("aws_access_key_id") || profile.contains("credential_process") ||
      configured.contains("credential_process"))
    std::erase_if(configured, [](const auto& field) { return field.first.starts_with("aws_"); });
  profile.merge(configured);
  return profile;
}

AwsSettings read_aws_settings(const std::string& service) {
  const std::optional<Fields> found = read_profile(name_of_profile());
  if (!found) {
    throw Error(ErrorCode::kBadInput, "this profile does not exist; correct AWS_PROFILE, or create the profile",
                "the AWS profile " + name_of_profile());
  }
  Fields profile = *found;
  std::string endpoint = read_config_file()["services " + profile["services"]][service + ".endpoint_url"];
  if (endpoint.empty()) endpoint = profile["endpoint_url"];
  std::string authorities = first_nonempty_env({"AWS_CA_BUNDLE"}, profile["ca_bundle"]);
  if (authorities.empty()) authorities = first_nonempty_env({"SSL_CERT_FILE"}, system_ca_bundle());
  return {first_nonempty_env({"AWS_REGION", "AWS_DEFAULT_REGION"},
                             profile["region"].empty() ? "us-east-1" : profile["region"]),
          first_nonempty_env({service == "s3" ? "AWS_ENDPOINT_URL_S3" : "AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"},
                             endpoint),
          authorities,
          lower_case(first_nonempty_env({"AWS_USE_FIPS_ENDPOINT"}, profile["use_fips_endpoint"])) == "true"};
}

Fields encryption_headers() {
  const std::string key = trim_whitespace(first_nonempty_env({"AWS_SSE_KMS_KEY_ID"}, ""));
  const std::string kind = first_nonempty_env({"AWS_SERVER_SIDE_ENCRYPTION"}, key.empty() ? "" : "aws:kms");
  const std::string bucket_key = first_nonempty_env({"AWS_SSE_BUCKET_KEY_ENABLED"}, "");
  if (kind != "aws:kms" && kind != "aws:kms:dsse" && !(key.empty() && (kind.empty() || kind == "AES256")))
    throw Error(ErrorCode::kBadInput, "must be aws:kms, aws:kms:dsse, or AES256 without AWS_SSE_KMS_KEY_ID",
                "AWS_SERVER_SIDE_ENCRYPTION");
  if (key.find_first_of("\r\n") != std::string::npos)
    throw Error(ErrorCode::kBadInput, "must not contain a line break", "AWS_SSE_KMS_KEY_ID");
  if (!bucket_key.empty() && bucket_key != "true" && bucket_key != "false")
    throw Error(ErrorCode::kBadInput, "must be true or false", "AWS_SSE_BUCKET_KEY_ENABLED");
  Fields headers{{"x-amz-server-side-encryption", kind},
                 {"x-amz-server-side-encryption-aws-kms-key-id", key},
                 {"x-amz-server-side-encryption-bucket-key-enabled", bucket_key}};
  std::erase_if(headers, [](const auto& header) { return header.second.empty(); });
  return headers;
}

}  // namespace concerto::arrow_module
