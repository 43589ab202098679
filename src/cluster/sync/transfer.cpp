// Lays out the pieces of a round, and hands them between the backend and the communicator (see transfer.hpp).
#include "cluster/sync/transfer.hpp"

#include <algorithm>
#include <utility>

namespace concerto {
namespace {

std::size_t floats_up_to_last(std::span<const RowRange> parts, std::size_t width) {
  return parts.empty() ? 0 : std::ranges::max(parts, {}, &RowRange::end).end * width;
}

std::span<float> floats_of_part(std::span<float> all, RowRange rows, std::size_t width) {
  return all.subspan(rows.begin * width, rows.size() * width);
}

}  // namespace

std::vector<RowRange> back_to_back(std::span<const RowIndex> sizes) {
  std::vector<RowRange> parts;
  RowIndex end = 0;
  for (const RowIndex size : sizes) parts.push_back({std::exchange(end, end + size), end});
  return parts;
}

Transfer::Transfer(Backend& backend, Rank self)
    : backend_(&backend), device_(device_of(backend)), self_(self), floats_(backend, "exchange buffers") {
  if (device_ == nullptr) return;
  ready_ = device_->make_event();
  done_ = device_->make_event();
}

std::span<float> Transfer::lay_out(RoundShape shape, bool is_in_place) {
  constexpr std::size_t kAlignedFloats = 16;
  shape_ = std::move(shape);
  is_in_place_ = is_in_place;
  const std::size_t outgoing = floats_up_to_last(shape_.to, shape_.width);
  outgoing_ = (outgoing + kAlignedFloats - 1) / kAlignedFloats * kAlignedFloats;
  const std::span<float> all = floats_.resize(outgoing_ + floats_up_to_last(shape_.from, shape_.width));
  if (is_staged()) staged_.resize(all.size());
  return all.first(outgoing);
}

void Transfer::release() {
  if (is_in_place_) {
    device_->record(*ready_);
    device_->record(*done_);  // The exchange records it again, if there is one.
  } else if (is_staged() && outgoing_ > 0 && shape_.to.size() > 1) {
    device_->begin_download(floats_.floats().data(), std::span(staged_).first(outgoing_));
    backend_->finish_reads();
  }
}

Pieces Transfer::pieces() {
  const std::span<float> all = is_staged() ? std::span(staged_) : floats_.floats();
  Pieces pieces;
  for (Rank peer = 0; peer < shape_.to.size(); ++peer) {
    const std::size_t width = peer == self_ ? 0 : shape_.width;
    pieces.to.push_back(std::as_bytes(floats_of_part(all, shape_.to[peer], width)));
    pieces.from.push_back(std::as_writable_bytes(floats_of_part(all.subspan(outgoing_), shape_.from[peer], width)));
  }
  return pieces;
}

StreamOrder Transfer::order() const {
  return {ready_->native(), done_->native()};
}

std::span<float> Transfer::acquire() {
  const std::span<float> incoming = floats_.floats().subspan(outgoing_);
  if (is_in_place_) device_->follow(*done_);
  if (is_staged() && shape_.to.size() > 1) copy_from_host(*backend_, std::span(staged_).subspan(outgoing_), incoming);
  if (!shape_.to.empty()) {
    add_in_order(*backend_, floats_of_part(floats_.floats(), shape_.to[self_], shape_.width),
                 floats_of_part(incoming, shape_.from[self_], shape_.width));
  }
  return incoming;
}

}  // namespace concerto
