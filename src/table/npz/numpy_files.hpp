// Reads the dense arrays of NumPy (.npy) and the sparse matrices of SciPy (.npz).
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <vector>

#include "table/reader.hpp"

namespace concerto::data {

struct NpyMatrix {
  std::vector<float> values;  ///< The values in row-major order.
  std::uint32_t columns = 0;  ///< The number of columns, which is 1 for a vector.
};

/// Reads an array of 32-bit or 64-bit floats with one or two dimensions. With `takes_any_number`, also accepts
/// booleans, integers and float16. Throws Error{kBadInput} for any other file. `check_size` is called with the number
/// of values before they are read.
[[nodiscard]] NpyMatrix read_npy_matrix(const std::filesystem::path& path, bool takes_any_number,
                                        const std::function<void(std::uint64_t)>& check_size = {});

/// Reads a CSR matrix as scipy.sparse.save_npz writes it. Its rows are users, and its columns are items. Throws
/// Error{kUnsupported} for other sparse forms, and for big-endian and complex numbers.
[[nodiscard]] RawRatings read_npz(const std::filesystem::path& path, const ReadOptions& options);

}  // namespace concerto::data
