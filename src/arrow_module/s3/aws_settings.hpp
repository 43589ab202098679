// The AWS settings other than the credentials.
#pragma once

#include <string>

namespace concerto::arrow_module {

/// Each is empty if it is not set.
struct AwsSettings {
  std::string region;
  std::string endpoint;     ///< a URL
  std::string authorities;  ///< a file of trusted certificates
};

/// Returns the first of these environment variables that is not empty.
[[nodiscard]] std::string first_variable(std::initializer_list<const char*> names, const std::string& otherwise);

/// Variables take precedence over the profile in the configuration file.
[[nodiscard]] AwsSettings read_aws_settings();

}  // namespace concerto::arrow_module
