// Reads AWS settings from environment variables and profiles.
#pragma once

#include <map>
#include <string>

namespace concerto::arrow_module {

using Fields = std::map<std::string, std::string>;

struct AwsSettings {
  std::string region;
  std::string endpoint;   ///< A URL, or empty to use AWS itself.
  std::string ca_bundle;  ///< The path of a CA certificate bundle, or empty.
};

/// Returns the value of the first of these environment variables that is not empty, or else `otherwise`.
[[nodiscard]] std::string first_nonempty_env(std::initializer_list<const char*> names, const std::string& otherwise);

[[nodiscard]] std::string name_of_profile();
/// Returns the settings of a profile, merged from the credentials file and the configuration file.
[[nodiscard]] Fields read_profile(const std::string& name);
/// Returns the path of the credentials file if it exists but cannot be read, and otherwise an empty string.
[[nodiscard]] std::string unreadable_credentials_file();

/// Returns the settings for `service`, which is "s3" or "sts". The AWS_* environment variables take precedence over the
/// profile.
[[nodiscard]] AwsSettings read_aws_settings(const std::string& service);

/// Returns the headers that request server-side encryption of a new object.
[[nodiscard]] Fields encryption_headers();

}  // namespace concerto::arrow_module
