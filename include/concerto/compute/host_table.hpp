// A backend's table that lies in host memory, so that its caller needs no copy of it.
#pragma once

#include <cstdint>

#include "concerto/base/aligned.hpp"
#include "concerto/compute/backend.hpp"
#include "concerto/model/factors.hpp"

namespace concerto {

/// What create_table() may return. Rows that no operation under way uses may be read and written in place.
struct HostTable final : Buffer {
  explicit HostTable(const TableShape& shape) : factors(shape), accumulators(shape.rows, 1.0F) {}
  [[nodiscard]] std::uint64_t bytes() const noexcept override {
    return FactorTable::bytes(factors.shape()) + accumulators.size() * sizeof(float);
  }
  FactorTable factors;
  AlignedVector<float> accumulators;  ///< AdaGrad's, one a row (see SgdStep)
};

}  // namespace concerto
