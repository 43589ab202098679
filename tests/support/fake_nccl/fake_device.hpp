// A device for the fake NCCL. Any memory of the host counts as its memory.
#pragma once

#include <cstddef>
#include <cstring>
#include <string>

#include "comm/nccl/nccl_device.hpp"
#include "support/fake_nccl/fake_stream.hpp"

namespace concerto {

class FakeDevice final : public NcclDevice {
 public:
  /// Whether the calling thread has been given a device.
  static inline thread_local bool is_current = false;

  [[nodiscard]] std::string place() override { return "0000:00:00.0"; }
  void make_current() override { is_current = true; }
  [[nodiscard]] Stream open_stream() override { return new FakeStream; }
  void close_stream(Stream stream) noexcept override { delete static_cast<FakeStream*>(stream); }

  [[nodiscard]] Mark mark(Stream stream) override {
    auto* event = new FakeEvent;
    record(event, stream);
    return event;
  }
  void record(Mark mark, Stream stream) override {
    static_cast<FakeEvent*>(mark)->record(static_cast<FakeStream*>(stream));
  }
  [[nodiscard]] bool is_reached(Mark mark) override { return static_cast<FakeEvent*>(mark)->mark().is_reached(); }
  void follow(Stream stream, Mark mark) override {
    static_cast<FakeEvent*>(mark)->hold_back(*static_cast<FakeStream*>(stream));
  }
  void release(Mark mark) noexcept override { delete static_cast<FakeEvent*>(mark); }

  [[nodiscard]] std::byte* allocate(std::size_t bytes) override { return new std::byte[bytes]; }
  void free(std::byte* memory) noexcept override { delete[] memory; }
  [[nodiscard]] std::byte* allocate_on_host(std::size_t bytes) override { return allocate(bytes); }
  void free_on_host(std::byte* memory) noexcept override { free(memory); }
  void copy(Stream stream, std::byte* to, const std::byte* from, std::size_t bytes) override {
    static_cast<FakeStream*>(stream)->put([=] { std::memcpy(to, from, bytes); });
  }
};

}  // namespace concerto
