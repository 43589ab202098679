// The kernels of row_solver.cuh for systems of up to 64 columns.
#include "als/rows/row_solver.cuh"

namespace concerto::cuda {

template RowKernels row_kernels_of_width<64>(bool, bool);

}  // namespace concerto::cuda
