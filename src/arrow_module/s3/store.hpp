// The implementation of `storage::ObjectStore` for S3.
#pragma once

#include "io/storage/object_store.hpp"

namespace concerto::arrow_module {

/// Returns the S3 store. Its credentials, region and endpoint come from the usual AWS sources, such as environment
/// variables and profile files, and never appear in errors.
[[nodiscard]] storage::ObjectStore& s3_store();

}  // namespace concerto::arrow_module
