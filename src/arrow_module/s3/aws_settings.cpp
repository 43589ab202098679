// Reads the AWS variables, and the profile in the AWS configuration file.
#include "arrow_module/s3/aws_settings.hpp"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <initializer_list>
#include <map>
#include <string_view>

namespace concerto::arrow_module {
namespace {

std::string without_blanks(std::string_view text) {
  const std::size_t first = text.find_first_not_of(" \t\r");
  if (first == std::string_view::npos) return {};
  return std::string(text.substr(first, text.find_last_not_of(" \t\r") + 1 - first));
}

/// The keys of one section. An indented key below `s3 =` is returned as "s3.KEY".
std::map<std::string, std::string> read_section(const std::string& file, const std::string& wanted) {
  std::map<std::string, std::string> values;
  std::ifstream lines(file);
  std::string section;
  std::string group;
  for (std::string line; std::getline(lines, line);) {
    const std::string text = without_blanks(line);
    if (text.starts_with('[')) section = without_blanks(text.substr(1, text.find(']') - 1));
    const std::size_t sign = text.find('=');
    if (section != wanted || sign == std::string::npos || text.starts_with('#') || text.starts_with(';')) continue;
    const std::string key = without_blanks(text.substr(0, sign));
    const std::string value = without_blanks(text.substr(sign + 1));
    const bool is_indented = line.front() == ' ' || line.front() == '\t';
    if (!is_indented) group = value.empty() ? key + "." : "";
    values[(is_indented ? group : "") + key] = value;
  }
  return values;
}

/// The libcurl of a wheel does not know where this system keeps its certificates.
std::string system_authorities() {
  for (const char* const file : {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"}) {
    if (std::error_code unknown; std::filesystem::exists(file, unknown)) return file;
  }
  return {};
}

}  // namespace

std::string first_variable(std::initializer_list<const char*> names, const std::string& otherwise) {
  for (const char* const name : names) {
    if (const char* const value = std::getenv(name); value != nullptr && *value != '\0') return value;
  }
  return otherwise;
}

AwsSettings read_aws_settings() {
  const std::string file = first_variable({"AWS_CONFIG_FILE"}, first_variable({"HOME"}, "") + "/.aws/config");
  const std::string name = first_variable({"AWS_PROFILE", "AWS_DEFAULT_PROFILE"}, "default");
  auto profile = read_section(file, "profile " + name);
  if (name == "default") profile.merge(read_section(file, name));
  std::string endpoint = read_section(file, "services " + profile["services"])["s3.endpoint_url"];
  if (endpoint.empty()) endpoint = profile["endpoint_url"];
  std::string authorities = first_variable({"AWS_CA_BUNDLE"}, profile["ca_bundle"]);
  if (authorities.empty()) authorities = first_variable({"SSL_CERT_FILE"}, system_authorities());
  return {first_variable({"AWS_REGION", "AWS_DEFAULT_REGION"}, profile["region"]),
          first_variable({"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"}, endpoint), authorities};
}

}  // namespace concerto::arrow_module
