// A run's origin as bytes (see run_origin.hpp).
#include "runtime/run_origin.hpp"

#include <cstddef>

#include "concerto/base/machine_name.hpp"

#include "runtime/record_bytes.hpp"
#include "setup/paths.hpp"

namespace concerto {
namespace {

void origin_fields(auto& fields, auto& origin) {
  auto& snapshots = origin.snapshots;
  fields(origin.mean, origin.epochs_before, origin.data_facts, snapshots.run, snapshots.data, snapshots.began,
         snapshots.last_number, snapshots.resumed_from, snapshots.resumed_epoch);
  auto& founder = origin.founder;
  fields(founder.began, founder.load_seconds, founder.model, founder.warm_rank, founder.has_biases);
}

}  // namespace

std::string model_address(const std::string& model) {
  constexpr std::size_t kLongest = 2000;
  return (machine_name() + ":" + absolute_place(model).string()).substr(0, kLongest);
}

std::string encode_origin(const RunOrigin& origin) {
  RecordEncoder writer;
  origin_fields(writer, origin);
  return writer.bytes();
}

RunOrigin parse_origin(std::string_view bytes) {
  RecordDecoder reader(bytes);
  RunOrigin origin;
  origin_fields(reader, origin);
  reader.require_whole("the record of the run's start");
  return origin;
}

}  // namespace concerto
