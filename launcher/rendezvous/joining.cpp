// Retries joining in a loop. An initial launcher rereads the token for each attempt, because the join file may change.
#include "rendezvous/joining.hpp"

#include <algorithm>
#include <chrono>
#include <utility>
#include <variant>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "comm/stores.hpp"
#include "comm/tls/control_file.hpp"
#include "rendezvous/join_file.hpp"

namespace concerto {
namespace {

/// The minimum time limit of a join attempt, so that even the last attempt has enough time to diagnose a problem.
constexpr std::chrono::milliseconds kMinAttemptTimeout{1'000};
/// The initial time limit of an attempt, after which a port that drops packets is reported.
constexpr std::chrono::milliseconds kInitialAttemptTimeout{6'000};

/// Adds a hint about firewalls to a timeout, because a timeout is the only symptom of a blocked port.
Failure add_firewall_hint(Failure failure, const std::string& address) {
  if (failure.kind != FailureKind::kTimeout) return failure;
  const std::size_t colon = address.rfind(':');
  failure.message = fmt::format("port {} of {} cannot be reached; is it open in the firewall? ({})",
                                address.substr(colon + 1), address.substr(0, colon), failure.message);
  return failure;
}

bool is_for_another_job(const AnyToken& given, const Assignment& assignment) {
  const auto* token = std::get_if<JoinToken>(&given);
  return token != nullptr && !assignment.job.empty() && assignment.job != token->job;
}

Result<JoinToken> resolve_join_token(const AnyToken& given, const Assignment& assignment,
                                     std::chrono::milliseconds limit) {
  if (const auto* token = std::get_if<JoinToken>(&given)) {
    if (!is_for_another_job(given, assignment)) return *token;
    return Failure{FailureKind::kMismatch,
                   fmt::format("the join token is for job {}, not {}", token->job, assignment.job)};
  }
  if (assignment.takes_any_port()) {
    throw Error(ErrorCode::kBadInput, "only launcher 0 can use port 0; pass the address that launcher 0 printed",
                "--rendezvous");
  }
  const Result<ShownJob> shown = look_at_job(assignment.rendezvous, limit);
  if (!shown) return add_firewall_hint(shown.failure(), assignment.rendezvous);
  if (!assignment.job.empty() && assignment.job != shown.value().job) {
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("launcher 0 at {} has --job {}, not {}", assignment.rendezvous, shown.value().job, assignment.job),
        "--job");
  }
  return redeem(std::get<AdvanceToken>(given), shown.value());
}

Result<JoinedJob> try_to_join(const JoinApplicant& applicant, const Result<AnyToken>& given,
                              const Assignment& assignment, std::chrono::milliseconds limit) {
  if (!given) return given.failure();
  const Result<JoinToken> token = resolve_join_token(given.value(), assignment, limit);
  if (!token) return token.failure();
  Result<JoinedCredentials> joined = applicant.ask(token.value(), limit);
  if (!joined && joined.failure().kind == FailureKind::kMismatch &&
      std::holds_alternative<AdvanceToken>(given.value())) {
    return Failure{FailureKind::kLost, token.value().address + ": another launcher 0 has just started at this address"};
  }
  if (!joined) return add_firewall_hint(joined.failure(), token.value().address);
  return JoinedJob{token.value().job, std::move(joined).value()};
}

/// Returns the token of a late launcher, and the name of the option or variable that it came from.
std::pair<AnyToken, const char*> find_late_join_token(const ServiceOptions& options) {
  if (!options.join_token.empty()) return {parse_any_token(options.join_token, kJoinTokenVariable), kJoinTokenVariable};
  if (!options.join_file.empty()) {
    const Result<AnyToken> given = read_join_file(options.join_file);
    if (given) return {given.value(), "--join-file"};
    const bool is_missing = given.failure().kind == FailureKind::kUnreachable;
    throw Error(ErrorCode::kBadInput,
                is_missing ? options.join_file.string() +
                                 " does not exist; save the output of `concerto job token` in this file"
                           : given.failure().message,
                "--join-file");
  }
  if (options.assignment.job.empty() && options.control_file.empty()) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("a join token is required; pass the output of `concerto job token` in {} or --join-file, "
                            "or use --job or --control-file on the node of launcher 0",
                            kJoinTokenVariable),
                "--join");
  }
  const JobContact contact = find_control_file(options.assignment.job, options.control_file).contact;
  JoinToken token = make_late_token(contact, std::chrono::system_clock::now() + options.join_limit + kBackdating);
  token.address = contact.address_from(options.host);
  return {token, "--join"};
}

JoinedJob join_late(const ServiceOptions& options) {
  const auto [given, source] = find_late_join_token(options);
  const bool is_advance = std::holds_alternative<AdvanceToken>(given);
  if (is_advance && options.assignment.rendezvous.empty()) {
    throw Error(ErrorCode::kBadInput, "required with a token from --new-join-token, which contains no address",
                "--rendezvous");
  }
  const JoinApplicant applicant(JoinPurpose::kLate);
  const auto end = std::chrono::steady_clock::now() + options.join_limit;
  for (;;) {
    Result<JoinedJob> joined = try_to_join(applicant, given, options.assignment, kInitialAttemptTimeout);
    if (joined) return std::move(joined).value();
    const Failure& failure = joined.failure();
    if (!may_pass(failure)) throw Error(ErrorCode::kBadInput, failure.message, source);
    // Retry an unreachable launcher 0 only if the token was made in advance, because only then may the job not have
    // started yet.
    if ((!is_advance && failure.kind == FailureKind::kUnreachable) || std::chrono::steady_clock::now() >= end) {
      throw Error(ErrorCode::kIo,
                  "the job has ended, or its launcher 0 cannot be reached from this node: " + failure.message,
                  "--join");
    }
    options.pause("launcher 0: " + failure.message);
  }
}

/// Joins as a late launcher when the token is valid but another launcher has already used this node rank. That may have
/// been this launcher's dead predecessor, so a failure throws Error{kIo}, which schedulers retry.
JoinedJob join_as_successor(const AnyToken& given, const Assignment& assignment, const std::string& refusal) {
  Result<JoinedJob> joined = try_to_join(JoinApplicant(JoinPurpose::kLate), given, assignment, kInitialAttemptTimeout);
  if (!joined) throw Error(ErrorCode::kIo, refusal, "--rendezvous");
  joined.value().refusal = refusal;
  return std::move(joined).value();
}

}  // namespace

