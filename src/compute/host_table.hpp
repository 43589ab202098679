// A backend's factor matrix in host memory, which the caller can access without a copy.
#pragma once

#include <cstdint>

#include "concerto/base/aligned.hpp"
#include "concerto/model/factors.hpp"

#include "compute/backend.hpp"

namespace concerto {

/// The buffer that `Backend::create_table` may return. Rows may be read and written in place while no running operation
/// uses them.
struct HostTable final : Buffer {
  explicit HostTable(const TableShape& shape) : factors(shape), accumulators(shape.rows, 1.0F) {}
  [[nodiscard]] std::uint64_t bytes() const noexcept override {
    return FactorTable::bytes(factors.shape()) + accumulators.size() * sizeof(float);
  }
  FactorTable factors;
  AlignedVector<float> accumulators;  ///< The AdaGrad accumulator of each row (see `SgdStep`).
};

}  // namespace concerto
