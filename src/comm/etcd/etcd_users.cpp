// Creates users and roles through the authentication API of etcd's JSON gateway. Names and passwords contain no
// characters that need escaping in JSON.
#include "comm/etcd/etcd_users.hpp"

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "comm/etcd/cluster.hpp"
#include "comm/roles.hpp"

namespace concerto {

std::vector<EtcdUser> etcd_users_of(const std::string& job) {
  const std::string all = fmt::format("/concerto/{}/", job);
  const auto under = [&](std::string_view prefix) { return fmt::format("{}keys/{}", all, prefix); };
  std::vector<EtcdUser> users;
  for (const Role role : kRoles) {
    EtcdUser& user = users.emplace_back(EtcdUser{role, fmt::format("{}-{}", job, to_string(role)), {}, {}});
    if (may(role, Privilege::kWriteAnyKey)) {
      user.writable.push_back(all);
      continue;
    }
    if (may(role, Privilege::kReadAnyKey)) {
      user.readable.push_back(all);
    } else if (may(role, Privilege::kReadMembers)) {
      for (const std::string_view prefix : kKeysOfMembers) user.readable.push_back(under(prefix));
    }
    for (const KeySpace& space : kKeySpaces) {
      const bool is_by_name = space.share == KeySpace::Share::kOfName || space.share == KeySpace::Share::kUnderName;
      if (!may(role, space.privilege) || space.prefix == kCertificateRequests) continue;
      user.writable.push_back(under(space.prefix) + (is_by_name ? fmt::format("{}/", to_string(role)) : ""));
    }
  }
  return users;
}

void add_etcd_user(const EtcdConfig& admin, const EtcdUser& user, const std::string& password) {
  etcd::Cluster cluster(admin);
  // Returns false if the user or role to be added already exists.
  const auto call = [&](std::string_view what, const std::string& body) {
    const auto answer = cluster.call(fmt::format("/v3/auth/{}", what), body, StoreDeadline(cluster.call_limit()),
                                     etcd::Repeat::kSafe, what);
    if (answer || answer.failure().message.contains("already exists")) return answer.ok();
    const bool is_refused = answer.failure().kind == FailureKind::kRefused;
    throw Error(is_refused ? ErrorCode::kBadInput : ErrorCode::kIo,
                answer.failure().message +
                    (is_refused ? "; --store-credentials must contain the credentials of the etcd root user" : ""),
                "user " + user.name);
  };
  const auto grant = [&](const char* kind, const std::string& prefix) {
    call("role/grant",
         fmt::format(R"({{"name":"{}","perm":{{"permType":"{}","key":"{}","range_end":"{}"}}}})", user.name, kind,
                     etcd::base64_encode(prefix), etcd::base64_encode(etcd::prefix_end(prefix))));
  };
  call("role/add", fmt::format(R"({{"name":"{}"}})", user.name));
  for (const std::string& prefix : user.readable) grant("READ", prefix);
  for (const std::string& prefix : user.writable) grant("READWRITE", prefix);
  const std::string login = fmt::format(R"({{"name":"{}","password":"{}"}})", user.name, password);
  if (!call("user/add", login)) call("user/changepw", login);
  call("user/grant", fmt::format(R"({{"user":"{0}","role":"{0}"}})", user.name));
}

}  // namespace concerto
