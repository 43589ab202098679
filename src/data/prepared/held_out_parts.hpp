// The parts that the temporary directory of a job has beside the training set.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/held_out.hpp"

namespace concerto::prepared {

inline constexpr const char* kTestPart = "test";
inline constexpr const char* kValidationPart = "validation";
inline constexpr const char* kLeftOutPart = "left_out";  ///< See BuiltDataset::left_out.

/// The result is not there if the directory has no such part. Throws the errors of Dataset::open.
[[nodiscard]] SharedHeldOut open_part(const std::filesystem::path& directory, const std::string& name,
                                      std::uint64_t unknown_users, ThreadPool& pool);

}  // namespace concerto::prepared
