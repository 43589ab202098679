// Decodes the members of a compressed file in sequence. Zero bytes between members are padding. Any other data that
// does not start a member counts as corruption.
#include "data/bytes/compressed_source.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

namespace concerto::data {
namespace {

constexpr std::size_t kCompressedBufferBytes = std::size_t{1} << 18U;

constexpr std::uint64_t kUncheckedOutputBytes = std::uint64_t{1} << 26U;

}  // namespace

CompressedSource::CompressedSource(const std::filesystem::path& path, std::string kind,
                                   std::unique_ptr<Decoder> decoder, std::uint64_t most_expansion)
    : file_(path),
      kind_(std::move(kind)),
      decoder_(std::move(decoder)),
      max_expansion_(most_expansion),
      input_(kCompressedBufferBytes) {}

double CompressedSource::progress() const noexcept {
  return file_.size() == 0 ? 1.0 : std::min(1.0, static_cast<double>(consumed()) / static_cast<double>(file_.size()));
}

// Returns whether more compressed input is available, and refills the buffer if it is empty.
bool CompressedSource::has_input() {
  if (used_ < filled_) return true;
  filled_ = file_.read_at(offset_, input_.data(), input_.size());
  used_ = 0;
  offset_ += filled_;
  return filled_ > 0;
}

bool CompressedSource::begin_member() {
  while (has_input()) {
    if (members_ == 0 || input_[used_] != '\0') {
      decoder_->begin_member();
      ++members_;
      return true;
    }
    ++used_;
  }
  return false;
}

void CompressedSource::check_expansion_limit() const {
  if (produced_ <= kUncheckedOutputBytes || produced_ <= max_expansion_ * consumed()) return;
  throw Error(
      ErrorCode::kBadInput,
      fmt::format("file expands to more than {} times its compressed size; if this is expected, decompress it first",
                  max_expansion_),
      file_.name());
}

void CompressedSource::throw_corrupt(const char* problem) const {
  throw Error(ErrorCode::kCorrupt, fmt::format("the {} data is corrupt: {}", kind_, problem), file_.name());
}

std::size_t CompressedSource::read_some(char* into, std::size_t count) {
  if (problem_ != nullptr) throw_corrupt(problem_);
  for (;;) {
    if (!in_member_ && !begin_member()) return 0;
    const bool has_more = has_input();
    const DecodeResult step = decoder_->decode(std::string_view(input_.data() + used_, filled_ - used_), into, count);
    used_ += step.consumed;
    in_member_ = !step.ends_member;
    const bool is_stuck = in_member_ && step.consumed == 0 && step.produced == 0;
    if (is_stuck && has_more) problem_ = "the stream does not end";
    if (step.problem != nullptr) problem_ = step.problem;
    // If there is output, return it first and report the error later.
    if (problem_ != nullptr && step.produced == 0) throw_corrupt(problem_);
    if (is_stuck) {
      throw Error(ErrorCode::kCorrupt, fmt::format("unexpected end of {} data: the file is truncated", kind_),
                  file_.name());
    }
    produced_ += step.produced;
    check_expansion_limit();
    if (step.produced > 0) return step.produced;
  }
}

}  // namespace concerto::data
