// The default all-to-all, and the names of operations in error messages.
#include "comm/communicator.hpp"

#include <fmt/format.h>

namespace concerto {

/// Operations end in the order in which they start, so the last gather stands for all of them.
OperationHandle Communicator::all_to_all(const OperationTag& tag, std::span<const std::byte> given,
                                         std::span<std::byte> received, std::span<const std::size_t> sizes) {
  OperationHandle last;
  std::vector<std::size_t> to_root(size());
  for (Rank root = 0; root < size(); ++root) {
    for (std::size_t from = 0; from < size(); ++from) to_root[from] = sizes[from * size() + root];
    last = gather(tag, root, given.first(to_root[rank()]), root == rank() ? received : std::span<std::byte>(), to_root);
    given = given.subspan(to_root[rank()]);
  }
  return last;
}

std::string to_string(const OperationTag& tag) {
  return fmt::format("membership {}, step {}, {}, operation {}", tag.membership, tag.step, to_string(tag.purpose),
                     tag.index);
}

std::string_view to_string(Purpose purpose) noexcept {
  switch (purpose) {
    case Purpose::kUserRows:
      return "user factors";
    case Purpose::kItemRows:
      return "item factors";
    case Purpose::kItemParts:
      return "item partitions";
    case Purpose::kEpochSums:
      return "epoch totals";
    case Purpose::kDataFacts:
      return "data set statistics";
    case Purpose::kPartialSystems:
      return "partial Gram matrices";
    case Purpose::kResultRows:
      return "final factors";
    case Purpose::kEndOfTraining:
      return "end of training";
    case Purpose::kReadiness:
      return "setup";
    case Purpose::kPublication:
      return "publication decision";
    case Purpose::kModelFiles:
      return "writing the model";
    case Purpose::kPacing:
      return "pacing";
    case Purpose::kConsistencyMetrics:
      return "consistency metrics";
    case Purpose::kLinkProbe:
      return "link probe";
    case Purpose::kRecovery:
      return "recovery";
    case Purpose::kSnapshots:
      return "snapshots";
    case Purpose::kPreparation:
      return "preparing the data";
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
    case OperationKind::kAllToAll:
      return "all-to-all";
  }
  return "an unknown operation";
}

}  // namespace concerto