JoinedJob join_job(const ServiceOptions& options) {
  if (options.is_late) return join_late(options);
  const Assignment& assignment = options.assignment;
  const auto end = std::chrono::steady_clock::now() + options.join_limit;
  const auto left = [end] {
    return std::chrono::ceil<std::chrono::milliseconds>(end - std::chrono::steady_clock::now());
  };
  const JoinApplicant applicant(assignment.node_rank,
                                {assignment.nodes, assignment.ranks_per_node, assignment.has_coordinator});
  const bool is_in_file = options.join_token.empty();
  const char* const source = is_in_file ? "--join-file" : kJoinTokenVariable;
  std::chrono::milliseconds longest = kInitialAttemptTimeout;
  for (;;) {
    const Result<AnyToken> given =
        is_in_file ? read_join_file(options.join_file) : Result<AnyToken>(parse_any_token(options.join_token, source));
    Result<JoinedJob> joined =
        try_to_join(applicant, given, assignment, std::clamp(left(), kMinAttemptTimeout, longest));
    if (joined) return std::move(joined).value();
    const FailureKind kind = joined.failure().kind;
    std::string reason = joined.failure().message;
    // Launcher 0 may be busy with a thousand other launchers. Timing out and reconnecting would only add to its load.
    if (kind == FailureKind::kTimeout) longest = std::max(longest, store_patience(assignment.nodes));
    if (kind == FailureKind::kConflict) throw Error(ErrorCode::kBadInput, reason);
    if (kind == FailureKind::kRefused && given && std::holds_alternative<AdvanceToken>(given.value())) {
      return join_as_successor(given.value(), assignment, reason);
    }
    const bool is_other_job = given && is_for_another_job(given.value(), assignment);
    const char* const place = is_other_job ? "--job" : source;
    // The join file may be left over from a dead job, for example after a requeue. This job's file may then still be
    // written later.
    const bool may_change = is_in_file && (given ? std::holds_alternative<JoinToken>(given.value())
                                                 : !is_given_join_file(options.join_file));
    if (kind == FailureKind::kRefused || (!may_change && !may_pass(joined.failure()))) {
      throw Error(ErrorCode::kBadInput, reason, place);
    }
    const bool is_stale = kind == FailureKind::kMismatch;
    if (is_stale) {
      reason +=
          fmt::format("; the join file is left over from another job, or {}",
                      is_other_job ? "the launchers have different --job values" : "two launchers have --node-rank 0");
    }
    if (left().count() <= 0) {
      throw Error(is_stale ? ErrorCode::kBadInput : ErrorCode::kIo,
                  fmt::format("launcher 0 was not found within {} s: {}",
                              std::chrono::duration<double>(options.join_limit).count(), reason),
                  is_stale || !given ? place : "--rendezvous");
    }
    options.pause("launcher 0: " + reason);
  }
}

}  // namespace concerto
