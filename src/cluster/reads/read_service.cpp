// Answers readers on the node's thread (see read_service.hpp). Requests get there from the network's thread through an
// inbox.
#include "cluster/reads/read_service.hpp"

#include <atomic>
#include <mutex>
#include <utility>
#include <vector>

#include "base/codec/little_endian.hpp"

namespace concerto {
namespace {

/// Limits both the requests in the inbox and the answers that wait for a stable version, which bounds the memory that
/// readers can use on a worker.
constexpr std::size_t kMostReadsWaiting = 128;
constexpr double kLongestWaitToBeStable = 5.0;

struct PendingRead {
  ReadRequest question;
  ReplicaSource::Reply reply;
};

class ReadInbox final : public ReplicaSource {
 public:
  explicit ReadInbox(std::function<void()> wake) : wake_(std::move(wake)) {}

  void handle_request(ReadRequest question, Reply reply) override {
    std::unique_lock lock(mutex_);
    if (pending_.size() >= kMostReadsWaiting) {
      lock.unlock();
      return reply({});
    }
    pending_.push_back({std::move(question), std::move(reply)});
    if (!has_any_.exchange(true)) wake_();
  }

  [[nodiscard]] std::vector<PendingRead> take_requests() {
    if (!has_any_) return {};
    const std::scoped_lock lock(mutex_);
    has_any_ = false;
    return std::exchange(pending_, {});
  }

 private:
  std::function<void()> wake_;
  std::atomic<bool> has_any_{false};
  std::mutex mutex_;
  std::vector<PendingRead> pending_;
};

class ReadService final : public RunService {
 public:
  ReadService(const ServiceSetup& setup, ReplicaServer& server, std::uint32_t start)
      : setup_(setup), server_(server), start_(start) {}

  [[nodiscard]] std::uint16_t message_type() const override { return 0; }
  [[nodiscard]] bool on_message(ServiceHost&, Rank, std::span<const std::byte>) override { return false; }

  void poll(ServiceHost& host) override {
    if (!inbox_) register_with_server(host);
    for (PendingRead& asked : inbox_->take_requests()) {
      if (asked.question.kind == ReadRequest::Kind::kListBlocks) {
        asked.reply(list_own_blocks(host.node()));
      } else {
        copy_rows(host, std::move(asked));
      }
    }
    std::erase_if(unstable_, [&](UnstableResponse& one) {
      const Replicator& replicator = host.node().replicator();
      const auto [block, stamp] = one.answer.blocks.front();
      const bool is_own = replicator.owns(block) && replicator.version(block).term == stamp.term;
      const bool is_stable = is_own && replicator.is_stable(block, {stamp.term, stamp.serial});
      if (is_own && !is_stable && host.seconds() < one.until) return false;
      one.reply(is_stable ? std::move(one.answer) : ReadResponse{});
      return true;
    });
  }

  void finish(ServiceHost& /*host*/) override {
    registration_.reset();
    for (const PendingRead& asked : inbox_ ? inbox_->take_requests() : std::vector<PendingRead>()) asked.reply({});
    for (const UnstableResponse& one : std::exchange(unstable_, {})) one.reply({});
  }

 private:
  struct UnstableResponse {
    ReadResponse answer;
    ReplicaSource::Reply reply;
    double until = 0.0;
  };

  void register_with_server(ServiceHost& host) {
    std::vector<BlockRows> layout;
    for (BlockId b = 0; b < setup_.plan.blocks.size(); ++b) {
      const std::span<const RowRange> pieces = setup_.plan.pieces(b);
      layout.push_back({setup_.plan.blocks[b].table, {pieces.begin(), pieces.end()}});
    }
    inbox_ = std::make_shared<ReadInbox>(host.waker());
    registration_ = server_.register_source(std::move(layout), inbox_);
  }

  [[nodiscard]] OwnedBlock stamp_block(const AsynchronousNode& node, BlockId block) const {
    const Version version = node.replicator().version(block);
    return {
        block,
        {start_, version.term, version.serial, setup_.epochs_before + node.epoch_of(node.replicator().clock(block))}};
  }

  [[nodiscard]] ReadResponse list_own_blocks(const AsynchronousNode& node) const {
    ReadResponse answer{.is_served = true};
    for (BlockId b = 0; b < setup_.plan.blocks.size(); ++b) {
      if (node.replicator().owns(b)) answer.blocks.push_back(stamp_block(node, b));
    }
    return answer;
  }

  void copy_rows(ServiceHost& host, PendingRead asked) {
    const BlockId block = asked.question.block;
    if (!host.node().replicator().owns(block) || unstable_.size() >= kMostReadsWaiting) return asked.reply({});
    ReadResponse answer{.is_served = true, .blocks = {stamp_block(host.node(), block)}};
    std::vector<float> values(setup_.trainer.row_values());
    answer.bytes.reserve(asked.question.rows.size() * values.size() * sizeof(float));
    for (const RowIndex row : asked.question.rows) {
      setup_.trainer.copy_row(block, row, values);
      append_array(answer.bytes, values);
    }
    unstable_.push_back({std::move(answer), std::move(asked.reply), host.seconds() + kLongestWaitToBeStable});
  }

  const ServiceSetup& setup_;
  ReplicaServer& server_;
  std::uint32_t start_;
  std::shared_ptr<ReadInbox> inbox_;
  std::vector<UnstableResponse> unstable_;
  std::shared_ptr<void> registration_;
};

}  // namespace

std::unique_ptr<RunService> make_read_service(const ServiceSetup& setup, ReplicaServer& server, std::uint32_t start) {
  return std::make_unique<ReadService>(setup, server, start);
}

}  // namespace concerto
