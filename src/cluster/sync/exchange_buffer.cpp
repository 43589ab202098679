// Implements `ExchangeBuffer` and the layout of an all-gather (see exchange_buffer.hpp).
#include "cluster/sync/exchange_buffer.hpp"

#include <algorithm>

#include "base/system/large_array.hpp"

namespace concerto {

ExchangeBuffer::ExchangeBuffer(TrainingRun& run, std::size_t transfers) : run_(&run) {
  while (run.device != nullptr && events_.size() < transfers) {
    events_.push_back({run.device->make_event(), run.device->make_event()});
  }
}

void ExchangeBuffer::reserve(std::size_t floats) {
  // Free the old memory first, so that the old and new buffers never exist at the same time.
  if (!run_->is_in_place() && floats > host_.size()) {
    host_ = std::vector<float>();
    host_ = large_array<float>(floats);
  }
  if (run_->device != nullptr && (device_ == nullptr || floats > device_->floats().size())) {
    device_.reset();
    device_ = run_->device->allocate(floats, "exchange buffers");
  }
}

std::span<float> ExchangeBuffer::floats(BufferPart part) {
  if (part.size == 0) return {};
  return run_->device != nullptr ? device_->floats().subspan(part.first, part.size) : on_host(part);
}

std::span<std::byte> ExchangeBuffer::bytes(BufferPart part) {
  return std::as_writable_bytes(run_->is_in_place() || part.size == 0 ? floats(part) : on_host(part));
}

void ExchangeBuffer::release_to_transfer(BufferPart part, std::size_t transfer) {
  if (run_->device == nullptr || run_->sharding.ranks == 1) return;
  if (run_->is_in_place()) {
    run_->device->record(*events_[transfer].ready);
  } else if (part.size > 0) {
    run_->device->begin_download(floats(part).data(), on_host(part));
    run_->backend.finish_reads();
  }
}

void ExchangeBuffer::acquire_from_transfer(BufferPart part, std::size_t transfer) {
  if (run_->device == nullptr || run_->sharding.ranks == 1) return;
  if (run_->is_in_place()) {
    run_->device->follow(*events_[transfer].done);
  } else if (part.size > 0) {
    run_->device->upload(on_host(part), floats(part).data());
  }
}

StreamOrder ExchangeBuffer::order(std::size_t transfer) const {
  return {events_[transfer].ready->native(), events_[transfer].done->native()};
}

GatherLayout::GatherLayout(std::span<const std::size_t> floats, bool is_in_place) {
  const std::size_t padded = aligned_floats(std::ranges::max(floats));
  for (Rank worker = 0; worker < floats.size(); ++worker) {
    blocks.push_back({worker, size * sizeof(float), floats[worker] * sizeof(float)});
    size += is_in_place ? padded : floats[worker];
  }
}

}  // namespace concerto
