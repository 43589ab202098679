// Implements the arrays of backend_arrays.hpp for both kinds of memory.
#include "train/backend_arrays.hpp"

#include <algorithm>
#include <bit>
#include <utility>

#include "base/system/large_array.hpp"

namespace concerto {

std::span<float> BackendFloats::resize(std::size_t size) {
  // The old memory is freed first, so that both never exist at the same time.
  if (device_ == nullptr) {
    if (size > on_host_.size()) {
      on_host_ = std::vector<float>();
      on_host_ = large_array<float>(size);
    }
    return floats_ = std::span(on_host_).first(size);
  }
  if (on_device_ == nullptr || size > on_device_->floats().size()) {
    on_device_.reset();
    on_device_ = device_->allocate(size, what_);
  }
  return floats_ = on_device_->floats().first(size);
}

std::span<const float> BackendFloats::view_of_host(std::span<const float> host) {
  if (device_ == nullptr || host.empty()) return host;
  device_->upload(host, resize(host.size()).data());
  return floats_;
}

RowList::RowList(Backend& backend, std::vector<RowIndex> listed) : on_host_(std::move(listed)), rows_(on_host_) {
  Device* const device = device_of(backend);
  const std::span<const RowIndex> rows = on_host_;
  if (device == nullptr || rows.empty()) return;
  // NOLINTBEGIN(cppcoreguidelines-pro-type-reinterpret-cast): A device allocates and copies words of four bytes.
  static_assert(sizeof(RowIndex) == sizeof(float));
  constexpr std::size_t kShortList = std::size_t{1} << 17U;  // Rounding its size up lets the memory pool reuse it.
  on_device_ = device->allocate(rows.size() < kShortList ? std::bit_ceil(rows.size()) : rows.size(), "lists of rows");
  device->upload({reinterpret_cast<const float*>(rows.data()), rows.size()}, on_device_->floats().data());
  rows_ = {reinterpret_cast<const RowIndex*>(on_device_->floats().data()), rows.size()};
  // NOLINTEND(cppcoreguidelines-pro-type-reinterpret-cast)
}

std::vector<float> copy_to_host(Backend& backend, std::span<const float> from) {
  Device* const device = device_of(backend);
  if (device == nullptr || from.empty()) return {from.begin(), from.end()};
  std::vector<float> host(from.size());
  device->begin_download(from.data(), host);
  backend.finish_reads();
  return host;
}

void copy_from_host(Backend& backend, std::span<const float> host, std::span<float> to) {
  Device* const device = device_of(backend);
  if (device == nullptr || host.empty()) return void(std::ranges::copy(host, to.begin()));
  device->upload(host, to.data());
}

void add_in_order(Backend& backend, std::span<const float> parts, std::span<float> total) {
  if (total.empty()) return;
  if (Device* const device = device_of(backend))
    return device->add_in_order(parts.data(), total.size(), parts.size() / total.size(), total, false);
  if (parts.empty()) return void(std::ranges::fill(total, 0.0F));
  std::ranges::copy(parts.first(total.size()), total.begin());
  for (std::size_t first = total.size(); first < parts.size(); first += total.size()) {
    for (std::size_t k = 0; k < total.size(); ++k) total[k] += parts[first + k];
  }
}

void pick_listed(Backend& backend, const float* from, std::span<const RowIndex> rows, std::size_t width, float* to) {
  if (Device* const device = device_of(backend)) return device->pick_listed(from, rows, width, to);
  for_each_index(backend, rows.size(),
                 [&](std::size_t k) { std::copy_n(from + rows[k] * width, width, to + k * width); });
}

void add_to_listed(Backend& backend, const float* from, std::span<const RowIndex> rows, std::size_t width, float* to) {
  if (Device* const device = device_of(backend)) return device->add_to_listed(from, rows, width, to);
  for_each_index(backend, rows.size(), [&](std::size_t k) {
    float* __restrict const sum = to + rows[k] * width;
    for (std::size_t c = 0; c < width; ++c) sum[c] += from[k * width + c];
  });
}

}  // namespace concerto
