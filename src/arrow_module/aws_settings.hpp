// The AWS settings that Arrow does not look up by itself. The AWS SDK inside Arrow finds the credentials.
#pragma once

#include <string>

namespace concerto::arrow_module {

/// Each is empty if it is not set.
struct AwsSettings {
  std::string region;
  std::string endpoint;     ///< a URL
  std::string authorities;  ///< a file of trusted certificates
};

/// Variables take precedence over the profile in the configuration file.
[[nodiscard]] AwsSettings read_aws_settings();

}  // namespace concerto::arrow_module
