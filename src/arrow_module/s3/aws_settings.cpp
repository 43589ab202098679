// Reads the AWS environment variables and parses the AWS profile files.
#include "arrow_module/s3/aws_settings.hpp"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <initializer_list>
#include <string_view>

#include "concerto/base/error.hpp"

namespace concerto::arrow_module {
namespace {

std::string trim_whitespace(std::string_view text) {
  const std::size_t first = text.find_first_not_of(" \t\r");
  if (first == std::string_view::npos) return {};
  return std::string(text.substr(first, text.find_last_not_of(" \t\r") + 1 - first));
}

/// Returns the settings in one section of an INI file. An indented key below `s3 =` is returned as "s3.KEY".
Fields read_section(const std::string& file, const std::string& wanted) {
  Fields values;
  std::ifstream lines(file);
  std::string section;
  std::string group;
  for (std::string line; std::getline(lines, line);) {
    const std::string text = trim_whitespace(line);
    if (text.starts_with('[')) section = trim_whitespace(text.substr(1, text.find(']') - 1));
    const std::size_t sign = text.find('=');
    if (section != wanted || sign == std::string::npos || text.starts_with('#') || text.starts_with(';')) continue;
    const std::string key = trim_whitespace(text.substr(0, sign));
    const std::string value = trim_whitespace(text.substr(sign + 1));
    const bool is_indented = line.front() == ' ' || line.front() == '\t';
    if (!is_indented) group = value.empty() ? key + "." : "";
    values[(is_indented ? group : "") + key] = value;
  }
  return values;
}

std::string aws_file_path(const char* variable, const char* name) {
  return first_nonempty_env({variable}, first_nonempty_env({"HOME"}, "") + "/.aws/" + name);
}

/// Finds the system's CA certificate bundle, whose location is unknown to the libcurl bundled in a Python wheel.
std::string system_ca_bundle() {
  for (const char* const file : {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"}) {
    if (std::error_code unknown; std::filesystem::exists(file, unknown)) return file;
  }
  return {};
}

}  // namespace

std::string first_nonempty_env(std::initializer_list<const char*> names, const std::string& otherwise) {
  for (const char* const name : names) {
    if (const char* const value = std::getenv(name); value != nullptr && *value != '\0') return value;
  }
  return otherwise;
}

std::string name_of_profile() {
  return first_nonempty_env({"AWS_PROFILE", "AWS_DEFAULT_PROFILE"}, "default");
}

Fields read_profile(const std::string& name) {
  Fields profile = read_section(aws_file_path("AWS_SHARED_CREDENTIALS_FILE", "credentials"), name);
  profile.merge(read_section(aws_file_path("AWS_CONFIG_FILE", "config"), "profile " + name));
  if (name == "default") profile.merge(read_section(aws_file_path("AWS_CONFIG_FILE", "config"), name));
  return profile;
}

std::string unreadable_credentials_file() {
  const std::string path = aws_file_path("AWS_SHARED_CREDENTIALS_FILE", "credentials");
  std::ifstream file(path);
  (void)file.peek();  // Mounting a missing file into a container creates a directory, which opens but cannot be read.
  std::error_code unknown;
  return std::filesystem::exists(path, unknown) && (!file.is_open() || file.bad()) ? path : "";
}

AwsSettings read_aws_settings(const std::string& service) {
  Fields profile = read_profile(name_of_profile());
  std::string endpoint = read_section(aws_file_path("AWS_CONFIG_FILE", "config"),
                                      "services " + profile["services"])[service + ".endpoint_url"];
  if (endpoint.empty()) endpoint = profile["endpoint_url"];
  std::string authorities = first_nonempty_env({"AWS_CA_BUNDLE"}, profile["ca_bundle"]);
  if (authorities.empty()) authorities = first_nonempty_env({"SSL_CERT_FILE"}, system_ca_bundle());
  return {first_nonempty_env({"AWS_REGION", "AWS_DEFAULT_REGION"},
                             profile["region"].empty() ? "us-east-1" : profile["region"]),
          first_nonempty_env({service == "s3" ? "AWS_ENDPOINT_URL_S3" : "AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"},
                             endpoint),
          authorities};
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
