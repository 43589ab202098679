// Implements the access control actions of `concerto job`: grant, access, revoke and init.
#include <algorithm>
#include <ctime>
#include <filesystem>
#include <thread>

#include <fmt/chrono.h>
#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "cli/commands/job/job.hpp"
#include "comm/etcd/etcd_users.hpp"
#include "comm/job_policy.hpp"
#include "comm/roles.hpp"
#include "comm/tls/join.hpp"
#include "config/paths.hpp"
#include "io/encryption/secret_file.hpp"
#include "io/storage/storage.hpp"

namespace concerto {
namespace {

std::string expiry_text(std::int64_t seconds) {
  return seconds > 0 ? fmt::format("{:%Y-%m-%dT%H:%M:%SZ}", fmt::gmtime(std::time_t{seconds})) : "-";
}

/// Throws Error{kBadInput} if the job does not know `identity`. Otherwise, revoking a mistyped number would silently
/// succeed.
void require_known_identity(const JobClient& client, const Identity& identity, const Log& log) {
  const auto is_it = [&](const AccessStatus& one) { return one.identity == identity; };
  if (std::ranges::any_of(client.list_access(), is_it)) return;
  std::this_thread::sleep_for(std::chrono::seconds(1));  // The launcher lists a new grant with a short delay.
  if (std::ranges::any_of(client.list_access(), is_it)) return;
  if (identity.role == Role::kLauncher) {
    const auto found = client.store().get(kPolicyKey);
    const auto policy = found && found.value() ? parse_policy(found.value()->value) : std::nullopt;
    if (policy && identity.index < policy->nodes) return;
    // A launcher that joined later may appear only in the audit log, if it has not added itself to the access list.
    if (identity.index >= kFirstLateIndex)
      return log.warn(name_in_keys(identity) + " is not listed by `concerto job access`; check the number");
  }
  throw Error(
      ErrorCode::kBadInput,
      fmt::format("{} is not a known identity; `concerto job access` lists the identities", name_in_keys(identity)),
      "job " + client.job());
}

std::string etcd_commands(const std::vector<EtcdUser>& users) {
  std::string text;
  for (const EtcdUser& user : users) {
    text += fmt::format("etcdctl role add {}\n", user.name);
    for (const auto& [kind, prefixes] : {std::pair("read", &user.readable), std::pair("readwrite", &user.writable)}) {
      for (const std::string& prefix : *prefixes)
        text += fmt::format("etcdctl role grant-permission {} {} --prefix {}\n", user.name, kind, prefix);
    }
    text += fmt::format("etcdctl user add {0}\netcdctl user grant-role {0} {0}\n\n", user.name);
  }
  return text;
}

}  // namespace

void grant_role(const JobArguments& arguments, const std::string& name, Console& console) {
  const std::optional<Role> role = parse_role(arguments.positionals.back());
  if (role != Role::kReader && role != Role::kOperator) {
    throw Error(ErrorCode::kBadInput, "must be reader or operator; to admit a launcher, use `concerto job token`",
                "ROLE");
  }
  if (arguments.out.empty())
    throw Error(ErrorCode::kBadInput, "the option is required; pass the path of the access file to create", "--out");
  if (!arguments.location.rendezvous.empty()) {
    throw Error(ErrorCode::kBadInput, "with etcd, each role is an etcd user; create the users with `concerto job init`",
                "grant");
  }
  if (!arguments.location.access_file.empty()) {
    throw Error(ErrorCode::kBadInput, "only the job's owner can grant access; use the control file instead",
                "--access-file");
  }
  require_file_target(arguments.out, "--out");
  if (std::filesystem::exists(arguments.out))
    throw Error(ErrorCode::kBadInput, "the file already exists; choose another path", arguments.out);
  const JobAccess access = grant_access(find_control_file(name, arguments.location.control_file), *role,
                                        arguments.validity_period(std::chrono::days(1)));
  write_secret_file(arguments.out, format_job_access(access));
  const WallTime until = validity_of(access.credentials.certificate, arguments.out).until;
  console.out << fmt::format("{} authenticates {} until {}\n", arguments.out,
                             name_in_keys(holder_of(access.credentials)),
                             expiry_text(std::chrono::system_clock::to_time_t(until)));
}

void list_access(const JobArguments& arguments, const std::string& name, Console& console) {
  const JobClient client = connect_to_job(arguments.location, name);
  client.audit("read", "who has access");
  const std::vector<AccessStatus> all = client.list_access();
  console.out << fmt::format("{:<20}  expires\n", "identity");
  for (const AccessStatus& one : all) {
    std::string remarks = one.place.empty() ? "" : "  " + one.place;
    if (!one.revoked.empty()) remarks += "  revoked: " + one.revoked;
    std::ranges::replace_if(
        remarks, [](char letter) { return letter < ' ' || letter > '~'; }, '?');
    console.out << fmt::format("{:<20}  {}{}\n", name_in_keys(one.identity), expiry_text(one.expires_s), remarks);
  }
}

void revoke_access(const JobArguments& arguments, const std::string& name, Console& console) {
  const std::string& word = arguments.positionals.back();
  const auto refuse = [&](const char* why) { return Error(ErrorCode::kBadInput, why, word); };
  if (word.starts_with("rank"))
    throw refuse("a worker cannot be revoked directly; remove it with `concerto job leave`, or revoke its launcher");
  const JobClient client = connect_to_job(arguments.location, name);
  const std::optional<Identity> identity = parse_name_in_keys(client.job(), word);
  if (!identity)
    throw refuse(
        "must be ROLE/NUMBER, such as reader/123456789 or launcher/1; `concerto job access` lists the identities");
  if (!can_be_revoked(*identity))
    throw refuse("this identity belongs to the job itself and cannot be revoked; it expires when the job ends");
  if (!client.credentials() && identity->role != Role::kReader)
    throw refuse("with etcd, only readers can be revoked; delete the etcd user with `etcdctl user delete`");
  require_known_identity(client, *identity, console.log);
  client.revoke(*identity);
  if (!console.is_quiet) console.out << word << " is revoked\n";
  if (!client.credentials())
    console.log.warn(
        "the reader can reconnect with its etcd login until you run `etcdctl user passwd` or `etcdctl user delete`");
}

void init_etcd(const JobArguments& arguments, const std::string& name, Console& console) {
  const std::vector<EtcdUser> users = etcd_users_of(name);
  if (arguments.applies && (arguments.out.empty() || arguments.location.rendezvous.empty())) {
    throw Error(ErrorCode::kBadInput,
                "the option requires --rendezvous etcd://... and --out, a directory for the passwords", "--apply");
  }
  console.out << etcd_commands(users) << std::flush;
  if (!arguments.applies) {
    console.out << "# Nothing was changed. To apply this, pass --apply --out DIR and the --store-credentials of etcd's "
                   "root user.\n";
    return;
  }
  const EtcdConfig admin = job_etcd_config(arguments.location, name);
  const auto file_of = [&](const EtcdUser& user) {
    return std::filesystem::path(arguments.out) / (user.name + ".login");
  };
  for (const EtcdUser& user : users) {
    if (!std::filesystem::exists(file_of(user))) continue;
    throw Error(ErrorCode::kBadInput, "the file already exists; remove it to give this etcd user a new password",
                file_of(user).string());
  }
  storage::require_local(arguments.out, "passwords cannot be kept", "pass a local directory as --out");
  (void)open_etcd_store(admin, {"--rendezvous", "--store-credentials"});
  std::filesystem::create_directories(arguments.out);
  for (const EtcdUser& user : users) {
    const std::string password = draw_join_secret();
    // The file is written before the user is created, so that no password can be lost.
    write_secret_file(file_of(user), fmt::format("{}:{}\n", user.name, password));
    try {
      add_etcd_user(admin, user, password);
    } catch (const Error&) {
      std::filesystem::remove(file_of(user));
      throw;
    }
    console.out << fmt::format("# Created {}\n", file_of(user).string());
  }
  console.out << "# The roles take effect once authentication is enabled: etcdctl auth enable\n";
}

}  // namespace concerto
