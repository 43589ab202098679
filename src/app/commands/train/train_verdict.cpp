// Serializes a `ModelVerdict`, so that the coordinator can send it to the other workers.
#include "app/commands/train/train_verdict.hpp"

#include "data/team/record_bytes.hpp"

namespace concerto {
namespace {

void verdict_fields(auto& fields, auto& verdict) {
  const auto plain = [&](auto& value) { fields(value); };
  const auto metrics = [&](auto& measured) {
    fields.each(measured.values, [&](auto& value) { fields(value.first, value.second); });
    fields.each(measured.standard_errors, [&](auto& error) { fields(error.first, error.second); });
    fields(measured.users_evaluated, measured.users_skipped, measured.unknown_entries, measured.unknown_users,
           measured.ranked_one_in);
  };
  auto& publication = verdict.publication;
  auto& target = publication.target;
  fields(verdict.trained_json, publication.fate, publication.model, target.directory, target.tag,
         target.becomes_current);
  fields.each(publication.conditions, [&](auto& condition) {
    fields(condition.text, condition.value, condition.holds);
    fields.each(condition.limit, plain);
  });
  fields.each(publication.reasons, plain);
  fields.each(publication.previous, metrics);
  fields.each(verdict.test, metrics);
}

}  // namespace

std::string encode_verdict(const ModelVerdict& verdict) {
  RecordEncoder writer;
  verdict_fields(writer, verdict);
  return writer.bytes();
}

ModelVerdict parse_verdict(std::string_view bytes) {
  RecordDecoder reader(bytes);
  ModelVerdict verdict;
  verdict_fields(reader, verdict);
  reader.require_whole("the verdict on the model");
  return verdict;
}

}  // namespace concerto
