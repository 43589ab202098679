// Serializes a `ModelVerdict`, so that the coordinator can send it to the other workers.
#include "app/commands/train/train_verdict.hpp"

#include "base/codec/record.hpp"

namespace concerto {
namespace {

constexpr auto kVerdictCodec = make_codec<ModelVerdict>([](auto& fields, auto& verdict) {
  const auto plain = [&](auto& value) { fields(value); };
  const auto metrics = [&](auto& measured) {
    fields.each(measured.values, [&](auto& value) { fields(value.first, value.second); });
    fields.each(measured.standard_errors, [&](auto& error) { fields(error.first, error.second); });
    fields(measured.users_evaluated, measured.users_skipped, measured.unknown_entries, measured.unknown_users,
           measured.ranked_one_in);
  };
  auto& publication = verdict.publication;
  auto& target = publication.target;
  fields(verdict.trained_json, publication.status, publication.model, target.directory, target.tag,
         target.becomes_current);
  fields.each(publication.conditions,
              [&](auto& condition) { fields(condition.text, condition.value, condition.holds, condition.limit); });
  fields.each(publication.reasons, plain);
  fields.each(publication.previous, metrics);
  fields.each(verdict.test, metrics);
});

}  // namespace

std::string encode_verdict(const ModelVerdict& verdict) {
  return kVerdictCodec.encode_text(verdict);
}

ModelVerdict parse_verdict(std::string_view bytes) {
  return kVerdictCodec.decode_or_throw(bytes, "the verdict on the model");
}

}  // namespace concerto
