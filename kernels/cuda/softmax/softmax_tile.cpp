// Updates a tile of items with the sum of all workers' softmax gradients. All data stays on the device.
#include "softmax/batch.hpp"

namespace concerto::cuda {
namespace {

class SoftmaxTile final : public DeviceTile {
 public:
  explicit SoftmaxTile(CudaBackend& backend) : backend_(&backend) {}

  void sum(const TileProblem& problem, std::uint32_t /*pass*/, RowRange tile, std::span<float> sums) override {
    // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast): A step with sums only reads its target.
    auto* const items = const_cast<Buffer*>(problem.moved);
    backend_->queue_softmax({problem.ratings, problem.fixed, problem.negatives, items, tile, problem.terms}, {&tile, 1},
                            sums.data());
  }

  void solve(const TileProblem& problem, std::uint32_t /*pass*/, RowRange slice, std::span<const float> totals,
             std::span<float> results) override {
    update_rows_from_sums(backend_->stream(), problem.terms, buffer_as<TableBuffer>(problem.moved), slice,
                          totals.data(), results.data());
  }

 private:
  CudaBackend* backend_;
};

}  // namespace

std::unique_ptr<DeviceTile> CudaBackend::make_softmax_tile() {
  return std::make_unique<SoftmaxTile>(*this);
}

}  // namespace concerto::cuda
