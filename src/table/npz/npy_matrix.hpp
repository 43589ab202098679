// Reads a dense array with one or two dimensions from a .npy file. The format is specified in numpy.lib.format.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <vector>

namespace concerto::data {

struct NpyMatrix {
  std::vector<float> values;  ///< The values in row-major order.
  std::uint32_t columns = 0;  ///< The number of columns, which is 1 for a vector.
};

/// Reads an array of 32-bit or 64-bit floats. With `takes_any_number`, also accepts booleans, signed integers, uint8
/// and float16. Throws Error{kBadInput} for any other file. `check_size` is called with the number of values before
/// they are read.
[[nodiscard]] NpyMatrix read_npy_matrix(const std::filesystem::path& path, bool takes_any_number,
                                        const std::function<void(std::uint64_t)>& check_size = {});

}  // namespace concerto::data
