// AWS Signature Version 4.
#pragma once

#include <string>
#include <string_view>

#include "arrow_module/s3/aws_settings.hpp"
#include "arrow_module/s3/credentials.hpp"

namespace concerto::arrow_module {

/// Adds the headers that authenticate a request, unless there are no credentials. The names in `headers` must be in
/// lower case and include "host". `path` and `query` must be URL-encoded, and the query must be sorted.
void sign(const std::string& method, const std::string& path, const std::string& query, std::string_view body,
          const std::string& region, const std::string& service, const Credentials& credentials, Fields& headers);

}  // namespace concerto::arrow_module
