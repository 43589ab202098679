// Accesses and serializes a model's adjustments. In the file, numbers are little-endian, and each string or array is
// preceded by its 64-bit length.
#include "model/adjustments.hpp"

#include <algorithm>
#include <array>
#include <cmath>

#include "concerto/base/error.hpp"

#include "base/codec/little_endian.hpp"
#include "base/codec/record.hpp"
#include "model/model_files.hpp"

namespace concerto {
namespace {

/// Version 2 adds the `RepeatSettings`. A model without them is written as version 1, which earlier releases can read.
constexpr std::uint32_t kAdjustmentsVersion = 2;

}  // namespace

void Adjustments::set_repeat_counts(const SharedRows& pairs, std::vector<float> counts) {
  const auto both = std::make_shared<const std::pair<SharedRows, std::vector<float>>>(pairs, std::move(counts));
  own_counts = {pairs.rows, both};
  own_counts.rows.values = both->second;
}

const Adjustments& adjustments_of(const Model& model) {
  static const Adjustments none;
  return model.adjustments ? *model.adjustments : none;
}

Adjustments& mutable_adjustments(Model& model) {
  const auto copy = std::make_shared<Adjustments>(adjustments_of(model));
  model.adjustments = copy;
  return *copy;
}

const FactorTable& trained_items(const Model& model) {
  const std::shared_ptr<const FactorTable>& items = adjustments_of(model).trained_items;
  return items ? *items : model.items;
}

FactorTable trained_users(const Model& model) {
  return trained_users(model, {0, model.users.rows()});
}

FactorTable trained_users(const Model& model, RowRange rows) {
  const RowReader& read = adjustments_of(model).trained_users;
  return read ? read(rows) : user_rows(model, rows);
}

RowReader make_row_reader(FactorTable table) {
  return [all = std::make_shared<const FactorTable>(std::move(table))](RowRange rows) {
    FactorTable some({rows.size(), all->rank(), all->shape().biases});
    some.copy_rows(*all, rows, 0);
    return some;
  };
}

std::vector<std::byte> model::encode_adjustments(const Adjustments& adjustments) {
  RecordEncoder out;
  const RepeatSettings& repeats = adjustments.repeats;
  out(repeats.weight > 0.0 ? kAdjustmentsVersion : 1U);
  if (repeats.weight > 0.0) out(repeats.weight, repeats.half_life, repeats.bestseller_weight);
  out(adjustments.trend_half_life, adjustments.recency, adjustments.cold_share.value_or(-1.0));
  out(adjustments.trend, adjustments.recent, adjustments.new_items);
  out.each(adjustments.filtered_items, [&out](const std::string& id) { out(id); });
  return std::move(out).bytes();
}

Adjustments model::decode_adjustments(std::span<const std::byte>& image, const TableShape& items,
                                      const std::string& where) {
  RecordDecoder in(image);
  const auto version = in.next<std::uint32_t>();
  if (version == 0 || version > kAdjustmentsVersion)
    throw Error(ErrorCode::kUnsupported, "the file was written by a later version of Concerto; upgrade it", where);
  Adjustments adjustments;
  RepeatSettings& repeats = adjustments.repeats;
  const std::array settings{&repeats.weight, &repeats.half_life, &repeats.bestseller_weight,
                            &adjustments.trend_half_life, &adjustments.recency};
  for (double* setting : std::span(settings).last(version == 1 ? 2 : settings.size())) {
    in(*setting);
    in.require(std::isfinite(*setting) && *setting >= 0.0);
  }
  if (const auto share = in.next<double>(); share >= 0.0) adjustments.cold_share = share;
  for (std::vector<float>* counts : {&adjustments.trend, &adjustments.recent}) {
    in(*counts);
    in.require(all_finite(*counts) && (counts->empty() || counts->size() == items.rows));
  }
  in(adjustments.new_items);
  in.require(std::ranges::all_of(adjustments.new_items, [&items](RowIndex item) { return item < items.rows; }));
  in.each(adjustments.filtered_items, [&in](std::string& id) { in(id); });
  image = in.rest();
  if (in.is_whole()) return adjustments;
  if (!in.ok() || items.biases || image.size() != std::uint64_t{items.rows} * items.rank * sizeof(float))
    throw Error(ErrorCode::kCorrupt, "the adjustments do not match the model", where);
  return adjustments;
}

void model::write_packed_rows(const FactorTable& table, const WriteBytes& write) {
  constexpr std::size_t kPieceBytes = std::size_t{1} << 20U;
  std::vector<std::byte> piece;
  for (RowIndex row = 0; row < table.rows(); ++row) {
    append_array(piece, table.row(row));
    if (piece.size() < kPieceBytes && row + 1 < table.rows()) continue;
    write(piece);
    piece.clear();
  }
}

FactorTable model::read_packed_rows(std::span<const std::byte> bytes, std::uint32_t rank, const std::string& where) {
  const std::size_t row_bytes = rank * sizeof(float);
  FactorTable table({static_cast<RowIndex>(bytes.size() / row_bytes), rank, false});
  for (RowIndex row = 0; row < table.rows(); ++row) {
    std::ranges::copy(bytes.subspan(row * row_bytes, row_bytes), std::as_writable_bytes(table.row(row)).begin());
    if (!all_finite(table.row(row))) throw Error(ErrorCode::kCorrupt, "a factor is not finite", where);
  }
  return table;
}

}  // namespace concerto
