// What goes in several streams, on a host machine whose streams are as late as a device may be: rows that travel beside
// later work are those that were solved, and a wait that is missing shows.
#include "runtime/transfers.hpp"

#include <algorithm>
#include <numeric>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "compute/backends.hpp"
#include "device/launch.cuh"
#include "streams.hpp"
#include "support/same_bytes.hpp"
#include "train/trainer.hpp"
#include "unit/train/small_data.hpp"

namespace concerto::cuda {
namespace {

using test::same_bytes;
using testing::Each;

/// Late streams as long as it lives; what works in them lives inside.
struct Late {
  Late() { simt::set_late_streams(true); }
  ~Late() { simt::set_late_streams(false); }
};

__global__ void put_value(float* to, float value) {
  to[threadIdx.x] = value;
}

float first_of(PinnedBytes& pinned) {
  return *static_cast<const float*>(pinned.data());
}

TEST(LateStreams, AWaitThatIsMissingShows) {
  const Late late;
  const Stream work;
  const Stream copies;
  PinnedBytes pinned(sizeof(float));
  std::vector<float> device(32, 0.0F);
  launch(work, "put_value", put_value, {.block = 32}, device.data(), 1.0F);
  copy_to_pinned(copies, pinned.data(), device.data(), sizeof(float));
  copies.wait();
  EXPECT_EQ(first_of(pinned), 0.0F) << "nobody waited for the kernel";

  Event computed;
  computed.record(work);
  launch(work, "put_value", put_value, {.block = 32}, device.data(), 2.0F);
  copies.wait_for(computed);
  copy_to_pinned(copies, pinned.data(), device.data(), sizeof(float));
  copies.wait();
  EXPECT_EQ(first_of(pinned), 1.0F) << "what comes after the event is not waited for";
  work.wait();
  EXPECT_THAT(device, Each(2.0F));
}

TEST(LateStreams, OrdinaryMemoryIsFreeWhenItsCopyReturns) {
  const Late late;
  const Stream stream;
  MemoryPool pool;
  std::vector<float> host(32, 1.0F);
  const DeviceArray<float> device(pool, stream, host, "a copy");
  std::ranges::fill(host, -1.0F);
  copy_to_host(stream, host.data(), device.data(), device.bytes());
  EXPECT_THAT(host, Each(1.0F));
}

TEST(Downloads, BringWhatWasComputedBesideLaterWork) {
  const Late late;
  const Stream work;
  std::vector<float> device(64, 0.0F);
  std::vector<float> host(64, -1.0F);
  Downloads downloads;
  for (int round = 1; round <= 3; ++round) {  // memory of one round serves the next
    for (std::size_t half = 0; half < 2; ++half) {
      const float value = static_cast<float>(round) + 0.5F * static_cast<float>(half);
      launch(work, "put_value", put_value, {.block = 32}, device.data() + 32 * half, value);
      downloads.begin(work, host.data() + 32 * half, device.data() + 32 * half, 32 * sizeof(float));
    }
    downloads.finish();
    EXPECT_THAT(std::vector<float>(host.begin(), host.begin() + 32), Each(static_cast<float>(round)));
    EXPECT_THAT(std::vector<float>(host.begin() + 32, host.end()), Each(static_cast<float>(round) + 0.5F));
  }
}

TEST(Uploads, TakeWhatMayChangeAtOnce) {
  const Late late;
  const Stream stream;
  std::vector<float> host((Uploads::kSlots + 3) * Uploads::kSlotBytes / sizeof(float) + 5);
  std::vector<float> device(host.size());
  std::iota(host.begin(), host.end(), 1.0F);
  const std::vector<float> expected = host;
  Uploads uploads;
  uploads.copy(stream, device.data(), host.data(), host.size() * sizeof(float));
  std::ranges::fill(host, -1.0F);
  stream.wait();
  EXPECT_TRUE(device == expected);
}

TEST(LateStreams, TrainingIsTheSameHoweverLateItsStreamsAre) {
  const Dataset data = test::planted_data(300, 150);
  TrainOptions options;
  options.objective.regularization = 0.05;
  options.objective.biases = true;
  options.objective.bias_regularization = 0.05;
  options.rank = 8;
  options.epochs = 2;
  for (const auto& [solver, inner] :
       {std::pair(SolverKind::kAls, InnerSolver::kCg), std::pair(SolverKind::kAls, InnerSolver::kCholesky),
        std::pair(SolverKind::kSgd, InnerSolver::kCg)}) {
    SCOPED_TRACE(static_cast<int>(solver));
    options.solver = solver;
    options.inner = inner;
    const auto trained = [&] {
      const auto backend = make_cuda_backend({.gather = Gather::kBf16, .deterministic = true});
      return train(*backend, data, nullptr, nullptr, options, std::nullopt, {}, {});
    };
    const TrainResult expected = trained();
    const Late late;
    const TrainResult actual = trained();
    EXPECT_TRUE(same_bytes(actual.users, expected.users));
    EXPECT_TRUE(same_bytes(actual.items, expected.items));
  }
}

}  // namespace
}  // namespace concerto::cuda
