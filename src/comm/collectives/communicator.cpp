// Words of the communicator's value types, as they stand in failures.
#include "concerto/comm/communicator.hpp"

#include <fmt/format.h>

namespace concerto {

std::string to_string(const OperationTag& tag) {
  return fmt::format("membership {}, step {}, {}, operation {}", tag.membership, tag.step, to_string(tag.purpose),
                     tag.index);
}

std::string_view to_string(Purpose purpose) noexcept {
  switch (purpose) {
    case Purpose::kUserRows:
      return "rows of users";
    case Purpose::kItemRows:
      return "rows of items";
    case Purpose::kItemParts:
      return "parts of the items";
    case Purpose::kEpochSums:
      return "sums of an epoch";
    case Purpose::kDataFacts:
      return "facts of the data";
    case Purpose::kPartialSystems:
      return "partial systems";
    case Purpose::kResultRows:
      return "rows of the result";
    case Purpose::kEndOfTraining:
      return "the end of training";
    case Purpose::kReadiness:
      return "getting ready";
    case Purpose::kPublication:
      return "the decision about the model";
    case Purpose::kModelFiles:
      return "writing the model";
    case Purpose::kPopularity:
      return "popularity";
    case Purpose::kPacing:
      return "pacing";
    case Purpose::kConsistencyMetrics:
      return "consistency metrics";
    case Purpose::kLinkProbe:
      return "a probe of links";
    case Purpose::kRecovery:
      return "recovery";
    case Purpose::kSnapshots:
      return "snapshots";
  }
  return "an unknown purpose";
}

std::string_view to_string(OperationKind kind) noexcept {
  switch (kind) {
    case OperationKind::kAllGather:
      return "all-gather";
    case OperationKind::kGather:
      return "gather";
    case OperationKind::kBroadcast:
      return "broadcast";
    case OperationKind::kBarrier:
      return "barrier";
    case OperationKind::kSend:
      return "send";
    case OperationKind::kReceive:
      return "receive";
  }
  return "an unknown operation";
}

}  // namespace concerto
