// Encodes and parses the messages of readers (see read_messages.hpp). Numbers are little-endian. A list is prefixed
// with its length, unless it is the last field of a request or an answer.
#include "cluster/reads/read_messages.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "base/codec/record.hpp"
#include "model/losses.hpp"

namespace concerto {
namespace {

constexpr std::uint16_t kReadQuestionType = 0x5300;
constexpr std::uint16_t kReadAnswerType = 0x5301;
constexpr const char* kDescriptionErrorContext = "model description of the job";

constexpr auto kReadQuestionCodec = make_codec<ReadRequest>([](auto& fields, auto& question) {
  fields(question.id, question.kind, question.layout, question.block, question.offset);
  fields.require(question.kind <= ReadRequest::Kind::kDescription);
  fields.to_end(question.rows);
});

constexpr auto kReadAnswerCodec = make_codec<ReadResponse, RecordFormat::kBinary32>([](auto& fields, auto& answer) {
  fields(answer.id, answer.is_served, answer.layout, answer.total);
  fields.each(answer.blocks, [&](auto& owned) {
    auto& [block, stamp] = owned;
    fields(block, stamp.start, stamp.term, stamp.serial, stamp.epoch);
  });
  fields.to_end(answer.bytes);
});

constexpr auto kLayoutCodec =
    make_codec<std::vector<BlockRows>, RecordFormat::kBinary32>([](auto& fields, auto& blocks) {
      fields.each(blocks, [&](auto& block) {
        fields(block.side);
        fields.require(block.side <= Side::kItems);
        RowIndex previous_end = 0;
        fields.each(block.pieces, [&](auto& rows) {
          fields(rows.begin, rows.end);
          fields.require(rows.begin <= rows.end && std::exchange(previous_end, rows.end) <= rows.begin);
        });
      });
    });

/// Lists the fields of a description that precede the ids.
void description_fields(auto& fields, auto& description, auto& config) {
  auto& objective = description.model.objective;
  fields(description.rank, objective.kind, objective.confidence, objective.regularization,
         objective.regularization_exponent, objective.bias_regularization, objective.mean, objective.unobserved_weight,
         objective.alpha, objective.biases, description.model.values_ignored);
  fields(config, description.snapshots, description.data);
  for (const LossParameter& parameter : loss_of(objective).parameters) fields(objective.*parameter.member);
}

bool covers_table(std::span<const BlockRows> blocks, Side side, RowIndex rows) {
  std::vector<RowRange> pieces;
  for (const BlockRows& block : blocks) {
    if (block.side == side) pieces.insert(pieces.end(), block.pieces.begin(), block.pieces.end());
  }
  std::erase_if(pieces, [](RowRange piece) { return piece.size() == 0; });
  std::ranges::sort(pieces, {}, &RowRange::begin);
  RowIndex next = 0;
  for (const RowRange piece : pieces) {
    if (piece.begin != next) return false;
    next = piece.end;
  }
  return next == rows;
}

}  // namespace

Message encode_read(const ReadRequest& question) {
  return {kReadQuestionType, 0, kReadQuestionCodec.encode(question)};
}

Message encode_read(const ReadResponse& answer) {
  return {kReadAnswerType, 0, kReadAnswerCodec.encode(answer)};
}

std::optional<ReadRequest> parse_read_request(const Message& message) {
  return message.type == kReadQuestionType ? kReadQuestionCodec.decode(message.payload) : std::nullopt;
}

std::optional<ReadResponse> parse_read_response(const Message& message) {
  return message.type == kReadAnswerType ? kReadAnswerCodec.decode(message.payload) : std::nullopt;
}

std::uint64_t block_layout_checksum(std::span<const BlockRows> blocks, const std::string& mark) {
  std::vector<std::byte> bytes = kLayoutCodec.encode(blocks);
  append_array(bytes, mark);
  return checksum(bytes);
}

std::vector<std::byte> encode_description(const JobDescription& description) {
  const Model& model = description.model;
  RecordEncoder fields;
  description_fields(fields, description, model.config.json());
  fields(model.user_ids.serialize(), model.item_ids.serialize(), model.item_counts);
  fields.to_end(kLayoutCodec.encode(description.blocks));
  fields.last_flag(model.objective.nonnegative);
  return std::move(fields).bytes();
}

JobDescription parse_description(std::span<const std::byte> bytes) {
  constexpr std::uint32_t kHighestReadRank = 65'536;
  JobDescription description;
  Model& model = description.model;
  Objective& objective = model.objective;
  RecordDecoder fields(bytes);
  std::string config;
  description_fields(fields, description, config);
  model.config = StoredConfig(config, kDescriptionErrorContext);
  for (IdMap* ids : {&model.user_ids, &model.item_ids})
    *ids = IdMap::deserialize(fields.next<std::span<const std::byte>>(), kDescriptionErrorContext);
  fields(model.item_counts);
  RecordDecoder<RecordFormat::kBinary32> layout(fields.rest());
  kLayoutCodec.fields(layout, description.blocks);
  layout.last_flag(objective.nonnegative);
  const bool is_sound = layout.is_whole() && description.rank > 0 && description.rank <= kHighestReadRank &&
                        objective.kind <= kObjectiveNames.back().first && objective.temperature > 0.0 &&
                        objective.confidence <= Confidence::kProduct && std::isfinite(objective.mean) &&
                        model.item_counts.size() == model.item_ids.size() &&
                        covers_table(description.blocks, Side::kUsers, model.user_ids.size()) &&
                        covers_table(description.blocks, Side::kItems, model.item_ids.size());
  if (!is_sound) {
    throw Error(ErrorCode::kCorrupt, "the description is invalid; use the same version of concerto as the job",
                kDescriptionErrorContext);
  }
  return description;
}

}  // namespace concerto
