// Encodes and parses a `RunOrigin` (see run_origin.hpp).
#include "cluster/rendezvous/run_origin.hpp"

#include <algorithm>
#include <cstddef>

#include "base/codec/record.hpp"
#include "base/system/machine_name.hpp"
#include "config/paths.hpp"

namespace concerto {
namespace {

constexpr auto kOriginCodec = make_codec<RunOrigin>([](auto& fields, auto& origin) {
  auto& snapshots = origin.snapshots;
  fields(origin.mean, snapshots.run, snapshots.data, snapshots.began, snapshots.last_number, snapshots.resumed_from,
         snapshots.resumed_epoch);
  auto& founder = origin.founder;
  fields(founder.began, founder.load_seconds, founder.model, founder.warm_rank, founder.has_biases, founder.gpu_link);
  fields(origin.thrift, origin.least_workers, origin.refit_epochs, origin.has_left_gpu);
  fields(founder.replaced_digest);
  auto& dial = origin.level_control;
  fields(origin.training_began, dial.control, dial.placement);
  for (auto& table : dial.setting.levels) fields(table.level, table.max_lag);
});

}  // namespace

std::string model_address(const std::string& model) {
  constexpr std::size_t kLongest = 2000;
  return (machine_name() + ":" + normalized_absolute_path(model).string()).substr(0, kLongest);
}

std::string encode_origin(const RunOrigin& origin) {
  return kOriginCodec.encode_text(origin);
}

RunOrigin parse_origin(std::string_view bytes) {
  RunOrigin origin = kOriginCodec.decode_or_throw(bytes, "start record of the run");
  for (TableLevel& table : origin.level_control.setting.levels) table.level = std::min(table.level, Level::kEventual);
  return origin;
}

}  // namespace concerto
