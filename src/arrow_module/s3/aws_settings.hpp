// The AWS variables and profiles.
#pragma once

#include <map>
#include <string>

namespace concerto::arrow_module {

using Fields = std::map<std::string, std::string>;

struct AwsSettings {
  std::string region;
  std::string endpoint;     ///< a URL, or empty for AWS
  std::string authorities;  ///< a file of trusted certificates, or empty
};

/// Returns the first of these environment variables that is not empty.
[[nodiscard]] std::string first_variable(std::initializer_list<const char*> names, const std::string& otherwise);

[[nodiscard]] std::string name_of_profile();
/// The keys of a profile in both the credentials file and the configuration file.
[[nodiscard]] Fields read_profile(const std::string& name);
/// Returns the path of the credentials file if that exists but cannot be read, or else nothing.
[[nodiscard]] std::string unreadable_credentials_file();

/// `service` is "s3" or "sts". Variables take precedence over the profile.
[[nodiscard]] AwsSettings read_aws_settings(const std::string& service);

/// The headers that ask the store to encrypt a new object.
[[nodiscard]] Fields encryption_headers();

}  // namespace concerto::arrow_module
