// Reads AWS settings from environment variables and profiles.
#pragma once

#include <map>
#include <optional>
#include <string>

namespace concerto::arrow_module {

using Fields = std::map<std::string, std::string>;

struct AwsSettings {
  std::string region;
  std::string endpoint;    ///< A URL, or empty to use AWS itself.
  std::string ca_bundle;   ///< The path of a CA certificate bundle, or empty.
  bool uses_fips = false;  ///< Whether to use the FIPS endpoints of AWS if `endpoint` is empty.
};

[[nodiscard]] std::string lower_case(std::string text);

/// Returns the value of the first of these environment variables that is not empty, or else `otherwise`.
[[nodiscard]] std::string first_nonempty_env(std::initializer_list<const char*> names, const std::string& otherwise);

[[nodiscard]] std::string name_of_profile();
/// Returns the settings of a profile, merged from the credentials file and the configuration file, or nothing if it
/// does not exist. The profile "default" always exists. Throws Error{kBadInput} if a file cannot be read or parsed.
[[nodiscard]] std::optional<Fields> read_profile(const std::string& name);

/// Returns the settings for `service`, which is "s3" or "sts". The AWS_* environment variables take precedence over the
/// profile. Throws Error{kBadInput} if the profile does not exist.
[[nodiscard]] AwsSettings read_aws_settings(const std::string& service);

/// Returns the headers that request server-side encryption of a new object.
[[nodiscard]] Fields encryption_headers();

}  // namespace concerto::arrow_module
