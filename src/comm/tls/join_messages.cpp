// Lists of texts, each with its length (32 bits, little-endian) in front.
#include "comm/tls/join_messages.hpp"

#include <algorithm>
#include <array>

#include "base/codec/decimal.hpp"
#include "base/codec/record.hpp"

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

constexpr auto kTextsCodec = make_codec<std::vector<std::string>, RecordFormat::kBinary32>(
    [](auto& fields, auto& texts) { fields.each_to_end(texts, [&](auto& text) { fields(text); }); });

}  // namespace

Message encode(const JoinRequest& request) {
  const std::uint32_t nodes = request.shape.nodes | (request.shape.has_coordinator ? kCoordinatorBit : 0U);
  std::vector texts{request.secret, std::to_string(request.node), std::to_string(nodes),
                    std::to_string(request.shape.ranks_per_node)};
  if (is_granted(request.purpose)) texts.push_back(std::to_string(request.life_s));
  texts.insert(texts.end(), request.requests.begin(), request.requests.end());
  return {kRequestOfPurpose.at(static_cast<std::size_t>(request.purpose)), 0, kTextsCodec.encode(texts)};
}

Message encode(const JoinGrant& grant) {
  std::vector texts{grant.authority};
  texts.insert(texts.end(), grant.certificates.begin(), grant.certificates.end());
  return {kGrant, 0, kTextsCodec.encode(texts)};
}

Message encode(const Failure& refusal) {
  const std::uint16_t type = refusal.kind == FailureKind::kConflict ? kOtherPlan : kRefusal;
  return {refusal.kind == FailureKind::kUnreachable ? kJobEnding : type, 0,
          kTextsCodec.encode(std::array{refusal.message})};
}

std::optional<JoinRequest> parse_join_request(const Message& message) {
  const auto* const type = std::ranges::find(kRequestOfPurpose, message.type);
  const auto texts = type != kRequestOfPurpose.end() ? kTextsCodec.decode(message.payload) : std::nullopt;
  if (!texts || texts->size() <= kNumbers) return std::nullopt;
  const auto node = parse_exactly<std::uint32_t>(texts->at(1));
  const auto nodes = parse_exactly<std::uint32_t>(texts->at(2));
  const auto ranks = parse_exactly<std::uint32_t>(texts->at(3));
  if (!node || !nodes || !ranks) return std::nullopt;
  const auto purpose = static_cast<JoinPurpose>(type - kRequestOfPurpose.begin());
  const JoinShape shape{
      .nodes = *nodes & ~kCoordinatorBit, .ranks_per_node = *ranks, .has_coordinator = (*nodes & kCoordinatorBit) != 0};
  JoinRequest request{texts->front(), *node, shape, {texts->begin() + kNumbers, texts->end()}, purpose};
  if (!is_granted(purpose)) return request;
  const auto life = parse_exactly<std::uint32_t>(request.requests.front());
  if (!life || request.requests.size() == 1) return std::nullopt;
  request.life_s = *life;
  request.requests.erase(request.requests.begin());
  return request;
}

Result<JoinGrant> parse_join_answer(const Message& message) {
  const auto texts = kTextsCodec.decode(message.payload);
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
