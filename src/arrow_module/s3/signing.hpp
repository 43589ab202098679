// AWS Signature Version 4, with the credentials that the AWS SDK inside Arrow finds.
#pragma once

#include <map>
#include <string>
#include <string_view>

namespace concerto::arrow_module {

using Fields = std::map<std::string, std::string>;

/// Adds the headers that authenticate a request, unless there are no credentials. `headers` has names in lower case,
/// among them "host". `path` and `query` are encoded, and the query is sorted.
void sign(const std::string& method, const std::string& path, const std::string& query, std::string_view body,
          const std::string& region, Fields& headers);

}  // namespace concerto::arrow_module
