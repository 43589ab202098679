// S3 as an object store.
#pragma once

#include "base/storage/object_store.hpp"

namespace concerto::arrow_module {

/// Credentials, region and endpoint come from the AWS variables and files. Errors never contain them.
[[nodiscard]] storage::ObjectStore& s3_store();

}  // namespace concerto::arrow_module
