// Encodes rows in 32, 16 or 8 bits, on the host. The owner replaces its rows by the rounded ones, so all copies of a
// version are bit-identical. README.md explains why all copies share the base of a change.
#pragma once

#include <cstddef>
#include <functional>
#include <span>
#include <vector>

#include "cluster/relaxed/piece.hpp"
#include "cluster/sync/routes.hpp"
#include "compute/quantized_rows.hpp"
#include "compute/row_changes.hpp"
#include "train/training_run.hpp"

namespace concerto {

[[nodiscard]] Payload make_payload(std::span<const float> values);
[[nodiscard]] std::span<const float> floats_of(const Payload& payload);

/// Encoded rows are padded to whole floats.
class RowCodec {
 public:
  explicit RowCodec(TrainingRun& run);

  /// Returns the size of an encoded row, in floats.
  [[nodiscard]] std::size_t width(RowEncoding encoding) const noexcept;
  /// Calls `solve`, and returns `rows` as it has left them, encoded. If `solve` is empty, the rows are only read.
  [[nodiscard]] std::vector<float> encode(RowStore& store, std::span<const RowIndex> rows, RowEncoding encoding,
                                          const std::function<void()>& solve) const;
  void install(std::span<const float> encoded, RowEncoding encoding, RowStore& store,
               std::span<const RowIndex> rows) const;

  /// Like `encode`, but returns a piece of the route for each worker. An `absent` worker gets exact rows in place of
  /// changes, so that they can replace what is still queued for it.
  [[nodiscard]] std::vector<Piece> publish(RowStore& store, const RowRoute& route, RowEncoding encoding,
                                           const std::vector<bool>& absent, const std::function<void()>& solve) const;
  /// Writes a piece to its sender's part of `rows`. Returns false if its size does not fit.
  bool install(const Piece& piece, const RowRoute& route, RowStore& store, const RowList& rows) const;

  /// These two convert the packed rows of SGD to and from 16 bits. The learning rate that ends each row stays exact.
  [[nodiscard]] std::vector<float> encode_with_rates(std::span<const float> packed) const;
  [[nodiscard]] std::vector<float> decode_with_rates(std::span<const float> encoded) const;

 private:
  /// Calls `visit` with the number and the values of each listed row. `reads` says that it needs the values, and
  /// `writes` that it changes them.
  template <class Visit>
  void visit_rows(RowStore& store, std::span<const RowIndex> rows, bool reads, bool writes, const Visit& visit) const;
  void read(const RowStore& store, std::span<const RowIndex> rows, std::span<float> values) const;
  void write(std::span<const float> values, RowStore& store, std::span<const RowIndex> rows) const;
  /// With 8 bits, `row` must have the base.
  void decode(std::span<const float> encoded, RowEncoding encoding, std::span<float> row) const;

  Backend* backend_;
  QuantizedRows halves_;
  RowDeltaCodec changes_;
};

}  // namespace concerto
