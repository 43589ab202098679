// Encodes and parses a `RunOrigin` (see run_origin.hpp).
#include "cluster/rendezvous/run_origin.hpp"

#include <algorithm>
#include <cstddef>

#include "concerto/base/machine_name.hpp"

#include "data/team/record_bytes.hpp"
#include "setup/paths.hpp"

namespace concerto {
namespace {

void table_level_fields(RecordEncoder& fields, const TableLevel& table) {
  fields(static_cast<std::uint8_t>(table.level), table.max_lag);
}

void table_level_fields(RecordDecoder& fields, TableLevel& table) {
  std::uint8_t level = 0;
  fields(level, table.max_lag);
  table.level = std::min(static_cast<Level>(level), Level::kEventual);
}

void origin_fields(auto& fields, auto& origin) {
  auto& snapshots = origin.snapshots;
  fields(origin.mean, origin.epochs_before, origin.data_facts, snapshots.run, snapshots.data, snapshots.began,
         snapshots.last_number, snapshots.resumed_from, snapshots.resumed_epoch);
  auto& founder = origin.founder;
  fields(founder.began, founder.load_seconds, founder.model, founder.warm_rank, founder.has_biases, founder.gpu_link);
  fields(origin.measures_epochs, origin.lacks_memory, origin.least_workers, origin.refit_epochs, origin.has_left_gpu);
  fields.each(founder.replaced_digest, [&](auto& digest) { fields(digest); });
  auto& dial = origin.dial;
  fields(origin.training_began, dial.control, dial.placement, dial.setting.steps[0], dial.setting.steps[1]);
  for (auto& table : dial.setting.levels) table_level_fields(fields, table);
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
  reader.require_whole("start record of the run");
  return origin;
}

}  // namespace concerto
