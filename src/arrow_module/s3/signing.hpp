// AWS Signature Version 4.
#pragma once

#include <string>
#include <string_view>

#include "arrow_module/s3/aws_settings.hpp"
#include "arrow_module/s3/credentials.hpp"

namespace concerto::arrow_module {

/// Adds the headers that authenticate a request, unless there are no credentials. `headers` has names in lower case,
/// among them "host". `path` and `query` are encoded, and the query is sorted.
void sign(const std::string& method, const std::string& path, const std::string& query, std::string_view body,
          const std::string& region, const std::string& service, const Credentials& credentials, Fields& headers);

}  // namespace concerto::arrow_module
