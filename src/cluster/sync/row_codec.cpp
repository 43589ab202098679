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

std::vector<float> RowCodec::bases(const RowStore& store, std::span<const RowIndex> rows, RowEncoding encoding) const {
  if (encoding == RowEncoding::kChanges) return copy_to_host(*backend_, store.read_listed(rows).floats());
  return std::vector<float>(encoding == RowEncoding::kExact ? 0 : rows.size() * halves_.row_floats());
}

std::vector<float> RowCodec::encode(RowStore& store, std::span<const RowIndex> rows, RowEncoding encoding,
                                    const std::function<void()>& solve) const {
  std::vector<float> values = bases(store, rows, encoding);
  if (solve) solve();
  std::vector<float> solved = copy_to_host(*backend_, store.read_listed(rows).floats());
  if (encoding == RowEncoding::kExact) return solved;
  const std::size_t floats = halves_.row_floats();
  std::vector<float> encoded(rows.size() * width(encoding));
  for_each_index(*backend_, rows.size(), [&](std::size_t k) {
    const std::span<std::byte> to = std::as_writable_bytes(row_of(encoded, k, width(encoding)));
    encoding == RowEncoding::kInt16
        ? halves_.pack(row_of(solved, k, floats), to.first(halves_.row_bytes()))
        : changes_.encode(row_of(values, k, floats), row_of(solved, k, floats), to.first(changes_.row_bytes()));
  });
  if (solve) decode(encoded, encoding, values, store, rows);
  return encoded;
}

void RowCodec::decode(std::span<const float> encoded, RowEncoding encoding, std::span<float> values, RowStore& store,
                      std::span<const RowIndex> rows) const {
  const std::size_t floats = halves_.row_floats();
  for_each_index(*backend_, encoding == RowEncoding::kExact ? 0 : rows.size(), [&](std::size_t k) {
    const std::span<const std::byte> from = std::as_bytes(row_of(encoded, k, width(encoding)));
    encoding == RowEncoding::kInt16 ? halves_.unpack(from.first(halves_.row_bytes()), row_of(values, k, floats))
                                    : changes_.apply(from.first(changes_.row_bytes()), row_of(values, k, floats));
  });
  BackendFloats uploaded(*backend_, "exchange buffers");
  store.unpack_listed(uploaded.view_of_host(encoding == RowEncoding::kExact ? encoded : values).data(), rows);
}

void RowCodec::install(std::span<const float> encoded, RowEncoding encoding, RowStore& store,
                       std::span<const RowIndex> rows) const {
  std::vector<float> values = bases(store, rows, encoding);
  decode(encoded, encoding, values, store, rows);
}

bool RowCodec::install(const Piece& piece, const RowRoute& route, RowStore& store, const RowList& rows) const {
  const RowRange part = route.shape.from[piece.sender];
  if (floats_of(piece.payload).size() != part.size() * width(piece.encoding)) return false;
  install(floats_of(piece.payload), piece.encoding, store, rows.rows().subspan(part.begin, part.size()));
  return true;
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
    auto payload = std::make_shared<std::vector<std::byte>>();
    payload->reserve(part.size() * floats * sizeof(float));
    for (const RowIndex place : std::span(distinct.places).subspan(part.begin, part.size()))
      payload->append_range(std::as_bytes(row_of(is_exact ? exact : encoded, place, floats)));
    pieces.push_back({std::move(payload), chosen});
  }
  return pieces;
}

}  // namespace concerto
