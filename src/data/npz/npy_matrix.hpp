// A dense array with one or two dimensions in a .npy file. Source of the format: numpy.lib.format.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <vector>

namespace concerto::data {

struct NpyMatrix {
  std::vector<float> values;  ///< row by row
  std::uint32_t columns = 0;  ///< 1 for a vector
};

/// Reads floats of 32 or 64 bits, and with `takes_any_number` also those of 16 bits, integers and booleans. Throws
/// Error{kBadInput} for any other file. `check_size` receives the number of values before they are read.
[[nodiscard]] NpyMatrix read_npy_matrix(const std::filesystem::path& path, bool takes_any_number,
                                        const std::function<void(std::uint64_t)>& check_size = {});

}  // namespace concerto::data
