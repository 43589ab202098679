// Lists of texts, each with its length (32 bits, little-endian) in front.
#include "comm/tls/join_messages.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <span>

#include "concerto/base/little_endian.hpp"

namespace concerto::tls {
namespace {

constexpr std::array<std::uint16_t, 5> kRequestOfPurpose = {0x4a00, 0x4a05, 0x4a06, 0x4a07, 0x4a08};
constexpr std::uint16_t kGrant = 0x4a01;
constexpr std::uint16_t kRefusal = 0x4a02;
constexpr std::uint16_t kOtherPlan = 0x4a03;
constexpr std::uint16_t kJobEnding = 0x4a04;
constexpr std::size_t kNumbers = 4;  // secret, node, nodes, ranks a node: before the certificate requests
constexpr std::uint32_t kCoordinatorBit = 1U << 31U;  // in the number of nodes
constexpr std::size_t kMostRefusal = 1'000;

/// Then its life follows the numbers.
bool is_granted(JoinPurpose purpose) {
  return purpose == JoinPurpose::kGrantedOperator || purpose == JoinPurpose::kGrantedReader;
}

void pack(std::vector<std::byte>& bytes, std::string_view text) {
  append_numbers(bytes, static_cast<std::uint32_t>(text.size()));
  append_array(bytes, text);
}

/// Nothing where the bytes are not whole texts.
std::optional<std::vector<std::string>> unpack(std::span<const std::byte> bytes) {
  std::vector<std::string> texts;
  LittleEndianReader in(bytes);
  while (!in.rest().empty()) texts.emplace_back(in.text(in.number<std::uint32_t>()));
  if (!in.ok()) return std::nullopt;
  return texts;
}

std::optional<std::uint32_t> number(const std::string& text) {
  std::uint32_t value = 0;
  const auto [stop, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc{} || stop != text.data() + text.size()) return std::nullopt;
  return value;
}

}  // namespace

Message encode(const JoinRequest& request) {
  Message message{kRequestOfPurpose.at(static_cast<std::size_t>(request.purpose)), 0, {}};
  pack(message.payload, request.secret);
  const std::uint32_t nodes = request.shape.nodes | (request.shape.has_coordinator ? kCoordinatorBit : 0U);
  for (const std::uint32_t value : {request.node, nodes, request.shape.ranks_per_node}) {
    pack(message.payload, std::to_string(value));
  }
  if (is_granted(request.purpose)) pack(message.payload, std::to_string(request.life_s));
  for (const std::string& one : request.requests) pack(message.payload, one);
  return message;
}

Message encode(const JoinGrant& grant) {
  Message message{kGrant, 0, {}};
  pack(message.payload, grant.authority);
  for (const std::string& one : grant.certificates) pack(message.payload, one);
  return message;
}

Message encode(const Failure& refusal) {
  Message message{refusal.kind == FailureKind::kConflict ? kOtherPlan : kRefusal, 0, {}};
  if (refusal.kind == FailureKind::kUnreachable) message.type = kJobEnding;
  pack(message.payload, refusal.message);
  return message;
}

std::optional<JoinRequest> parse_join_request(const Message& message) {
  const auto* const type = std::ranges::find(kRequestOfPurpose, message.type);
  const auto texts = type != kRequestOfPurpose.end() ? unpack(message.payload) : std::nullopt;
  if (!texts || texts->size() <= kNumbers) return std::nullopt;
  const auto node = number(texts->at(1));
  const auto nodes = number(texts->at(2));
  const auto ranks = number(texts->at(3));
  if (!node || !nodes || !ranks) return std::nullopt;
  const auto purpose = static_cast<JoinPurpose>(type - kRequestOfPurpose.begin());
  const JoinShape shape{
      .nodes = *nodes & ~kCoordinatorBit, .ranks_per_node = *ranks, .has_coordinator = (*nodes & kCoordinatorBit) != 0};
  JoinRequest request{texts->front(), *node, shape, {texts->begin() + kNumbers, texts->end()}, purpose};
  if (!is_granted(purpose)) return request;
  const auto life = number(request.requests.front());
  if (!life || request.requests.size() == 1) return std::nullopt;
  request.life_s = *life;
  request.requests.erase(request.requests.begin());
  return request;
}

Result<JoinGrant> parse_join_answer(const Message& message) {
  const auto texts = unpack(message.payload);
  if (texts && message.type == kGrant && texts->size() > 1) {
    return JoinGrant{texts->front(), {texts->begin() + 1, texts->end()}};
  }
  const bool is_refusal = message.type == kRefusal || message.type == kOtherPlan || message.type == kJobEnding;
  if (!texts || !is_refusal || texts->size() != 1 || texts->front().size() > kMostRefusal) {
    return Failure{FailureKind::kCorrupt, "invalid response to the join request"};
  }
  std::string words = texts->front();
  std::ranges::replace_if(
      words, [](char letter) { return letter < ' ' || letter > '~'; }, '?');
  if (message.type == kJobEnding) return Failure{FailureKind::kUnreachable, std::move(words)};
  return Failure{message.type == kOtherPlan ? FailureKind::kConflict : FailureKind::kRefused, std::move(words)};
}

}  // namespace concerto::tls
