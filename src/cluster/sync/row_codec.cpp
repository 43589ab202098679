// Encodes and installs rows (see row_codec.hpp).
#include "cluster/sync/row_codec.hpp"

#include <algorithm>
#include <cstring>
#include <memory>

namespace concerto {
namespace {

template <class Floats>
auto row_of(Floats& all, std::size_t k, std::size_t width) {
  return std::span(all).subspan(k * width, width);
}

}  // namespace

Payload make_payload(std::span<const float> values) {
  return std::make_shared<const std::vector<std::byte>>(std::from_range, std::as_bytes(values));
}

std::span<const float> floats_of(const Payload& payload) {
  if (payload == nullptr) return {};
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-reinterpret-cast): The allocation is aligned, and was filled with floats.
  return {reinterpret_cast<const float*>(payload->data()), payload->size() / sizeof(float)};
}

RowCodec::RowCodec(TrainingRun& run)
    : backend_(&run.backend),
      halves_(run.options.rank, run.objective.biases),
      changes_(run.options.rank, run.options.objective, run.options.nonnegative) {}

std::size_t RowCodec::width(RowEncoding encoding) const noexcept {
  if (encoding == RowEncoding::kExact) return halves_.row_floats();
  const std::size_t bytes = encoding == RowEncoding::kInt16 ? halves_.row_bytes() : changes_.row_bytes();
  return (bytes + sizeof(float) - 1) / sizeof(float);
}

/// A CPU visits rows without biases where they are. Other rows are copied, on a CPU in parts that stay in the cache.
template <class Visit>
void RowCodec::visit_rows(RowStore& store, std::span<const RowIndex> rows, bool reads, bool writes,
                          const Visit& visit) const {
  constexpr std::size_t kRowsAlone = 32;
  constexpr std::size_t kRowsOfThread = 1024;
  const std::size_t floats = halves_.row_floats();
  const bool is_on_gpu = device_of(*backend_) != nullptr;
  if (!is_on_gpu && store.is_shared() && !store.shape().biases) {
    FactorTable& table = store.factors();
    return for_each_index(*backend_, rows.size(), [&](std::size_t k) { visit(k, table.row(rows[k]).first(floats)); });
  }
  const ThreadPool* const pool = backend_->host_threads();
  std::size_t batch = pool != nullptr && pool->size() > 1 ? kRowsOfThread * pool->size() : kRowsAlone;
  if (is_on_gpu) batch = rows.size();
  std::vector<float> room(std::min(batch, rows.size()) * floats);
  for (std::size_t first = 0; first < rows.size(); first += batch) {
    const std::span<const RowIndex> part = rows.subspan(first, std::min(batch, rows.size() - first));
    const std::span<float> values = std::span(room).first(part.size() * floats);
    if (reads) read(store, part, values);
    for_each_index(*backend_, part.size(), [&](std::size_t k) { visit(first + k, row_of(values, k, floats)); });
    if (writes) write(values, store, part);
  }
}

void RowCodec::read(const RowStore& store, std::span<const RowIndex> rows, std::span<float> values) const {
  if (device_of(*backend_) == nullptr) return store.pack_listed(rows, values.data());
  std::ranges::copy(copy_to_host(*backend_, store.read_listed(rows).floats()), values.begin());
}

void RowCodec::write(std::span<const float> values, RowStore& store, std::span<const RowIndex> rows) const {
  BackendFloats uploaded(*backend_, "exchange buffers");
  store.unpack_listed(uploaded.view_of_host(values).data(), rows);
}

std::vector<float> RowCodec::encode(RowStore& store, std::span<const RowIndex> rows, RowEncoding encoding,
                                    const std::function<void()>& solve) const {
  const std::size_t floats = halves_.row_floats();
  const std::size_t encoded_floats = width(encoding);
  const bool is_halved = encoding == RowEncoding::kInt16;
  std::vector<float> bases(is_halved || encoding == RowEncoding::kExact ? 0 : rows.size() * floats);
  if (encoding == RowEncoding::kChanges) read(store, rows, bases);
  if (solve) solve();
  std::vector<float> encoded(rows.size() * encoded_floats);
  if (encoding == RowEncoding::kExact) {
    read(store, rows, encoded);
    return encoded;
  }
  visit_rows(store, rows, true, solve && is_halved, [&](std::size_t k, std::span<float> solved) {
    const std::span<float> to = row_of(encoded, k, encoded_floats);
    const std::span<float> rounded = is_halved ? solved : row_of(bases, k, floats);
    is_halved ? halves_.pack(solved, std::as_writable_bytes(to).first(halves_.row_bytes()))
              : changes_.encode(rounded, solved, std::as_writable_bytes(to).first(changes_.row_bytes()));
    if (solve) decode(to, encoding, rounded);
  });
  if (solve && !is_halved) write(bases, store, rows);  // Not earlier, because a row may be listed again.
  return encoded;
}

