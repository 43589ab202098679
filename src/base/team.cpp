// See team.hpp. Every exchange starts with an all-gather of the message sizes and a failure flag. A worker that has
// failed sets the flag and sends its error instead of a message, regardless of which exchange the others have reached.
// A short message that is the same for all workers is sent along with the sizes.
#include "base/team.hpp"

#include <exception>
#include <new>
#include <numeric>
#include <string>

#include "concerto/base/error.hpp"

namespace concerto::data {
namespace {

/// Signals that a worker has failed. It does not derive from `Error`, so that only `Team::run_together` catches it.
class MemberFailure final : public std::exception {
 public:
  explicit MemberFailure(Error error) : error_(std::move(error)) {}
  [[nodiscard]] const char* what() const noexcept override { return error_.what(); }
  [[nodiscard]] const Error& error() const noexcept { return error_; }

 private:
  Error error_;
};

Message encode_member_failure(const std::exception& failure) {
  const auto* const known = dynamic_cast<const Error*>(&failure);
  const bool lacks_memory = dynamic_cast<const std::bad_alloc*>(&failure) != nullptr;
  const Error error = known != nullptr ? *known
                                       : Error(lacks_memory ? ErrorCode::kOutOfMemory : ErrorCode::kIo,
                                               lacks_memory ? "a worker ran out of memory" : failure.what());
  Message message;
  append_fields(message, error.code(), error.reason(), error.message(), error.where(), error.cause());
  return message;
}

Error decode_member_failure(const Message& message) {
  ErrorCode code{};
  ErrorReason reason{};
  std::string text;
  std::string where;
  std::string cause;
  RecordDecoder(message).read_trusted(code, reason, text, where, cause);
  return Error(code, text, where, cause).because(reason);
}

/// All-gathers one array of numbers (a row) from each worker. The rows must have the same length. Each message has a
/// fixed cost, so in a large team each worker forwards the rows that it has to only three others per round, for
/// log4(size) rounds (Bruck et al. 1997).
std::vector<std::size_t> all_gather_rows(std::vector<std::size_t> rows, Share share, const Team::AllToAll& all_to_all) {
  const std::size_t width = rows.size();
  const std::size_t members = share.count;
  const std::size_t radix = members > 8 ? 4 : members;
  rows.resize(members * width);  // Until the final rotation, row k belongs to the worker k places after this one.
  for (std::size_t known = 1; known < members; known *= radix) {
    const auto words = [&](std::size_t from, std::size_t to) {
      const std::size_t distance = (from + members - to) % members;
      const bool is_partner = distance > 0 && distance % known == 0 && distance < radix * known;
      return is_partner ? width * std::min(known, members - distance) : 0;
    };
    std::vector<std::size_t> sizes;
    std::vector<std::size_t> given;
    for (std::size_t member = 0; member < members; ++member) {
      for (std::size_t to = 0; to < members; ++to) sizes.push_back(words(member, to) * sizeof(std::size_t));
      given.insert(given.end(), rows.data(), rows.data() + words(share.index, member));
    }
    std::vector<std::size_t> received(given.size());
    all_to_all(std::as_bytes(std::span(given)), std::as_writable_bytes(std::span(received)), sizes);
    const std::size_t* next = received.data();
    for (std::size_t from = 0; from < members; ++from) {
      const std::size_t count = words(from, share.index);
      std::copy_n(std::exchange(next, next + count), count, &rows[(from + members - share.index) % members * width]);
    }
  }
  std::ranges::rotate(rows, rows.end() - static_cast<std::ptrdiff_t>(share.index * width));
  return rows;
}

}  // namespace

void Team::run_together(const std::function<void()>& work) const {
  if (size() == 1) return work();
  // If a worker failed before this call, this empty exchange throws its error to the enclosing `run_together`.
  (void)exchange(std::vector<Message>(size()));
  try {
    work();
    (void)exchange(std::vector<Message>(size()));
  } catch (const MemberFailure& failure) {
    throw Error(failure.error());
  } catch (const std::exception& own) {
    try {
      (void)exchange(std::vector(size(), encode_member_failure(own)), true);
    } catch (const MemberFailure& first) {
      if (std::string(first.what()) != own.what()) throw Error(first.error());
    }
    throw;  // Rethrowing preserves the type of the exception if this worker had the same error.
  }
}

std::vector<Message> Team::exchange(std::vector<Message> messages) const {
  return size() == 1 ? std::move(messages) : exchange(std::move(messages), false);
}

std::vector<Message> Team::exchange(std::vector<Message> messages, bool has_failed) const {
  const std::size_t short_words = 10 + size() / 2;  // The counts of `exchange_ranges` must fit.
  // Each worker contributes one row to an all-gather. The row holds the sizes of its messages, a flag that it has
  // failed, a flag that a short message is included, and that message.
  const std::size_t width = size() + 2 + short_words;
  std::vector<std::size_t> rows(width);
  const auto is_short = [&](std::size_t member) { return rows[member * width + size() + 1] != 0; };
  const auto short_part = [&](std::size_t member) {
    return std::as_writable_bytes(std::span(rows).subspan(member * width + size() + 2, short_words));
  };
  for (std::size_t to = 0; to < size(); ++to) rows[to] = messages[to].size();
  rows[size()] = has_failed ? 1 : 0;
  if (rows[0] <= short_part(0).size() && std::ranges::count(messages, messages[0]) == std::ssize(messages)) {
    rows[size() + 1] = 1;
    std::ranges::copy(messages[0], short_part(0).begin());
  }
  rows = all_gather_rows(std::move(rows), share_, all_to_all_);
  std::vector<std::size_t> sizes(size() * size());
  std::size_t given_bytes = 0;
  std::size_t received_bytes = 0;
  for (std::size_t from = 0; from < size(); ++from) {
    for (std::size_t to = 0; to < size(); ++to) {
      if (from != to && !is_short(from)) sizes[from * size() + to] = rows[from * width + to];
    }
    given_bytes += messages[from].size();
    received_bytes += sizes[from * size() + index()];
  }
  Message given;
  given.reserve(given_bytes);
  for (std::size_t to = 0; to < size(); ++to) {
    if (sizes[index() * size() + to] == 0) continue;
    const Message message = std::exchange(messages[to], {});
    given.insert(given.end(), message.begin(), message.end());
  }
  Message received(received_bytes);
  if (std::ranges::max(sizes) > 0) all_to_all_(given, received, sizes);
  given = Message();
  const std::byte* next = received.data();
  for (std::size_t from = 0; from < size(); ++from) {
    if (const std::size_t bytes = rows[from * width + index()]; from != index()) {
      const std::byte* const first = is_short(from) ? short_part(from).data() : std::exchange(next, next + bytes);
      messages[from].assign(first, first + bytes);
    }
    if (rows[from * width + size()] != 0) throw MemberFailure(decode_member_failure(messages[from]));
  }
  return messages;
}

std::uint64_t Team::sum(std::uint64_t own) const {
  add_up({&own});
  return own;
}

void Team::add_up(std::initializer_list<std::uint64_t*> counters) const {
  std::vector<std::uint64_t> own;
  for (std::uint64_t* const counter : counters) own.push_back(std::exchange(*counter, 0));
  for (const std::vector<std::uint64_t>& counts : gather(own)) {
    for (std::size_t k = 0; k < counts.size(); ++k) *counters.begin()[k] += counts[k];
  }
}

std::uint64_t Team::sum_before(std::uint64_t own) const {
  const std::vector<std::uint64_t> all = gather(own);
  return std::reduce(all.begin(), all.begin() + static_cast<std::ptrdiff_t>(index()));
}

}  // namespace concerto::data
