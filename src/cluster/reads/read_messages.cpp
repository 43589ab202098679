// Encodes and parses the messages of readers (see read_messages.hpp). Numbers are little-endian. A list is prefixed
// with its length, unless it is the last field of a request or an answer.
#include "cluster/reads/read_messages.hpp"

#include <algorithm>
#include <cmath>

#include "concerto/base/checksum.hpp"
#include "concerto/base/error.hpp"
#include "concerto/base/little_endian.hpp"

#include "model/losses.hpp"

namespace concerto {
namespace {

constexpr std::uint16_t kReadQuestionType = 0x5300;
constexpr std::uint16_t kReadAnswerType = 0x5301;
constexpr const char* kDescriptionPlace = "model description of the job";

template <class Values>
void append_counted(std::vector<std::byte>& out, const Values& values) {
  append_numbers(out, std::uint64_t{values.size()});
  append_array(out, values);
}

bool read_truth(LittleEndianReader& in) {
  const auto value = in.number<std::uint8_t>();
  if (value > 1) in.fail();
  return value == 1;
}

void append_layout(std::vector<std::byte>& out, std::span<const BlockRows> blocks) {
  append_numbers(out, static_cast<std::uint32_t>(blocks.size()));
  for (const BlockRows& block : blocks) {
    append_numbers(out, block.side, static_cast<std::uint32_t>(block.pieces.size()));
    for (const RowRange rows : block.pieces) append_numbers(out, rows.begin, rows.end);
  }
}

std::vector<BlockRows> read_layout(LittleEndianReader& in) {
  std::vector<BlockRows> blocks;
  for (auto count = in.number<std::uint32_t>(); count > 0 && in.ok(); --count) {
    BlockRows& block = blocks.emplace_back(BlockRows{read_truth(in) ? Side::kItems : Side::kUsers, {}});
    for (auto pieces = in.number<std::uint32_t>(); pieces > 0 && in.ok(); --pieces) {
      RowRange rows;
      in.read(rows.begin, rows.end);
      if (rows.end < rows.begin || (!block.pieces.empty() && rows.begin < block.pieces.back().end)) in.fail();
      block.pieces.push_back(rows);
    }
  }
  return blocks;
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

Message encode_read(const ReadQuestion& question) {
  Message message{kReadQuestionType, 0, {}};
  append_numbers(message.payload, question.id, question.kind, question.layout, question.block, question.offset);
  append_array(message.payload, question.rows);
  return message;
}

Message encode_read(const ReadAnswer& answer) {
  Message message{kReadAnswerType, 0, {}};
  append_numbers(message.payload, answer.id, static_cast<std::uint8_t>(answer.is_served), answer.layout, answer.total,
                 static_cast<std::uint32_t>(answer.blocks.size()));
  for (const auto& [block, stamp] : answer.blocks) {
    append_numbers(message.payload, block, stamp.start, stamp.term, stamp.serial, stamp.epoch);
  }
  append_array(message.payload, answer.bytes);
  return message;
}

std::optional<ReadQuestion> parse_read_question(const Message& message) {
  LittleEndianReader in(message.payload);
  ReadQuestion question;
  in.read(question.id, question.kind, question.layout, question.block, question.offset);
  question.rows = in.array<RowIndex>(in.rest().size() / sizeof(RowIndex));
  const bool is_whole = in.ok() && in.rest().empty() && question.kind <= ReadQuestion::Kind::kDescription;
  return message.type == kReadQuestionType && is_whole ? std::optional(std::move(question)) : std::nullopt;
}

std::optional<ReadAnswer> parse_read_answer(const Message& message) {
  LittleEndianReader in(message.payload);
  ReadAnswer answer;
  in.read(answer.id);
  answer.is_served = read_truth(in);
  in.read(answer.layout, answer.total);
  for (auto count = in.number<std::uint32_t>(); count > 0 && in.ok(); --count) {
    auto& [block, stamp] = answer.blocks.emplace_back();
    in.read(block, stamp.start, stamp.term, stamp.serial, stamp.epoch);
  }
  answer.bytes.assign(in.rest().begin(), in.rest().end());
  return message.type == kReadAnswerType && in.ok() ? std::optional(std::move(answer)) : std::nullopt;
}

std::uint64_t layout_of(std::span<const BlockRows> blocks, const std::string& mark) {
  std::vector<std::byte> bytes;
  append_layout(bytes, blocks);
  append_array(bytes, mark);
  return checksum(bytes);
}

std::vector<std::byte> encode_description(const JobDescription& description) {
  const Model& model = description.model;
  const Objective& objective = model.objective;
  std::vector<std::byte> out;
  append_numbers(out, description.rank, objective.kind, objective.confidence, objective.regularization,
                 objective.regularization_exponent, objective.bias_regularization, objective.mean,
                 objective.unobserved_weight, objective.alpha, static_cast<std::uint8_t>(objective.biases),
                 static_cast<std::uint8_t>(model.values_ignored));
  for (const std::string* text : {&model.config_json, &description.snapshots, &description.data}) {
    append_counted(out, *text);
  }
  for (const LossParameter& parameter : loss_of(objective).parameters) append_numbers(out, objective.*parameter.member);
  append_counted(out, model.user_ids.serialize());
  append_counted(out, model.item_ids.serialize());
  append_counted(out, model.item_counts);
  append_layout(out, description.blocks);
  if (objective.nonnegative) append_numbers(out, std::uint8_t{1});
  return out;
}

JobDescription parse_description(std::span<const std::byte> bytes) {
  constexpr std::uint32_t kHighestReadRank = 65'536;
  JobDescription description;
  Model& model = description.model;
  Objective& objective = model.objective;
  LittleEndianReader in(bytes);
  in.read(description.rank, objective.kind, objective.confidence, objective.regularization,
          objective.regularization_exponent, objective.bias_regularization, objective.mean, objective.unobserved_weight,
          objective.alpha);
  objective.biases = read_truth(in);
  model.values_ignored = read_truth(in);
  for (std::string* text : {&model.config_json, &description.snapshots, &description.data}) {
    *text = in.text(in.number<std::uint64_t>());
  }
  for (const LossParameter& parameter : loss_of(objective).parameters) in.read(objective.*parameter.member);
  model.user_ids = IdMap::deserialize(in.bytes(in.number<std::uint64_t>()), kDescriptionPlace);
  model.item_ids = IdMap::deserialize(in.bytes(in.number<std::uint64_t>()), kDescriptionPlace);
  model.item_counts = in.array<std::uint32_t>(in.number<std::uint64_t>());
  description.blocks = read_layout(in);
  const bool has_flag = in.ok() && !in.rest().empty();  // Only non-negative ALS sends it.
  objective.nonnegative = has_flag && read_truth(in);
  const bool is_sound = in.ok() && in.rest().empty() && has_flag == objective.nonnegative && description.rank > 0 &&
                        description.rank <= kHighestReadRank && objective.kind <= kObjectiveNames.back().first &&
                        objective.temperature > 0.0 && objective.confidence <= Confidence::kProduct &&
                        std::isfinite(objective.mean) && model.item_counts.size() == model.item_ids.size() &&
                        covers_table(description.blocks, Side::kUsers, model.user_ids.size()) &&
                        covers_table(description.blocks, Side::kItems, model.item_ids.size());
  if (!is_sound) {
    throw Error(ErrorCode::kCorrupt, "the description is invalid; use the same version of concerto as the job",
                kDescriptionPlace);
  }
  return description;
}

}  // namespace concerto