void RowCodec::decode(std::span<const float> encoded, RowEncoding encoding, std::span<float> row) const {
  encoding == RowEncoding::kInt16 ? halves_.unpack(std::as_bytes(encoded).first(halves_.row_bytes()), row)
                                  : changes_.apply(std::as_bytes(encoded).first(changes_.row_bytes()), row);
}

void RowCodec::install(std::span<const float> encoded, RowEncoding encoding, RowStore& store,
                       std::span<const RowIndex> rows) const {
  if (encoding == RowEncoding::kExact) return write(encoded, store, rows);
  const std::size_t encoded_floats = width(encoding);
  visit_rows(store, rows, encoding == RowEncoding::kChanges, true, [&](std::size_t k, std::span<float> row) {
    if (encoding == RowEncoding::kInt8) std::ranges::fill(row, 0.0F);
    decode(row_of(encoded, k, encoded_floats), encoding, row);
  });
}

bool RowCodec::install(const Piece& piece, const RowRoute& route, RowStore& store, const RowList& rows) const {
  const RowRange part = route.shape.from[piece.sender];
  if (floats_of(piece.payload).size() != part.size() * width(piece.encoding)) return false;
  install(floats_of(piece.payload), piece.encoding, store, rows.rows().subspan(part.begin, part.size()));
  return true;
}

std::vector<float> RowCodec::encode_with_rates(std::span<const float> packed) const {
  const std::size_t floats = halves_.row_floats() + 1;
  const std::size_t encoded_floats = width(RowEncoding::kInt16) + 1;
  std::vector<float> encoded(packed.size() / floats * encoded_floats);
  for_each_index(*backend_, packed.size() / floats, [&](std::size_t k) {
    const std::span<const float> row = row_of(packed, k, floats);
    const std::span<float> to = row_of(encoded, k, encoded_floats);
    halves_.pack(row.first(floats - 1), std::as_writable_bytes(to).first(halves_.row_bytes()));
    to.back() = row.back();
  });
  return encoded;
}

std::vector<float> RowCodec::decode_with_rates(std::span<const float> encoded) const {
  const std::size_t floats = halves_.row_floats() + 1;
  const std::size_t encoded_floats = width(RowEncoding::kInt16) + 1;
  std::vector<float> packed(encoded.size() / encoded_floats * floats);
  for_each_index(*backend_, encoded.size() / encoded_floats, [&](std::size_t k) {
    const std::span<const float> from = row_of(encoded, k, encoded_floats);
    const std::span<float> row = row_of(packed, k, floats);
    decode(from, RowEncoding::kInt16, row.first(floats - 1));
    row.back() = from.back();
  });
  return packed;
}

std::vector<Piece> RowCodec::publish(RowStore& store, const RowRoute& route, RowEncoding encoding,
                                     const std::vector<bool>& absent, const std::function<void()>& solve) const {
  const DistinctRows& distinct = route.distinct_sent(*backend_);
  const std::vector<float> encoded = encode(store, distinct.rows.rows(), encoding, solve);
  std::vector<float> exact;
  if (encoding == RowEncoding::kChanges && std::ranges::contains(absent, true))
    exact = encode(store, distinct.rows.rows(), RowEncoding::kExact, {});
  std::vector<Piece> pieces;
  for (Rank peer = 0; peer < absent.size(); ++peer) {
    const bool is_exact = encoding == RowEncoding::kChanges && absent[peer];
    const RowEncoding chosen = is_exact ? RowEncoding::kExact : encoding;
    const RowRange part = route.shape.to[peer];
    if (peer > 0 && part == route.shape.to[peer - 1] && chosen == pieces.back().encoding) {
      pieces.push_back(pieces.back());
      continue;
    }
    const std::size_t floats = width(chosen);
    if (!is_exact && part.size() == distinct.rows.size()) {  // A worker's rows ascend, so these are all in order.
      pieces.push_back({make_payload(encoded), chosen});
      continue;
    }
    auto payload = std::make_shared<std::vector<std::byte>>();
    payload->reserve(part.size() * floats * sizeof(float));
    for (const RowIndex place : std::span(distinct.places).subspan(part.begin, part.size()))
      payload->append_range(std::as_bytes(row_of(is_exact ? exact : encoded, place, floats)));
    pieces.push_back({std::move(payload), chosen});
  }
  return pieces;
}

}  // namespace concerto
