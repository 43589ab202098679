// Implements `ChannelLinks`. `ask` blocks the calling thread, while responses and disconnections arrive on the
// network's thread.
#include "serve/sources/channel_links.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

namespace concerto::serve {

ChannelLinks::~ChannelLinks() {
  set_workers({});
  network_.reset();
}

void ChannelLinks::set_workers(const std::vector<WorkerAddress>& doors) {
  std::vector<WorkerAddress> missing;
  {
    const std::scoped_lock lock(mutex_);
    std::erase_if(links_, [&](const auto& one) {
      const Link& link = one.second;
      if (std::ranges::count(doors, link.door) > 0) return false;
      if (link.channel) link.channel->cut({FailureKind::kAborted, "the worker is no longer a member of the job"});
      std::erase_if(pending_, [&](const auto& awaited) { return awaited.second.channel == link.channel.get(); });
      return true;
    });
    for (const WorkerAddress& door : doors) {
      Link& link = links_.try_emplace(door.rank.index, Link{door}).first->second;
      if (!link.channel && !std::exchange(link.is_connecting, true)) missing.push_back(door);
    }
  }
  changed_.notify_all();
  for (const WorkerAddress& door : missing) connect(door);
}

void ChannelLinks::connect(const WorkerAddress& door) {
  constexpr std::chrono::milliseconds kConnectLimit{5'000};
  const ChannelEvents events{[this](Channel& channel, const Message& message) { on_message(channel, message); },
                             [this](Channel& channel, const Failure&) { on_disconnect(channel); }};
  network_->start_connect(
      door.address, door.rank, events, kConnectLimit, [this, door](Result<std::shared_ptr<Channel>> made) {
        const std::scoped_lock lock(mutex_);
        const auto found = links_.find(door.rank.index);
        if (found == links_.end() || found->second.door != door || found->second.channel) return;
        Link& link = found->second;
        link.is_connecting = false;
        link.failure = made ? "" : fmt::format("{} is unreachable: {}", to_string(door.rank), made.failure().message);
        if (made) link.channel = std::move(made).value();
      });
}

void ChannelLinks::on_message(Channel& channel, const Message& message) {
  std::optional<ReadResponse> answer = parse_read_response(message);
  if (!answer) return channel.cut({FailureKind::kCorrupt, "the worker sent a malformed response"});
  const std::scoped_lock lock(mutex_);
  const auto found = pending_.find(answer->id);
  if (found == pending_.end() || found->second.channel != &channel) return;
  *found->second.answer = *std::move(answer);
  pending_.erase(found);
  changed_.notify_all();
}

void ChannelLinks::on_disconnect(const Channel& channel) {
  const std::scoped_lock lock(mutex_);
  std::erase_if(pending_, [&](const auto& awaited) { return awaited.second.channel == &channel; });
  for (auto& [rank, link] : links_) {
    if (link.channel.get() == &channel) link.channel.reset();
  }
  changed_.notify_all();
}

std::string ChannelLinks::connection_error() {
  const std::scoped_lock lock(mutex_);
  const auto failed = std::ranges::find_if(links_, [](const auto& one) { return !one.second.failure.empty(); });
  return failed != links_.end() ? failed->second.failure : "";
}

std::vector<Rank> ChannelLinks::ranks() {
  const std::scoped_lock lock(mutex_);
  std::vector<Rank> connected;
  for (const auto& [rank, link] : links_) {
    if (link.channel) connected.push_back(rank);
  }
  return connected;
}

std::vector<ReadResponse> ChannelLinks::ask(std::vector<RankQuestion> questions, Deadline deadline) {
  std::vector<ReadResponse> answers(questions.size());
  std::unique_lock lock(mutex_);
  const std::uint64_t first = last_id_ + 1;
  for (std::size_t k = 0; k < questions.size(); ++k) {
    ReadRequest& question = questions[k].question;
    question.id = ++last_id_;
    const auto link = links_.find(questions[k].rank);
    if (link == links_.end() || !link->second.channel || !link->second.channel->send(encode_read(question))) continue;
    pending_[question.id] = {link->second.channel.get(), &answers[k]};
  }
  const std::uint64_t end = last_id_ + 1;
  changed_.wait_until(lock, deadline, [&] { return pending_.lower_bound(first) == pending_.lower_bound(end); });
  pending_.erase(pending_.lower_bound(first), pending_.lower_bound(end));
  return answers;
}

}  // namespace concerto::serve
