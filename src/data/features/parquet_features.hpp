// Reads features from Parquet files. See read_feature_table.
#pragma once

#include <vector>

#include "data/bytes/part_files.hpp"
#include "data/features/feature_table.hpp"

namespace concerto::data {

[[nodiscard]] FeatureTable read_parquet_features(const std::vector<PartFile>& files, const std::string& source,
                                                 const FeatureFileOptions& options);

}  // namespace concerto::data
