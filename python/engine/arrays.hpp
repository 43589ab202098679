// Types and conversions for passing NumPy arrays into and out of the engine.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include <nanobind/nanobind.h>
#include <nanobind/ndarray.h>
#include <nanobind/stl/optional.h>
#include <nanobind/stl/pair.h>
#include <nanobind/stl/string.h>
#include <nanobind/stl/variant.h>
#include <nanobind/stl/vector.h>

#include "concerto/data/ratings.hpp"
#include "concerto/model/factors.hpp"

#include "compute/backend.hpp"

namespace concerto::python {

namespace nb = nanobind;

template <class T, std::size_t kDimensions>
using Input = nb::ndarray<const T, nb::numpy, nb::ndim<kDimensions>, nb::c_contig, nb::device::cpu>;
using FactorArray = Input<float, 2>;
using Int64Array = Input<std::int64_t, 1>;

/// An array that the engine fills and then hands to NumPy with `release`. It owns its memory until then.
template <class T, std::size_t kDimensions>
class Output {
 public:
  using Array = nb::ndarray<T, nb::numpy, nb::ndim<kDimensions>, nb::c_contig, nb::device::cpu>;

  template <class... Sizes>
  explicit Output(Sizes... sizes)
      : shape_{static_cast<std::size_t>(sizes)...}, values_(new T[(static_cast<std::size_t>(sizes) * ... * 1) + 1]) {}
  [[nodiscard]] T* data() noexcept { return values_.get(); }
  [[nodiscard]] Array release() {
    T* const values = values_.release();
    const nb::capsule owner(values, [](void* memory) noexcept { delete[] static_cast<T*>(memory); });
    return Array(values, kDimensions, shape_, owner);
  }

 private:
  std::size_t shape_[kDimensions];
  std::unique_ptr<T[]> values_;
};

/// A CSR matrix that refers to NumPy arrays and keeps them alive. The Python code has validated their contents.
struct SparseRows {
  Input<std::uint64_t, 1> offsets;
  Input<std::uint32_t, 1> columns;
  Input<float, 1> values;  ///< Empty if all values are 1.
  std::uint32_t column_count = 0;

  [[nodiscard]] CompressedRows view() const {
    return {static_cast<RowIndex>(offsets.shape(0) - 1),
            column_count,
            {offsets.data(), offsets.shape(0)},
            {columns.data(), columns.shape(0)},
            {values.data(), values.shape(0)}};
  }
};

[[nodiscard]] FactorTable to_factor_table(const FactorArray& rows);
[[nodiscard]] std::unique_ptr<Buffer> upload(const FactorArray& rows, Backend& backend);
[[nodiscard]] Output<float, 2> to_output_array(const FactorTable& table);

}  // namespace concerto::python
