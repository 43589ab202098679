// Every exchange begins with the sizes of its messages and a flag. A member that has failed sets the flag and sends its
// error instead, whatever exchange the others have reached.
#include "data/team/team.hpp"

#include <exception>
#include <new>
#include <numeric>
#include <string>

#include "concerto/base/error.hpp"

namespace concerto::data {
namespace {

/// It is no Error, so that only Team::together catches it.
class MemberFailure final : public std::exception {
 public:
  explicit MemberFailure(Error error) : error_(std::move(error)) {}
  [[nodiscard]] const char* what() const noexcept override { return error_.what(); }
  [[nodiscard]] const Error& error() const noexcept { return error_; }

 private:
  Error error_;
};

Message message_of_failure(const std::exception& failure) {
  const auto* const known = dynamic_cast<const Error*>(&failure);
  const bool lacks_memory = dynamic_cast<const std::bad_alloc*>(&failure) != nullptr;
  const Error error = known != nullptr ? *known
                                       : Error(lacks_memory ? ErrorCode::kOutOfMemory : ErrorCode::kIo,
                                               lacks_memory ? "a worker ran out of memory" : failure.what());
  Message message;
  pack(message, error.code(), error.reason(), error.message(), error.where(), error.cause());
  return message;
}

Error error_in(const Message& message) {
  ErrorCode code{};
  ErrorReason reason{};
  std::string text;
  std::string where;
  std::string cause;
  MessageReader(message).read(code, reason, text, where, cause);
  return Error(code, text, where, cause).because(reason);
}

}  // namespace

void Team::together(const std::function<void()>& work) const {
  if (size() == 1) return work();
  (void)exchange(std::vector<Message>(size()));  // An earlier failure belongs to the enclosing call.
  try {
    work();
    (void)exchange(std::vector<Message>(size()));
  } catch (const MemberFailure& failure) {
    throw Error(failure.error());
  } catch (const std::exception& own) {
    try {
      (void)exchange(std::vector(size(), message_of_failure(own)), true);
    } catch (const MemberFailure& first) {
      if (std::string(first.what()) != own.what()) throw Error(first.error());
    }
    throw;  // This keeps the type of an error that all members have.
  }
}

std::vector<Message> Team::exchange(std::vector<Message> messages) const {
  return size() == 1 ? std::move(messages) : exchange(std::move(messages), false);
}

std::vector<Message> Team::exchange(std::vector<Message> messages, bool has_failed) const {
  const std::size_t width = size() + 1;
  std::vector<std::size_t> own_rows;
  for (std::size_t to = 0; to < size(); ++to) {
    for (const Message& message : messages) own_rows.push_back(message.size());
    own_rows.push_back(has_failed ? 1 : 0);
  }
  std::vector<std::size_t> rows(own_rows.size());
  all_to_all_(std::as_bytes(std::span(own_rows)), std::as_writable_bytes(std::span(rows)),
              std::vector(size() * size(), width * sizeof(std::size_t)));
  std::vector<std::size_t> sizes(size() * size());
  std::size_t given_bytes = 0;
  std::size_t received_bytes = 0;
  for (std::size_t from = 0; from < size(); ++from) {
    for (std::size_t to = 0; to < size(); ++to) sizes[from * size() + to] = from == to ? 0 : rows[from * width + to];
    given_bytes += messages[from].size();
    received_bytes += sizes[from * size() + index()];
  }
  Message given;
  given.reserve(given_bytes);
  for (std::size_t to = 0; to < size(); ++to) {
    if (to == index()) continue;
    const Message message = std::exchange(messages[to], {});
    given.insert(given.end(), message.begin(), message.end());
  }
  Message received(received_bytes);
  if (std::ranges::max(sizes) > 0) all_to_all_(given, received, sizes);
  given = Message();
  auto next = received.begin();
  for (std::size_t from = 0; from < size(); ++from) {
    const auto first = std::exchange(next, next + static_cast<std::ptrdiff_t>(sizes[from * size() + index()]));
    if (from != index()) messages[from].assign(first, next);
    if (rows[from * width + size()] != 0) throw MemberFailure(error_in(messages[from]));
  }
  return messages;
}

std::uint64_t Team::sum(std::uint64_t own) const {
  const std::vector<std::uint64_t> all = gather(own);
  return std::reduce(all.begin(), all.end());
}

std::uint64_t Team::sum_before(std::uint64_t own) const {
  const std::vector<std::uint64_t> all = gather(own);
  return std::reduce(all.begin(), all.begin() + static_cast<std::ptrdiff_t>(index()));
}

}  // namespace concerto::data
