// Implements `DistributedFiles` (see distributed_files.hpp). The workers alternate between working and exchanging, so
// that only a few megabytes are in transit.
#include "cluster/run/output/distributed_files.hpp"

#include <algorithm>
#include <utility>

namespace concerto {

DistributedFiles::DistributedFiles(RankSteps& steps, std::vector<Rank> writers)
    : steps_(&steps), writers_(std::move(writers)), outgoing_(steps.ranks()) {}

std::size_t DistributedFiles::add(std::uint64_t size, std::uint64_t piece_bytes, Store store) {
  files_.push_back({size, piece_bytes, std::move(store)});
  return files_.size() - 1;
}

std::uint64_t DistributedFiles::task_bytes() const noexcept {
  constexpr std::uint64_t kReceivedBytes = std::uint64_t{4} << 20U;
  return kReceivedBytes * writers_.size() / steps_->ranks();
}

void DistributedFiles::write(std::size_t file, std::uint64_t offset, std::span<const std::byte> bytes) {
  File& to = files_[file];
  while (!bytes.empty()) {
    if (offset != to.last.offset + to.last.bytes.size()) end_fragment(file);
    if (to.last.bytes.empty()) to.last.offset = offset;
    const std::uint64_t end = std::min(to.size, (offset / to.piece_bytes + 1) * to.piece_bytes);
    const auto some = bytes.first(std::min<std::uint64_t>(bytes.size(), end - offset));
    to.last.bytes.insert(to.last.bytes.end(), some.begin(), some.end());
    bytes = bytes.subspan(some.size());
    offset += some.size();
    if (offset == end) end_fragment(file);
  }
}

void DistributedFiles::end_fragment(std::size_t file) {
  File& to = files_[file];
  Fragment& fragment = to.last;
  if (fragment.bytes.empty()) return;
  const std::uint64_t piece = fragment.offset / to.piece_bytes;
  const bool is_whole = fragment.bytes.size() == std::min(to.piece_bytes, to.size - piece * to.piece_bytes);
  if (is_whole && std::ranges::binary_search(writers_, steps_->rank())) {
    to.store(piece, fragment.bytes);
  } else {
    append_fields(outgoing_[writers_[(piece + file) % writers_.size()]], file, fragment.offset, fragment.bytes);
    outgoing_bytes_ += fragment.bytes.size();
  }
  fragment.bytes.clear();
}

void DistributedFiles::collect_fragment(File& file, Fragment fragment) {
  const std::uint64_t piece = fragment.offset / file.piece_bytes;
  const std::uint64_t first = piece * file.piece_bytes;
  std::vector<Fragment>& fragments = file.waiting[piece];
  fragments.push_back(std::move(fragment));
  std::uint64_t size = 0;
  for (const Fragment& one : fragments) size += one.bytes.size();
  if (size < std::min(file.piece_bytes, file.size - first)) return;
  std::vector<std::byte> bytes(size);
  for (const Fragment& one : fragments) std::ranges::copy(one.bytes, &bytes[one.offset - first]);
  file.waiting.erase(piece);
  file.store(piece, bytes);
}

void DistributedFiles::run(std::span<const std::function<void()>> tasks) {
  std::vector<data::Message> received;
  for (bool goes_on = true; goes_on;) {
    steps_->work_together([&] {
      for (data::Message& message : received) {
        for (RecordDecoder reader(message); !reader.is_at_end();) {
          std::size_t file = 0;
          Fragment fragment;
          reader.read_trusted(file, fragment.offset, fragment.bytes);
          collect_fragment(files_[file], std::move(fragment));
        }
        message = data::Message();
      }
      for (; !tasks.empty() && outgoing_bytes_ < task_bytes(); tasks = tasks.subspan(1)) tasks.front()();
      for (std::size_t file = 0; tasks.empty() && file < files_.size(); ++file) end_fragment(file);
    });
    steps_->work_as_team([&](const data::Team& team) {
      goes_on = team.any(!tasks.empty() || outgoing_bytes_ > 0);
      outgoing_bytes_ = 0;
      if (goes_on) received = team.exchange(std::exchange(outgoing_, std::vector<data::Message>(team.size())));
    });
  }
  for (const File& file : files_) CONCERTO_CHECK(file.waiting.empty(), "the workers' ranges cover whole pieces");
}

}  // namespace concerto
