// The one simulated GPU of a process, which the kernel emulator, the fake CUDA runtime and the fake NCCL share.
//
// The environment variable SIMULATED_GPU holds its settings, separated by commas:
//
//   late          Streams run as late as their events allow, and the host crashes if it touches device memory.
//   eager_copies  With `late`, streams without kernels run as early as they can instead.
//   no_kernels    For counting. From the first allocation of 12 MiB, which the self-check never makes, kernels and the
//                 payloads of NCCL are skipped, and memory starts as zeros.
//   memory=N      The device has N bytes. The default is 4 GiB.
//   drop_wait=X   The wait at site X does nothing.
//   counts=DIR    At its exit, the process writes DIR/RANK.json with its counts and the sites of its waits.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>

#include "fake_stream.hpp"

namespace concerto::simulated_gpu {

/// Makes new streams late, without protecting memory.
void set_late(bool is_late) noexcept;
[[nodiscard]] bool is_late() noexcept;
[[nodiscard]] bool skips_kernels() noexcept;
/// Small transfers are never skipped, because workers check their connections with them.
[[nodiscard]] bool skips_transfer(std::size_t bytes) noexcept;

/// `pace` applies unless the device is late.
[[nodiscard]] FakeStream* open_stream(FakeStream::Pace pace);
void close_stream(FakeStream* stream);
void put_kernel(FakeStream& stream, std::function<void()> kernel);
/// The counts list as "unchecked" the kernels that the last backends of the process launched although no backend that
/// was closed before, as those of the self-check are, had launched them. Each instance of a template counts by itself.
void note_launch(const FakeStream& stream, const void* kernel, const char* name);
/// Until the stream has done its present work, allocations and copies of ordinary host memory count as "beside_nccl".
void note_transfer(const FakeStream& stream);
void copy(FakeStream& stream, void* to, const void* from, std::size_t bytes);

/// Fresh memory holds NaN. Null if the device is full.
[[nodiscard]] void* allocate(std::size_t bytes) noexcept;
/// Waits for all streams, as CUDA does.
void release(void* memory) noexcept;
[[nodiscard]] void* allocate_pinned(std::size_t bytes) noexcept;
void release_pinned(void* memory) noexcept;
[[nodiscard]] bool is_on_device(const void* memory, std::size_t bytes);
[[nodiscard]] bool is_pinned(const void* memory, std::size_t bytes);
[[nodiscard]] std::uint64_t total_bytes() noexcept;
[[nodiscard]] std::uint64_t free_bytes();

/// `site` is the return address of the call that waits.
void wait_on_host(const FakeStream::Mark& mark, const void* site);
void wait_in_stream(FakeStream& stream, const FakeEvent& event, const void* site);

/// `name` is a string literal.
void count(std::string_view name, std::uint64_t amount = 1);

}  // namespace concerto::simulated_gpu
