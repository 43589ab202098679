// Binary search in the sorted column indices of a sparse row.
#pragma once

#include "concerto/base/ids.hpp"

#include "device/simt.cuh"

namespace concerto::cuda {

/// Returns the first index in [begin, end) whose column is at least `column`, or `end` if there is none.
__device__ inline EntryIndex lower_bound_column(const RowIndex* columns, EntryIndex begin, EntryIndex end,
                                                RowIndex column) {
  while (begin < end) {
    const EntryIndex middle = begin + (end - begin) / 2;
    if (columns[middle] < column) {
      begin = middle + 1;
    } else {
      end = middle;
    }
  }
  return begin;
}

}  // namespace concerto::cuda
